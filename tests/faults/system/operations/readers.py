"""Reads of the present and the past, watches and mirrors."""

import asyncio
from contextlib import suppress
from dataclasses import replace
from itertools import cycle, groupby, product, starmap

from regatta_client import AsyncClient, NoConnection, NotFound, RegattaError, Snapshot
from tests.faults.system.invariants import Invariant
from tests.faults.system.ledger import Window
from tests.faults.system.operations import etcd, rpc
from tests.faults.system.operations.registry import PREFIX, RARELY, TABLE, Actor, operation
from tests.faults.system.states import selected
from tests.faults.system.world import Refused

READERS_MAX, RETRY_S = 4, 0.5


def versions_with(place, who, revision, prefix, values):
    """Return the versions that a reader may have seen. There must be one."""
    place.world.machines.collect_sightings()
    candidates = place.world.ledger.at(place.table, revision)
    found = [candidate for candidate in candidates if candidate.state.values(prefix) == values]
    Invariant.AGREEMENT.check(
        found,
        f"{who} has a state that its table never had",
        f"table {place.table} in {place.cluster.name} at revision {revision}: {values}",
        *("instead of", *(candidate.state for candidate in candidates)),
    )
    return found


@operation(Actor.APPLICATION, weight=2, table=TABLE, prefix=PREFIX)
async def read(place, prefix):
    """A linearizable read returns a state that its cluster has had during the call."""
    place.world.machines.collect_sightings()
    window, prefix = Window(place.world.ledger, place.table), prefix.encode()
    async with place.client() as client:
        try:
            pairs = client.table(place.table).scan(prefix=prefix or None, timeout_s=10)
            found = {
                pair.key: (pair.value, pair.create_revision, pair.mod_revision)
                async for pair in pairs
            }
        except NotFound:
            found = None
    place.world.machines.collect_sightings()
    states = window.states(place.cluster.name)
    allowed = [
        {key: one[:3] for key, one in selected(state.records, prefix).items()}
        if state.exists
        else None
        for state in states
    ]
    Invariant.AGREEMENT.check(
        found in allowed, "a read is stale or wrong", found, "instead of", *states
    )


@operation(Actor.APPLICATION, table=TABLE, prefix=PREFIX)
async def read_local(place, prefix):
    """A read of a node's own replica may be stale, but never older than the node's state."""
    host, keys = place.cluster.node(place.node).host, etcd.range_of(prefix.encode())
    place.world.machines.collect_sightings()
    applied = place.world.replicas[host.name].get(place.table)
    async with rpc.calling(
        host.api.public, "regatta.v1.KV/IterateRange", 10, table=place.table.encode(), **keys
    ) as call:
        pages = [page async for page in call]
    values = {pair.key: pair.value for page in pages for pair in page.kvs}
    versions_with(place, "a local read", pages[0].revision, prefix.encode(), values)
    now = place.world.replicas[host.name].get(place.table)
    is_same_replica = applied and now.group == applied.group and now.applied >= applied.applied
    is_older = is_same_replica and pages[0].revision < applied.state.revision
    Invariant.AGREEMENT.check(
        place.world.ledger.forks or not is_older,
        "a local read goes back in time",
        *(host.name, pages[0].revision, applied),
    )


@etcd.etcd_operation(prefix=PREFIX)
async def etcd_read(place, prefix):
    """Even at a follower cluster, it returns a state that the leader has had during the call."""
    place.world.machines.collect_sightings()
    window, prefix = Window(place.world.ledger, place.table), prefix.encode()
    done = await rpc.call(etcd.address(place), f"{etcd.KV}/Range", **etcd.range_of(prefix))
    values = {pair.key: pair.value for pair in done.kvs}
    if not place.world.ledger.forks:
        versions_with(place, "an etcd read", done.header.revision, prefix, values)
        states = [change.after for change in window.changes()] + [
            version.state for version in place.world.ledger.versions[place.table][-1:]
        ]
        Invariant.AGREEMENT.check(
            any(state.values(prefix) == values for state in states),
            "an etcd read is stale",
            values,
            *states,
        )


@operation(Actor.APPLICATION, table=TABLE, prefix=PREFIX, back=(1, 2, 5, 25))
async def read_past(place, prefix, back):
    """Read an earlier revision, and reach the present from it through a diff."""
    prefix, since, until = prefix.encode(), place.earlier_revision(back), place.earlier_revision(0)
    if not since or not until:
        raise Refused("there is no table")
    async with place.client() as client:
        table = client.table(place.table)
        values = {
            pair.key: pair.value
            async for pair in table.scan(prefix=prefix or None, at=Snapshot(since), timeout_s=10)
        }
        versions_with(place, "a read of the past", since, prefix, values)
        async for difference in table.diff(since, max(since, until), prefix=prefix or None):
            values[difference.key] = difference.after and difference.after.value
    if not place.world.ledger.forks:  # a rewind may come between the two calls
        versions_with(
            place,
            "a diff",
            max(since, until),
            prefix,
            {key: value for key, value in values.items() if value is not None},
        )


class Reader:
    """A copy of some keys that a client keeps up to date."""

    def __init__(self, place, kind, prefix):
        self.place, self.kind, self.prefix = place, kind, prefix.encode()
        self.values, self.error = {}, None
        self._versions = []

    def start_over(self, values):
        self.values, self._versions = values, []

    def apply(self, key, value, range_end=None):
        for one in list(self.values):
            if one == key or (range_end and key <= one and (range_end == b"\0" or one < range_end)):
                del self.values[one]
        if value is not None:
            self.values[key] = value

    def reach(self, revision):
        """Check the copy, and that it has skipped no change since the last check."""
        earlier, self._versions = (
            self._versions,
            versions_with(self.place, self.kind, revision, self.prefix, self.values),
        )
        Invariant.AGREEMENT.check(
            not earlier or any(starmap(self._follows, product(earlier, self._versions))),
            f"{self.kind} has skipped a change",
            *(
                f"table {self.place.table} in {self.place.cluster.name}",
                *(one.state for one in earlier + self._versions),
            ),
        )

    def _follows(self, earlier, version):
        old, revision = earlier.state.values(self.prefix), earlier.state.revision
        skipped = [
            ancestor
            for ancestor in list(version.lineage())[1:]
            if ancestor.state.revision > revision
        ]
        # The revisions that a table reaches during its deletion are not visible, and are reused.
        return all(one.state.is_closed or one.state.values(self.prefix) == old for one in skipped)

    def lag(self):
        """Describe what the copy lacks, if anything."""
        state = self.place.head().state
        is_current = not state.exists or state.values(self.prefix) == self.values
        return (
            not is_current
            and f"{self.kind} of {self.place.table} in {self.place.cluster.name} has "
            f"{self.values}\ninstead of {state}\n{self.error}"
        )


class Readers(dict):
    """The running readers, with their tasks."""

    async def add(self, reader, follow):
        """Run *follow*, again after each error, until newer readers replace this one."""

        async def run():
            while True:
                try:
                    await follow()
                except RegattaError as error:
                    reader.error = error
                await asyncio.sleep(RETRY_S)

        if len(self) == READERS_MAX:
            self.pop(next(iter(self))).cancel()
        self[reader] = reader.place.world.spawn(run())
        await asyncio.sleep(0.02)


def roaming_client(place, roams):
    """Return a client of one cluster, or if it *roams*, of all that may have the table."""
    clusters = [place.world.cluster(name, place.table) for name in place.world.clusters if roams]
    return AsyncClient(
        list(dict.fromkeys(url for one in (place.cluster, *clusters) for url in one.urls))
    )


@operation(Actor.APPLICATION, node=(0,), table=TABLE, prefix=PREFIX, roams=RARELY)
async def watch(place, prefix, roams):
    reader = Reader(place, "a watch", prefix)

    async def follow():
        async with roaming_client(place, roams) as client:
            changes = client.table(place.table).watch(
                prefix=prefix or None, state=True, progress_s=2
            )
            async for update in changes.updates():
                reader.error = update.error
                if update.kind != "progress" and not isinstance(update.error, NoConnection):
                    place.world.machines.trace(
                        f"  watch: {update.kind} {update.position.revision} {update.error or ''}"
                    )
                if update.kind == "state-begin":
                    reader.start_over({})
                for revision, some in groupby(update.changes, lambda one: one.revision):
                    for change in some:
                        reader.apply(change.key, change.value, change.range_end)
                    if update.kind == "changes":
                        reader.reach(revision)
                if update.position.revision and update.kind != "interrupted":
                    reader.reach(update.position.revision)

    await place.world.part(Readers).add(reader, follow)


@operation(Actor.APPLICATION, node=(0,), table=TABLE, prefix=PREFIX, roams=RARELY)
async def mirror(place, prefix, roams):
    reader, changed = Reader(place, "a mirror", prefix), asyncio.Event()

    async def follow():
        async with roaming_client(place, roams) as client:
            copy = await client.table(place.table).mirror(
                prefix=prefix or None,
                required=False,
                timeout_s=1,
                on_change=lambda *_: changed.set(),
            )
            while True:
                revision, values = copy.snapshot()
                reader.start_over(values)  # it may skip changes
                reader.error = copy.error
                if copy.is_loaded:
                    reader.reach(revision)
                changed.clear()
                with suppress(TimeoutError):
                    async with asyncio.timeout(RETRY_S):
                        await changed.wait()

    await place.world.part(Readers).add(reader, follow)


@etcd.etcd_operation(prefix=PREFIX, roams=RARELY)
async def etcd_watch(place, prefix, roams):
    """List and watch as Kubernetes does: resume after an error, and list again if compacted.

    If it *roams*, it resumes in the next cluster, also after each response with events.
    """
    reader, keys = Reader(place, "an etcd watch", prefix), etcd.range_of(prefix.encode())
    revision, lost_disks = 0, 0
    clusters = cycle(place.world.clusters.values() if roams else [place.cluster])

    async def follow():
        nonlocal revision, lost_disks
        address = etcd.address(replace(place, cluster=next(clusters)))
        # The request has only a revision, which a cluster without its disks has used again.
        if (
            not revision
            or lost_disks != place.world.ledger.lost_disk_count
            or (roams and lost_disks)
        ):
            lost_disks, revision = place.world.ledger.lost_disk_count, 0
            listed = await rpc.call(address, f"{etcd.KV}/Range", serializable=True, **keys)
            reader.start_over({pair.key: pair.value for pair in listed.kvs})
            reader.reach(revision := listed.header.revision)
        request = {"start_revision": revision + 1, **keys}
        async with rpc.calling(
            address, "etcdserverpb.Watch/Watch", None, create_request=request
        ) as responses:
            async for response in responses:
                is_ahead = response.created and response.header.revision < revision
                has_lost_disk = lost_disks != place.world.ledger.lost_disk_count
                if response.canceled or has_lost_disk or (is_ahead and lost_disks):
                    revision = 0
                    return
                for revision, events in groupby(response.events, lambda one: one.kv.mod_revision):
                    for event in events:
                        reader.apply(event.kv.key, None if event.type else event.kv.value)
                    reader.reach(revision)
                if roams and response.events:
                    return

    await place.world.part(Readers).add(reader, follow)
