"""The state of one run, and what all operations need."""

import asyncio
import itertools
from collections import defaultdict
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Iterator
from contextlib import asynccontextmanager, contextmanager
from dataclasses import replace
from typing import Any, TypeVar

from regatta_client import AsyncClient, Outcome, RegattaError
from tests.faults.system import model
from tests.faults.system.invariants import Invariant, Violation
from tests.faults.system.ledger import Ledger, Request, Window, standing_requests
from tests.faults.system.machines import PARTITIONS, TOPIC, Exit, Machines
from tests.faults.system.model import Change, Effect
from tests.faults.system.script import Script
from tests.faults.system.states import Sighting, State, difference
from tests.faults.system.tree import (
    CLUSTERS,
    ETCD_TABLE,
    LOCAL_TABLE,
    PROBE_TABLE,
    SPARE,
    Cluster,
    Setup,
)

PATIENCE_S = 60  # for anything that must happen once faults have stopped
Part = TypeVar("Part")


class Refused(Exception):
    """A command has failed, or there was nothing to do."""


def urls_of(cluster: Cluster, node: int) -> list[str]:
    return [one.host.url for one in ([cluster.node(node)] if node else cluster.nodes)]


class Attempt:
    """A request in progress."""

    def __init__(self, world: "World", request: Request) -> None:
        self._world, self.request = world, request
        self.window = Window(world.ledger, request.table)

    def confirm(self, revision: int = 0, response_fits: Effect = lambda _: True) -> Change:
        """Check that the request has had its effect, at the reported revision if there is one."""
        self._world.machines.collect_sightings()
        self.request.is_acknowledged = True
        changes = [
            change for change in self.window.changes() if revision in (0, change.after.revision)
        ]
        details = [
            f"{self.request}, reported revision {revision}",
            *(other.after for other in changes),
        ]
        effect = self.request.effect
        found = [change for change in changes if effect(change) or effect(model.own_part(change))]
        kind = self.request.name.split()[0]
        Invariant.EFFECTS.check(found, f"{kind} has succeeded without its effect", *details)
        found = list(filter(response_fits, found))
        Invariant.EFFECTS.check(
            found, f"the response to {kind} does not match its effect", *details
        )
        return found[0]


class World:
    def __init__(self, machines: Machines, script: Script) -> None:
        self.machines, self.script, self.setup = machines, script, Setup(**script.setup)
        self.clusters = {
            name: Cluster(machines, name, self.setup, script.flags)
            for name in CLUSTERS
            if getattr(self.setup, name)
        }
        self.leader = self.clusters["hub"]  # the cluster that the operator wants to lead
        self.ledger = Ledger(self.is_local)
        self.topic: list[list[tuple[bytes, bytes | None]]] = [[] for _ in range(PARTITIONS)]
        self.standing = [
            *standing_requests(),
            Request("the etcd port", ETCD_TABLE, model.creation, True),
            Request("the consumer", TOPIC, model.consuming(self.topic), True),
        ]
        self.ledger.pending += self.standing
        self.replicas: dict[str, dict[str, Sighting]] = defaultdict(dict)  # by host and table
        self.first_spare_states: dict[str, State] = {}  # by table
        named = [step.arguments.get("table", "t") for step in script.steps]
        self.tables = list(dict.fromkeys([*named, ETCD_TABLE, TOPIC, PROBE_TABLE]))
        self.failure: asyncio.Future[BaseException] = asyncio.get_running_loop().create_future()
        self._spare = Cluster(machines, SPARE, replace(self.setup, standalone=1, release=""), {})
        self._numbers = itertools.count(100)  # values of equal size evade checks of sizes
        self._parts: dict[type, Any] = {}
        self._tasks: list[asyncio.Task] = []

    def part(self, kind: type[Part]) -> Part:
        """Return the state that a group of operations shares."""
        return self._parts.setdefault(kind, kind())

    def fail(self, error: BaseException) -> None:
        if not self.failure.done():
            self.failure.set_result(error)

    def spawn(self, work: Coroutine) -> asyncio.Task:
        """Run a coroutine, whose failure ends the run."""
        task = asyncio.create_task(work)
        task.add_done_callback(
            lambda _: task.cancelled() or not task.exception() or self.fail(task.exception())
        )
        self._tasks.append(task)
        return task

    def observe(self, host: str, sighting: Sighting) -> None:
        cluster = host.rstrip("0123456789")
        self.replicas[host][sighting.table] = sighting
        if cluster == SPARE:
            self.first_spare_states.setdefault(sighting.table, sighting.state)
            return
        if any(node.is_foreign and node.host.name == host for node in self.clusters[cluster].nodes):
            return
        try:
            before, after = self.ledger.head(cluster, sighting.table).state, sighting.state
            if (
                self.ledger.record(cluster, sighting)
                and before._replace(revision=after.revision) != after
            ):
                marks = [
                    name
                    for name in ("is_followed", "is_held", "has_diverged")
                    if getattr(after, name)
                ]
                change = " ".join([difference(before, after), *marks])
                self.machines.trace(f"  {host} {sighting.table} {sighting[1:3]}: {change}")
        except Violation as violation:
            violation.details += f"\nseen at {host}"
            self.fail(violation)

    # Places.

    def is_local(self, cluster: str, table: str) -> bool:
        return (table, cluster) == (LOCAL_TABLE, self.setup.local) or (
            (table, cluster) == (TOPIC, self.setup.kafka) and cluster != "hub"
        )

    def cluster(self, at: str, table: str = "") -> Cluster:
        """Return a cluster by its name or role; for a local table, the one that has it."""
        followers = [cluster for cluster in self.clusters.values() if cluster is not self.leader]
        owners = [
            cluster for cluster in self.clusters.values() if self.is_local(cluster.name, table)
        ]
        named = (
            followers[0] if at == "follower" and followers else self.clusters.get(at, self.leader)
        )
        return owners[0] if owners else named

    async def spare(self) -> Cluster:
        """Return the spare cluster, which no fault affects."""
        if not self._spare.nodes:
            self._spare.create()
        async with self.client(self._spare) as client:
            await self.retry("the spare cluster does not start", client.status)
        return self._spare

    def spare_table(self, table: str) -> State:
        self.machines.collect_sightings()
        sighting = self.replicas[self._spare.hosts[0].name].get(table)
        return sighting.state if sighting else State()

    # Requests.

    def number(self) -> int:
        return next(self._numbers)

    def value(self) -> bytes:
        """Return a number that no key has had, even through increments."""
        return b"%d00" % self.number()

    @asynccontextmanager
    async def client(self, cluster: Cluster, node: int = 0) -> AsyncIterator[AsyncClient]:
        """Connect to one node, or by default to all."""
        async with AsyncClient(urls_of(cluster, node)) as client:
            yield client

    async def command(self, *arguments: object, at: Cluster | None = None, node: int = 0) -> Exit:
        """Run `regatta` against one node, or by default all. Raises Refused if it fails."""
        words = list(map(str, arguments))
        if at is not None:
            words.append(f"--address={','.join(urls_of(at, node))}")
        self.machines.trace(f"  $ regatta {' '.join(words)}")
        done = await self.machines.command(words)
        self.machines.collect_sightings()
        self.machines.trace(f"  exit code {done.code}: {done.output}{done.errors}".rstrip())
        if done.code:
            raise Refused(done.errors.strip() or done.output.strip())
        return done

    def allow(self, name: str, table: str, effect: Effect) -> Request:
        """Accept a side effect any number of times, until faults have stopped."""
        self.ledger.pending.append(request := Request(name, table, effect, is_repeatable=True))
        return request

    @contextmanager
    def attempt(
        self, name: str, table: str, effect: Effect, *, repeats: bool = False, creates: bool = False
    ) -> Iterator[Attempt]:
        """Announce the request that the block sends, and check its outcome.

        One that *repeats* may take several entries. One that *creates* may leave an empty table.
        """
        self.machines.collect_sightings()
        attempt = Attempt(self, Request(name, table, effect, repeats))
        self.ledger.pending.append(attempt.request)
        creation = creates and self.allow(f"creation by {name.split()[0]}", table, model.creation)
        try:
            yield attempt
        except RegattaError as error:
            self.machines.collect_sightings()
            if error.outcome == Outcome.NOT_APPLIED:
                self.ledger.withdraw(attempt.request, error)
            elif error.outcome == Outcome.APPLIED:
                attempt.confirm()
            raise
        if not attempt.request.is_acknowledged:
            attempt.confirm()
        self.ledger.end(attempt.request)
        self.ledger.end(creation)

    # Waiting.

    async def until(
        self, invariant: Invariant, summary: str, problem: Callable[[], object]
    ) -> None:
        """Wait until there is no *problem*."""
        for _ in range(PATIENCE_S * 10):
            self.machines.collect_sightings()
            if not problem():
                return
            await asyncio.sleep(0.1)
        raise invariant.violation(summary, problem())

    async def retry(
        self, summary: str, call: Callable[[], Awaitable[Part]], patience_s: float = PATIENCE_S
    ) -> Part:
        """Repeat a call that must succeed soon."""
        loop = asyncio.get_running_loop()
        until_s = loop.time() + patience_s
        while True:
            try:
                return await call()
            except (RegattaError, Refused) as error:
                Invariant.HEALTH.check(loop.time() < until_s, summary, error)
            await asyncio.sleep(0.25)
