"""Lets the clusters heal, and checks what must hold afterwards."""

import asyncio
from functools import partial
from itertools import product, takewhile

from regatta_client import RegattaError
from tests.faults.system import runbook
from tests.faults.system.invariants import Invariant
from tests.faults.system.ledger import Version, now_ms
from tests.faults.system.machines import TOPIC
from tests.faults.system.operations import backups, tables, writes
from tests.faults.system.operations.members import repair_members
from tests.faults.system.operations.readers import Readers
from tests.faults.system.operations.registry import Place
from tests.faults.system.saved_files import check_saved_files, saved_values
from tests.faults.system.tree import PROBE_TABLE
from tests.faults.system.world import World


async def settle(world: World) -> None:
    """Call it while no operation is running."""
    await asyncio.gather(*(repair_members(world, cluster) for cluster in world.clusters.values()))
    await world.until(
        Invariant.HEALTH, "a deletion stays unfinished", partial(closed_tables, world)
    )
    await runbook.repair_roles(world)
    # A delayed table rejects writes, and an abandoned switchover may still change the leader.
    for role in ["leader"] if world.setup.delayed else world.clusters:
        await world.retry("a cluster rejects writes", partial(write_probe, world, role))
    await runbook.repair_roles(world)
    await world.until(
        Invariant.ONE_WRITER, "a replica does not catch up", partial(lagging_replicas, world)
    )
    await world.until(Invariant.EFFECTS, "a topic is not consumed", partial(unread_records, world))
    await world.until(
        Invariant.EFFECTS, "a key does not expire", partial(overdue_keys, world, now_ms() - 30_000)
    )
    await wait_for_readers(world)
    check_nothing_lost(world)
    check_saved_files(world)
    for point in world.part(backups.Backups).points:
        if point.was_restored_after != point.location.ended_count:
            await backups.check_restorable(world, point)
    ledger = world.ledger
    ledger.forks.clear()
    ledger.replaying.clear()
    ledger.dropped.clear()
    ledger.newest = {table: ledger.last_version(world.leader.name, table) for table in world.tables}


async def write_probe(world: World, role: str) -> None:
    try:
        await writes.put(Place(world, world.cluster(role), 0, PROBE_TABLE), "a0")
    except RegattaError:  # below a relay, a table takes some seconds to notice that it has diverged
        await runbook.repair_roles(world)
        raise


async def wait_for_readers(world: World) -> None:
    """Wait until all readers have caught up, and apply the remedy that their errors name."""
    raised = set()
    while True:
        await world.until(
            Invariant.HEALTH,
            "a reader does not catch up",
            lambda: not stranded_tables(world) - raised and lagging_readers(world),
        )
        if not (names := stranded_tables(world) - raised):
            return
        raised.add(name := min(names))
        place = Place(world, world.cluster("leader", name), 0, name)
        highest = max(version.state.revision for version in world.ledger.versions[name])
        by = highest - place.head().state.revision + 1
        await world.retry("the remedies do not work", partial(tables.raise_revision, place, by))


def stranded_tables(world: World) -> set[str]:
    """Return the tables whose readers have a revision of a promoted cluster that was abandoned."""
    return {
        reader.place.table
        for reader in world.part(Readers)
        if reader.lag() and "raise the table's revision" in str(reader.error)
    }


def closed_tables(world: World) -> list[tuple[str, str]]:
    places = product(world.clusters, world.tables)
    return [place for place in places if world.ledger.head(*place).state.is_closed]


def lagging_replicas(world: World) -> list[str]:
    return [
        f"{node.host.name} lacks {head.position} of {table}: {head.state}"
        for cluster in world.clusters.values()
        for table in world.tables
        if (head := world.ledger.head(cluster.name, table)).state.exists
        for node in cluster.nodes
        if world.replicas[node.host.name].get(table, ())[1:3] != head.position
    ]


def unread_records(world: World) -> object:
    cluster = world.cluster(world.setup.kafka)
    state = world.ledger.head(cluster.name, TOPIC).state
    is_writable = cluster is world.leader or world.is_local(cluster.name, TOPIC)
    if not (cluster.consumes and is_writable) or any(state.options[1:]):
        return None
    counts = {partition: len(records) for partition, records in enumerate(world.topic) if records}
    return not counts.items() <= state.offsets.items() and f"{state.offsets} instead of {counts}"


def overdue_keys(world: World, due_ms: int) -> list[str]:
    states = [
        world.ledger.head(world.cluster("leader", table).name, table).state
        for table in world.tables
    ]
    return [
        str(state)
        for state in states
        if any(0 < record.expires_ms < due_ms for record in state.records.values())
    ]


def lagging_readers(world: World) -> str:
    return "\n".join(filter(None, (reader.lag() for reader in world.part(Readers))))


def is_fork_hidden(world: World, table: str, shared: set[Version]) -> bool:
    """Return whether a follower may have nothing to compare after the *shared* versions.

    That is so if the log is short, or if either side of the fork has replaced the table.
    """
    return "raft.log-kept-bytes" in world.script.flags or any(
        version.causes and version.state.incarnation != version.before.incarnation
        for version in world.ledger.versions[table]
        if version not in shared
    )


def is_repeated(version: Version, versions: list[Version]) -> bool:
    later = versions[versions.index(version) + 1 :]
    return any(one.state[:4] == version.state[:4] for one in later)


def last_change(version: Version) -> Version:
    return next((ancestor for ancestor in version.lineage() if ancestor.causes), version)


def check_nothing_lost(world: World) -> None:
    """The last values of each abandoned line of history must be in a saved file."""
    saved = saved_values(world)
    for table, versions in world.ledger.versions.items():
        head = world.ledger.last_version(world.cluster("leader", table).name, table)
        kept, remaining = (
            set(head.lineage()),
            [version for version in versions if not version.is_forfeited],
        )
        parents = {candidate.parent for candidate in remaining}
        # A recovery applies entries again, and continues from its own versions of them.
        parents |= {
            candidate
            for candidate in remaining
            if candidate not in parents and is_repeated(candidate, versions)
        }
        # A table that has only changed its role has no values but those of the line that continues.
        continued = {last_change(candidate.parent) for candidate in remaining if candidate.causes}
        parents |= {candidate for candidate in remaining if last_change(candidate) in continued}
        survivors = saved[table] | {pair for one in kept for pair in one.state.values().items()}
        for tip in (
            candidate
            for candidate in remaining
            if candidate not in kept and candidate not in parents
        ):
            missing = tip.state.values().items() - survivors
            may_go_unnoticed = is_fork_hidden(world, table, kept.intersection(tip.lineage()))
            for version in takewhile(lambda one, kept=kept: one not in kept, tip.lineage()):
                lost = missing & (version.state.values().items() - version.before.values().items())
                is_acknowledged = any(cause.is_acknowledged for cause in version.causes)
                is_excused = version.is_forfeited or (version.is_only_copied and may_go_unnoticed)
                Invariant.DURABILITY.check(
                    not (lost and is_acknowledged) or is_excused,
                    "an acknowledged write is lost",
                    *(table, lost, version, f"last in {tip.cluster}:", tip.state),
                    *("now:", head.state),
                )
        for version in remaining:  # the values that a saved line shares may be overwritten later
            version.is_forfeited = version not in kept
