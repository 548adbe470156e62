"""Finds what a cluster has and its leader lacks, and rewinds tables at once if that is nothing."""

import asyncio
import logging
from collections.abc import Sequence
from contextlib import suppress

from regatta.base import clock, limits
from regatta.base.errors import NotFound, OutOfRange, RegattaError
from regatta.base.printable import client_name, table_name
from regatta.base.waiting import Backoff
from regatta.pb.following_pb2 import TablePosition
from regatta.pb.members_pb2 import SWITCHOVERS
from regatta.pb.mvcc_pb2 import Command
from regatta.pb.regatta_pb2 import DivergedTable
from regatta.replication.followed_table import FollowedTable
from regatta.replication.follower_node import Follower
from regatta.replication.rewinding import (
    begin_rewind,
    diverged_names,
    require_copy,
    rewind_position,
)
from regatta.replication.roles.events import DeletionsSaved
from regatta.replication.roles.settling import UNKNOWN_REVISION, unless_deleted
from regatta.storage.table_meta import TableOptions
from regatta.tables.engine import Engine, readable
from regatta.tables.history.compacted import Clearance
from regatta.tables.history.entry_batches import BatchCursor, position_in
from regatta.tables.history.logged_commands import decode_logged
from regatta.tables.history.revisions import last_promotion

log = logging.getLogger("regatta.following")

recheck_s_max = 60.0


class Check:
    """A search for the lost writes of a table.

    It is repeated ever more rarely, since the leader may not have been able to tell yet.
    """

    def __init__(self) -> None:
        self._state: object = None  # a change of it makes the next search due at once
        self._due_s = 0.0
        self._backoff = Backoff(limits.follower_beat_s, recheck_s_max)

    def is_due(self, state: object) -> bool:
        """Return whether to search again."""
        return state != self._state or clock.monotonic() >= self._due_s

    def note_end(self, state: object) -> None:
        """Schedule the next search, after one has ended in *state*."""
        if state != self._state:
            self._backoff.reset()
        self._state, self._due_s = state, clock.monotonic() + self._backoff.next_s()


async def find(engine: Engine, follower: Follower, names: Sequence[bytes]) -> list[DivergedTable]:
    """Return those of the named tables, or of all, that an operator must rewind."""
    found = {}
    for name in await diverged_names(engine, names):
        with unless_deleted():
            table = await describe(engine, follower, name)
            if table is not None and await diverged_names(engine, [name]):
                found[name] = table
    for name in follower.roles.role.lost_deletions or ():
        if not names or name in names:
            revision = max(engine.revision_of(name)[0], 1)
            unchanged = DivergedTable(name=name, revision=revision, shared_revision=revision)
            found.setdefault(name, unchanged).was_deleted = True
    return [found[name] for name in sorted(found)]


async def rewind(engine: Engine, follower: Follower, names: Sequence[bytes], client: str) -> None:
    """Begin to discard what the leader lacks in the named tables. Raises RegattaError."""
    await engine.tables.refresh()
    deleted = frozenset(follower.roles.role.lost_deletions or ()).intersection(names)
    if others := [name for name in names if name in engine.tables or name not in deleted]:
        for name in await diverged_names(engine, others):
            with unless_deleted():
                await begin_rewind(engine, follower, name, client)
            log.warning("%s is rewinding table %s", client_name(client), table_name(name))
    await follower.roles.handle(DeletionsSaved(deleted))


async def describe(engine: Engine, follower: Follower, name: bytes) -> DivergedTable | None:
    """Return how a table has diverged, or None if it is rewound by itself. Raises RegattaError."""
    found = DivergedTable(name=name, revision=engine.revision_of(name)[0])
    table = follower.tables.get(name)
    try:
        shared = (await rewind_position(engine, follower.link, name)).position
    except NotFound:
        found.is_missing = True
        found.lost_options.update(lost_options(engine, name, TableOptions()))
        return found
    found.shared_revision, found.was_deleted = shared.revision, was_created_again(engine, name)
    if table is None or table.leader_options is None:
        return found
    found.lost_options.update(lost_options(engine, name, table.leader_options))
    is_lossless = not found.lost_options and await has_no_write_after(engine, shared)
    return None if is_lossless and may_rewind_by_itself(engine, table) else found


def was_created_again(engine: Engine, name: bytes) -> bool:
    """Return whether an old leader has deleted a table after the last revision that it shares."""
    with engine.snapshot() as snapshot:
        table = readable(snapshot.find(name))
        began_as_copy = last_promotion(snapshot, table) is not None
    upstream = table.meta.upstream
    if upstream is None or not upstream.was_own or began_as_copy:
        return False
    # A new table begins above the revisions of deleted ones. The history may lack the deletion.
    return UNKNOWN_REVISION < upstream.revision < table.first_index - 1


def lost_options(engine: Engine, name: bytes, leaders: TableOptions) -> dict[str, int]:
    """Return the options of a table that differ from the leader's."""
    with engine.snapshot() as snapshot:
        return changed_options(readable(snapshot.find(name)).meta.options, leaders)


def changed_options(own: TableOptions, leaders: TableOptions) -> dict[str, int]:
    """Return those of the options *own* that differ from the leader's, by name."""
    return dict(own._asdict().items() - leaders._asdict().items())


async def has_no_write_after(engine: Engine, shared: TablePosition) -> bool:
    """Return whether a table's log proves that no entry after a position has had an effect."""
    cursor = None
    with suppress(OutOfRange):
        while shared.revision and (replica := engine.tables.intact.get(shared.table)):
            with engine.snapshot() as snapshot:
                table = readable(snapshot.find(shared.table))
                cursor = cursor or BatchCursor(
                    snapshot, replica, table, position_in(shared), Clearance.ALL
                )
                if cursor.index >= table.applied_index:
                    return True
                batches = cursor.read(snapshot, table, table.applied_index)
            entries = decode_logged(b"".join(batch.entries for batch in batches)).sequence
            if any(entry.type != Command.DUMMY for entry in entries):
                break
            await asyncio.sleep(0.001)
    return False


def may_rewind_by_itself(engine: Engine, table: FollowedTable) -> bool:
    """Return whether a table has diverged, and only its lost writes could need an operator."""
    upstream = table.origin()[0]
    if upstream is None or upstream.is_held or upstream.needs_copy:
        return False
    is_offered = bool(table.lag.leader_revision)
    return upstream.has_diverged and is_offered and engine.peers.all_have(SWITCHOVERS)


async def rewind_lossless_tables(engine: Engine, follower: Follower) -> None:
    """Rewind the tables that have diverged without a lost write.

    Every node does so, since the log of a table's Raft leader may be too short for the proof.
    """
    checks: dict[FollowedTable, Check] = {}
    while True:
        await follower.connected.wait()
        checks = {
            followed: checks.get(followed, Check())
            for followed in follower.lagging
            if followed.is_stopped
        }
        for table, check in checks.items():
            replica, upstream = engine.tables.intact.get(table.name), table.upstream
            state = upstream, table.leader_options, follower.version
            if not (upstream and replica and check.is_due(state)):
                continue
            with suppress(RegattaError):  # retried in the next round
                if may_rewind_by_itself(engine, table):
                    origin = follower.origin
                    if await describe(engine, follower, table.name) is None:
                        await require_copy(engine, replica, upstream, origin)
                        log.warning("rewinding table %s: no write is lost", table_name(table.name))
                    check.note_end(state)
        await asyncio.sleep(limits.follower_beat_s)
