"""Finds where a table's history has left the leader cluster's, and takes the table back there.

A rewind is a copy that replaces the table in one step. Its keys come from this node's history if
that has them, and otherwise from the leader cluster.
"""

from collections.abc import AsyncGenerator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field

from regatta.base import limits
from regatta.base.errors import (
    NO_SWITCHOVERS,
    Aborted,
    NotFound,
    OutOfRange,
    Reason,
    Unimplemented,
    table_not_found,
)
from regatta.base.printable import table_name
from regatta.base.threads import in_background
from regatta.cluster.replica.table_commands import upstream_command
from regatta.pb.following_pb2 import CopyRequest, CopyResponse, TablePosition
from regatta.pb.members_pb2 import REWIND_ORIGINS, SWITCHOVERS
from regatta.pb.mvcc_pb2 import Command, KeyValue, StoredKeyValue
from regatta.pb.regatta_pb2 import RangeRequest
from regatta.replication.follower_node import Follower
from regatta.replication.initial_copy import HistoryMismatch, TableCopy
from regatta.replication.known_values import PAIRS_FIELD
from regatta.replication.leader_connection import LeaderConnection
from regatta.replication.offers import MAY_BE_LOST
from regatta.replication.throttle import Throttle
from regatta.storage import ReadSnapshot, TableState, leases
from regatta.storage.table_meta import Upstream
from regatta.tables.engine import Engine, Moment, Replica, Timeline, newest_revision, readable
from regatta.tables.history import chunk_after, pairs_from
from regatta.tables.history.continuation import WriteMatch, compare_writes
from regatta.tables.history.entry_batches import last_change_message, position_in, position_message
from regatta.tables.history.lineage import last_revision_up_to
from regatta.tables.history.revisions import swaps_of

rounds_max = 16  # each passes one promotion on either side


@dataclass(frozen=True, slots=True)
class SharedPosition:
    """The last position that a table shares with the leader's; revision 0 if that is unknown."""

    position: TablePosition = field(default_factory=TablePosition)
    is_proven: bool = False  # a cluster that went back to older directories repeats revisions


def line_for(
    snapshot: ReadSnapshot, table: TableState, position: TablePosition, *, is_origin: bool
) -> TableState | None:
    """Return the line of history on which to locate a position; None if this node cannot tell."""
    known = {position.incarnation, *position.earlier_incarnations}
    line, is_complete = table, is_origin  # no write after the line's start was skipped here
    for swap in swaps_of(snapshot, table):
        if line.incarnation in known:
            break
        line, is_complete = swap.table_before(table), is_complete and swap.is_one_write
    if line.incarnation == position.incarnation and newest_revision(line) >= position.revision:
        return line
    return line if is_complete and line.incarnation in known else None


def position_up_to(
    snapshot: ReadSnapshot, replica: Replica, table: TableState, revision: int
) -> TablePosition:
    """Return the last position of a table's history up to *revision*. Raises OutOfRange."""
    revision = min(revision, newest_revision(table))
    revision = last_revision_up_to(snapshot, replica, table, revision, is_exact=True)
    position = position_message(snapshot, replica, table, revision)
    position.last_change.CopyFrom(last_change_message(snapshot, table, revision))
    return position


async def shared_position(engine: Engine, link: LeaderConnection, name: bytes) -> SharedPosition:
    """Return the last position that a table shares with the leader's.

    Raises NotFound if the leader cluster does not have the table, HistoryMismatch if it has other
    writes under the same revisions, and other RegattaErrors.
    """
    with engine.snapshot() as snapshot:
        table = readable(snapshot.find(name))
        earlier = [swap.old_incarnation for swap in swaps_of(snapshot, table)]
    own = TablePosition(table=name, incarnation=table.incarnation, revision=newest_revision(table))
    own.earlier_incarnations.extend(earlier)
    for _ in range(rounds_max):
        try:
            theirs = await link.locate(own)
        except Unimplemented:
            break
        if theirs.is_lost:
            raise HistoryMismatch(MAY_BE_LOST.format(own.revision))
        replica = engine.tables.intact.get(name)
        if replica is None or not 0 < theirs.revision <= own.revision:
            break
        if theirs.incarnation != own.incarnation:
            raise HistoryMismatch("the leader has lost a swap of the table")
        with engine.snapshot() as snapshot:
            table = readable(snapshot.find(name))
            with suppress(OutOfRange):  # if the log lacks the revision, the history may have it
                own = position_up_to(snapshot, replica, table, theirs.revision)
                if own.revision != theirs.revision:
                    continue
            match = compare_writes(snapshot, replica, table, position_in(theirs))
        if match is WriteMatch.DIFFERENT:
            problem = f"the leader has different writes up to revision {theirs.revision}"
            raise HistoryMismatch(problem)
        return SharedPosition(theirs, is_proven=match is WriteMatch.SAME)
    return SharedPosition()


async def rewind_position(engine: Engine, link: LeaderConnection, name: bytes) -> SharedPosition:
    """Return the position to which a diverged table goes back; revision 0 if it needs a copy."""
    try:
        shared = await shared_position(engine, link, name)
    except HistoryMismatch:
        return SharedPosition()
    with engine.snapshot() as snapshot:
        upstream = readable(snapshot.find(name)).meta.upstream
    # Only a former leader can have diverged without a lost write. It needs a proof only if its
    # successor knows the last write, which an older version may not.
    if upstream is None or upstream.was_own:
        is_trusted = shared.is_proven or not shared.position.last_write.written_ms
        return shared if is_trusted else SharedPosition()
    is_earlier = shared.is_proven and shared.position.revision < upstream.revision
    return shared if is_earlier else SharedPosition()


async def diverged_names(engine: Engine, names: Sequence[bytes]) -> list[bytes]:
    """Return those of the named tables, or of all, that have diverged and are not being rewound."""
    await engine.tables.refresh()
    for name in names:
        await engine.catch_up(name)
        if name not in engine.tables:
            raise table_not_found(table_name(name))
    with engine.snapshot() as snapshot:
        tables = list(map(snapshot.find, set(names))) if names else snapshot.groups()
    upstreams = ((table.name, table.meta.upstream) for table in tables if table)
    return sorted(
        name
        for name, upstream in upstreams
        if upstream and upstream.has_diverged and not upstream.needs_copy
    )


async def begin_rewind(
    engine: Engine, follower: Follower, name: bytes, client: str, *, unless_held: bool = False
) -> None:
    """Make a table's Raft leader rewind it, or delete it if the leader cluster does not have it."""
    engine.peers.require(SWITCHOVERS, NO_SWITCHOVERS)
    origin = follower.origin
    try:
        with suppress(Unimplemented):
            await follower.link.locate(TablePosition(table=name))
    except NotFound:
        return await engine.tables.delete_followed(name, client, unless_held=unless_held)
    replica = await engine.tables.for_write(name, adds_data=False)
    while True:
        with engine.snapshot() as snapshot:
            upstream = snapshot.table_meta(replica.id).upstream
        if upstream is None or not upstream.has_diverged:
            return None
        if unless_held and upstream.is_held:
            text = f"table {table_name(name)} is held: release it first"
            raise Aborted(text, reason=Reason.CONFLICT)
        with suppress(Aborted):  # another request or node has changed the table
            return await require_copy(engine, replica, upstream, origin)


async def require_copy(
    engine: Engine, replica: Replica, upstream: Upstream, origin: bytes = b""
) -> None:
    """Allow a copy to replace a table. Raises Aborted unless it is still at *upstream*.

    For a rewind, *origin* is the cluster that has all writes of the table that were not saved.
    """
    command = upstream_command(Command.REQUIRE_COPY, upstream, upstream.revision)
    command.unless_held = not upstream.is_held
    if origin and engine.peers.all_have(REWIND_ORIGINS):
        command.sets_origin, command.meta.upstream.cluster = True, origin
    await engine.change(replica, command)


async def rewind_from_history(
    engine: Engine, replica: Replica, cluster: bytes, shared: TablePosition
) -> bool:
    """Replace a table with its own earlier state. Returns False if the history lacks that."""

    async def chunks(_: CopyRequest) -> AsyncGenerator[CopyResponse]:
        chunk = CopyResponse()
        while not chunk.is_last:
            # Not closed here: after a cancellation a thread may still read it.
            chunk = await in_background(earlier_chunk, engine.snapshot(), shared, chunk)
            yield chunk

    copy = TableCopy(engine, replica, shared.table, cluster)
    await copy.cancel()
    try:
        await copy.finish(await copy.stage(chunks, Throttle(0)))
    except OutOfRange:
        return False
    return True


def earlier_chunk(
    snapshot: ReadSnapshot, at: TablePosition, previous: CopyResponse
) -> CopyResponse:
    """Return the next chunk of a table as of a position. Raises OutOfRange. Runs in a thread."""
    timeline = Timeline(snapshot, at.table)
    view, table = timeline.view(Moment(at.revision)), readable(timeline.table)
    table = table._replace(table_id=view.table_id)
    pairs, has_more = chunk_after(
        snapshot, table, previous.last_key, PAIRS_FIELD, limits.follower_chunk_bytes, view.past
    )
    batch = Command.FromString(pairs).batch
    if may_have_leases(snapshot, table) or any(map(can_expire, batch)):
        raise OutOfRange("the history has neither leases nor the renewals of TTLs")
    return CopyResponse(
        position=at,
        pairs=pairs,
        last_key=batch[-1].key if batch else previous.last_key,
        is_last=not has_more,
        key_count=previous.key_count + len(batch),
    )


def may_have_leases(snapshot: ReadSnapshot, table: TableState) -> bool:
    """Return whether a table has a key space, or leases from the backup of a table that had one."""
    query = RangeRequest(key=leases.PREFIX, range_end=leases.PREFIX_END, limit=1)
    return bool(table.meta.key_space.changed or pairs_from(snapshot, table, query, PAIRS_FIELD)[0])


def can_expire(pair: KeyValue) -> bool:
    """Return whether a stored pair has a TTL or a lease."""
    return bool(pair.deadline_ms or StoredKeyValue.FromString(pair.SerializeToString()).lease)
