"""Simulates expiry with wrong clocks and lost leaders.

Usage: `python -m tests.unit.tables.expiry.simulation --seeds=2000`. Each seed is a cluster in
virtual time that runs the real decision code: ClusterTime, Decisions and `expire`. Prints the
totals and any failures, and exits with 1 if there are failures.
"""

import argparse
import heapq
import logging
import sys
import time
from collections import Counter
from collections.abc import Callable
from itertools import count
from random import Random

from regatta.cluster.replica.cluster_time import differs_ms_max
from regatta.tables.expiry.decisions import ExpiryJob
from tests.unit.tables.expiry.cluster import EPOCH_MS, Group, Node, election_ms
from tests.unit.tables.expiry.faults import Faults
from tests.unit.tables.expiry.owners import Owner

length_ms = 60_000  # length of the phase with faults
calm_ms = 15_000  # length of the phase after the faults
late_ms_max = 1000
TTLS_S = ((2, 2, 3, 5, 10, 10, 15, 30, 60, 120, 3600, 36_000), (2, 3))
recovery_ms = 10_000  # time for a cluster to become healthy after the last fault
extension_ms_max = 60_000  # maximum extension of an expiry time after an outage
jump_ms_min = 5000
# A key with a longer TTL is renewed so rarely that it may be lost if all machines start with a
# wrong clock.
safe_ttl_ms_max = 150_000
# A key with a shorter TTL may be lost in an outage that is too short for nodes to notice.
safe_ttl_ms_min = 4000


class Violation(Exception):
    """An invariant was violated."""


class Simulation:
    """A cluster, its network, and the owners of keys."""

    def __init__(self, seed: int) -> None:
        self.seed, self.random, self.now = seed, Random(seed), 0
        self._events: list[tuple[int, int, Callable[[], None]]] = []
        self._numbers = count()
        self.totals = Counter[str]()
        self.trace: list[str] = []
        self.nodes: dict[int, Node] = {}
        for number in range(1, self.random.choice([1, 2, 3, 3, 3, 5]) + 1):
            self.nodes[number] = Node(self, number)
        self.is_alone = len(self.nodes) == 1
        self.catalogue, self.table = Group(self), Group(self)
        self.groups = (self.catalogue, self.table)
        self._seen_ms: dict[tuple[int, int], int] = {}  # when a node last heard from another
        self._all_seen_ms = -election_ms  # when all nodes last heard from all others
        self._distance_ms = self.random.choice([0, 0, 100])  # base latency of each message
        self.ttls_s = self.random.choice(TTLS_S)
        self._owners: dict[bytes, Owner] = {}
        self._owner_count = 0
        self.awaiting: list[Owner] = []  # owners waiting for any node to start
        self.faults = Faults(self)
        self.is_stepping = False
        self.end_ms = length_ms  # end of the phase with faults
        self._offset_ms: int | None = None  # offset of the cluster time from the true time
        self._watched_ms = 0
        self.ahead_ms = self.back_ms = 0  # total forward and backward jumps of the cluster time

    # Time.

    def after(self, delay_ms: float, action: Callable[[], None]) -> None:
        """Schedule an action."""
        heapq.heappush(self._events, (self.now + int(delay_ms), next(self._numbers), action))

    def run(self) -> Counter[str]:
        """Run to the end. Raises Violation if an invariant is violated."""
        for node in self.nodes.values():
            self.after(self.random.randint(0, 500), node.start)
        for _ in range(6):
            self.after(self.random.randint(1000, 10_000), self._add_owner)
        self.step()
        self.faults.plan(length_ms)
        self._run_until(lambda: self.now > self.end_ms and not self.faults.active)
        self.faults.end_all()
        self._run_until(lambda end_ms=self.now + calm_ms: self.now > end_ms)
        self._check_rest()
        self.totals["seeds"] += 1
        return self.totals

    def _run_until(self, is_over: Callable[[], bool]) -> None:
        while not is_over():
            self.now, _, action = heapq.heappop(self._events)
            action()

    def step(self) -> None:
        """Update connectivity and the Raft groups. Repeats while any node is running."""
        self.is_stepping = any(node.is_running for node in self.nodes.values())
        if not self.is_stepping:
            return
        self.after(100, self.step)
        self.up = [node for node in self.nodes.values() if node.is_up]
        if len(self.up) == len(self.nodes) and not (self.faults.sides or self.faults.mute):
            self._all_seen_ms = self.now
        else:
            for one in self.up:
                for other in self.up:
                    if self._hears(one, other):
                        self._seen_ms[one.id, other.id] = self.now
        for group in self.groups:
            group.step()
        self._watch_time()

    def note(self, text: str) -> None:
        """Add an event to the trace, which is printed on failure."""
        self.trace.append(f"{self.now / 1000:10.3f} {text}")

    def fail(self, text: str) -> None:
        """End the run with a Violation."""
        last = "\n".join(self.trace[-30:])
        raise Violation(f"{last}\nseed {self.seed} fails at {self.now / 1000:.3f} s: {text}")

    # The network.

    def connected(self, one: Node, other: Node) -> bool:
        """Return whether messages arrive in both directions."""
        return self._hears(one, other) and self._hears(other, one)

    def _hears(self, node: Node, other: Node) -> bool:
        faults = self.faults
        is_mute = other.id in faults.mute and node is not other
        return not is_mute and faults.sides.get(node.id) == faults.sides.get(other.id)

    def seen(self, node: Node, other: Node) -> bool:
        """Return whether *node* has recently received a message from *other*."""
        seen_ms = max(self._all_seen_ms, self._seen_ms.get((node.id, other.id), -election_ms))
        return self.now - seen_ms < election_ms

    def majority_with(self, node: Node) -> list[Node]:
        """Return the nodes that *node* reaches, including itself; none without a majority."""
        found = [
            other for other in self.nodes.values() if other.is_up and self.connected(node, other)
        ]
        return found if node.is_up and 2 * len(found) > len(self.nodes) else []

    def delay_ms(self) -> int | None:
        """Return how long a keepalive takes, None if it is lost."""
        chance = self.random.random()
        if chance < 0.02:
            return None
        if chance < (0.3 if self.faults.is_slow else 0.01):
            return self.random.choice([150, 500, 900, 3000, 20_000])
        return self._distance_ms + self.random.randint(0, 40)

    # Invariants.

    def _add_owner(self) -> None:
        self._owner_count += 1
        owner = Owner(self, self._owner_count)
        self._owners[owner.key] = owner
        owner.renew()
        if self.random.random() < 0.7:
            self.after(self.random.randint(5000, length_ms), lambda: self.replace(owner))

    def replace(self, owner: Owner) -> None:
        """Stop an owner, and start a new one."""
        if owner.lives:
            owner.lives = False
            self.note(f"{owner} stops")
            if self.now < self.end_ms:
                self.after(self.random.randint(0, 2000), self._add_owner)

    def _watch_time(self) -> None:
        """Detect jumps of the cluster time, which are allowed only when it is reset."""
        leader = self.nodes.get(self.catalogue.leader)
        if leader is None or not leader.is_up or not leader.clock.is_set:
            return
        offset_ms = leader.clock.time_ms - EPOCH_MS - self.now
        jump_ms = offset_ms - (offset_ms if self._offset_ms is None else self._offset_ms)
        elapsed_ms = self.now - self._watched_ms
        self._offset_ms, self._watched_ms = offset_ms, self.now
        if abs(jump_ms) > jump_ms_min + elapsed_ms / 1000:
            self.note(f"the cluster time jumps by {jump_ms / 1000:.1f} s")
            self.totals["cluster time jumps"] += 1
            if not self.faults.may_begin_anew:
                self.fail("the cluster time jumped")
            self.ahead_ms += max(jump_ms, 0)
            self.back_ms += max(-jump_ms, 0)

    def begun(self, node: Node, job: ExpiryJob) -> None:
        """Check a job that a node is about to run."""
        self.note(f"node {node.id} starts {job}")
        self.totals["outages compensated"] += job.outage is not None
        if job.until_ms and abs(node.time.ahead_ms) > differs_ms_max + 100:
            self.fail(f"node {node.id} expires keys although its system clock disagrees")

    def expired(self, key: bytes, deadline_ms: int) -> None:
        """Check that a key expired neither too early nor too late."""
        owner = self._owners[key]
        self.note(f"the key of {owner} expires")
        self.totals["expired"] += 1
        had_ms = self.now - owner.renewed_ms
        calm_ms = self.faults.calm_since_ms
        is_calm = calm_ms is not None and self.now > calm_ms + owner.ttl_ms
        is_short = owner.ttl_ms < safe_ttl_ms_min and had_ms < owner.ttl_ms + late_ms_max
        if (is_short and not is_calm) or (self.ahead_ms and owner.ttl_ms > safe_ttl_ms_max):
            owner.lives = False
            return
        if owner.lives and owner.has_key:
            self.fail(f"{owner} has lost its key")
        if owner.has_key and not self.ahead_ms and had_ms < owner.ttl_ms * 0.998:
            self.fail(f"{owner} had its key for only {had_ms} ms")
        self._check_late(owner)

    def _check_late(self, owner: Owner) -> None:
        calm_ms = self.faults.calm_since_ms
        if calm_ms is None or self.now < calm_ms + recovery_ms or self.back_ms:
            return
        due_ms = owner.tried_ms + owner.ttl_ms * 1.002
        if calm_ms:
            due_ms = max(due_ms, calm_ms + recovery_ms + extension_ms_max)
        slow_ms = 2500 if any(node.look_ms for node in self.nodes.values()) else 0
        if self.now > due_ms + late_ms_max + slow_ms:
            self.fail(f"the key of {owner} expired {self.now - due_ms:.0f} ms late")

    def _check_rest(self) -> None:
        """Check that no key outlives its TTL indefinitely, and that all replicas match."""
        time_ms = EPOCH_MS + self.now + (self._offset_ms or 0)
        for deadline_ms, key in self.table.state.due():
            owner = self._owners[key]
            if deadline_ms < time_ms - late_ms_max - 2500:
                self.fail(f"the key of {owner} did not expire")
            if deadline_ms > time_ms + owner.ttl_ms + extension_ms_max + self.back_ms + 1000:
                self.fail(f"the key of {owner} will expire too late")
        for node in self.nodes.values():
            if node.pairs().expiries != self.table.state.expiries:
                self.fail(f"the replica of node {node.id} differs")


def main() -> int:
    parser = argparse.ArgumentParser(
        prog="python -m tests.unit.tables.expiry.simulation", description=__doc__
    )
    parser.add_argument("--first", type=int, default=0, help="first seed")
    parser.add_argument("--seeds", type=int, default=2000, help="number of seeds")
    parser.add_argument("--seconds", type=float, default=600, help="start no seed after this time")
    options = parser.parse_args()
    logging.disable()
    started_s, totals, failures = time.monotonic(), Counter[str](), 0
    for seed in range(options.first, options.first + options.seeds):
        try:
            totals += Simulation(seed).run()
        except Violation as violation:
            failures += 1
            if failures <= 3:
                print(violation, end="\n\n", flush=True)
        if time.monotonic() - started_s > options.seconds:
            break
    print(", ".join(f"{name}: {number}" for name, number in sorted(totals.items())))
    passed_s = time.monotonic() - started_s
    print(f"{seed + 1 - options.first} seeds, {failures} violations in {passed_s:.0f} s")
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
