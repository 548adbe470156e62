"""Switchovers without a pause, under load and with random kills: `make switchovers`.

Exits with 1 unless writes resume by themselves after every kill, all nodes end with every
acknowledged write and with none that was reported as not applied, and no local table has spread.
"""

import argparse
import random
import shutil
import tempfile
import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from functools import partial
from itertools import count
from pathlib import Path
from typing import NamedTuple

from regatta_client import RegattaError
from regatta_client.reasons import Outcome
from testing.daemon import Certificate, Daemon
from testing.faults import under_load
from testing.nodes import set_members
from testing.waiting import wait_until
from tests.integration.replication.clusters import Site, wait_until_equal


class Plan(NamedTuple):
    seed: int = 1
    switchovers: int = 200
    clusters: int = 2  # in a chain
    nodes: int = 1  # of each cluster
    tables: int = 20


class Run:
    """Raises AssertionError or TimeoutError at the first violation."""

    def __init__(self, site: Site, plan: Plan) -> None:
        self._site, self._plan, self._draw = site, plan, random.Random(plan.seed)
        self._tables = [f"table-{number}" for number in range(plan.tables)]
        self._acknowledged: dict[bytes, int] = {}  # the revision of each key
        self._rejected: set[bytes] = set()
        self._counts = Counter[str]()
        self._duration_s = 0.1  # of the last undisturbed switchover
        self._clusters: list[list[Daemon]] = []
        for number in range(plan.clusters):
            self._add_cluster(f"cluster-{number}")

    def _add_cluster(self, name: str) -> None:
        leaders = tuple(self._clusters[-1]) if self._clusters else ()
        flags = f"--memberlist.cluster-name={name}", f"--replication.local-tables={name}"
        nodes = [
            self._site.member(f"{name}.{number}", *flags, f"--tables.names={name}", leaders=leaders)
            for number in range(self._plan.nodes)
        ]
        if len(nodes) > 1:
            set_members(nodes, lambda _, number: nodes[number - 1].raft_port)
        self._site.start(*nodes)
        self._clusters.append(nodes)

    def run(self) -> Counter[str]:
        leader = self._clusters[0]
        with self._site.client(*leader) as client:
            for name in self._tables:
                client.tables.create(name)
        with under_load(partial(self._write, at) for at in range(len(self._clusters))):
            for _ in range(self._plan.switchovers):
                leader = self._draw.choice([one for one in self._clusters if one is not leader])
                self._switch_over(leader)
                self._counts["switchovers"] += 1
        self._check(leader)
        return self._counts

    def _write(self, at: int, stop: threading.Event) -> None:
        numbers = count()
        while not stop.wait(0.05):  # a new client does not back off
            with self._site.client(*self._clusters[at]) as client:
                try:
                    while not stop.wait(0.002):
                        key = b"%d %d" % (at, number := next(numbers))
                        table = client.table(self._tables[number % len(self._tables)])
                        self._acknowledged[key] = table.put(key, "1").revision
                except RegattaError as error:
                    if error.outcome is Outcome.NOT_APPLIED:
                        self._rejected.add(key)

    def _command(self, node: Daemon) -> bool:
        with suppress(RegattaError), self._site.client(node) as client:
            return bool(client.switchover())
        return False

    def _accepts_writes(self, nodes: list[Daemon]) -> bool:
        with suppress(RegattaError), self._site.client(*nodes) as client:
            return all(client.table(name).put("probe", "1") for name in self._tables)
        return False

    def _switch_over(self, successor: list[Daemon]) -> None:
        draw, begun_s = self._draw, time.monotonic()
        command = partial(self._command, draw.choice(successor))
        if draw.random() < 0.5:
            is_done = command()
            self._duration_s = min(time.monotonic() - begun_s, 2 * self._duration_s)
        else:
            clusters = draw.sample(self._clusters, draw.choice((1, 1, 2)))
            victims = [n for c in clusters for n in draw.sample(c, draw.choice((1, len(c))))]
            with ThreadPoolExecutor() as pool:
                running = pool.submit(command)
                time.sleep(draw.uniform(0, self._duration_s))
                for node in victims:
                    node.kill_9()
                self._site.start(*victims)
            is_done = running.result()
            wait_until(partial(self._accepts_writes, successor), "writes to resume by themselves")
            self._counts["nodes killed"] += len(victims)
            self._counts["commands interrupted"] += not is_done
            with self._site.client(*successor) as client:
                has_completed = not is_done and client.replication().role == "leader"
            self._counts["interrupted, and completed by themselves"] += has_completed
        if not is_done:
            wait_until(command, "the repeated command")

    def _check(self, leader: list[Daemon]) -> None:
        there, found = self._site.client(*leader, linearizable=True), {}
        for number, nodes in enumerate(self._clusters):
            for node in nodes:
                client = self._site.client(node)
                for name in self._tables:
                    found |= {p.key: p.mod_revision for p in wait_until_equal(there, client, name)}
                wait_until(lambda client=client: not client.status().errors, "a healthy node")
                assert client.replication().role == ("leader" if nodes is leader else "follower")
                names = {table.name for table in client.tables.list()}
                assert names == {*self._tables, f"cluster-{number}"}
                assert "Traceback" not in node.stderr, node.directory
                assert "again because" not in node.stderr, node.directory
        assert not (lost := self._acknowledged.items() - found.items()), lost
        assert not (applied := self._rejected & found.keys()), applied
        self._counts["writes acknowledged, none lost"] = len(self._acknowledged)
        self._counts["writes not applied, none found"] = len(self._rejected)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    for name, default in Plan()._asdict().items():
        parser.add_argument(f"--{name}", type=int, default=default)
    plan, place = Plan(**vars(parser.parse_args())), Path(tempfile.mkdtemp(prefix="switchovers-"))
    print(f"{plan}; after a failure, the logs remain in {place}", flush=True)
    with ExitStack() as stack:
        counts = Run(Site(place, Certificate.make(place), stack), plan).run()
    shutil.rmtree(place)
    for name, number in sorted(counts.items()):
        print(f"{number:9,}  {name}")
    print("passed")


if __name__ == "__main__":
    main()
