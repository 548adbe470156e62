"""Takes a backup of a table as of one log index.

A backup consists of the same chunks as a snapshot transfer between nodes. Each chunk is newer than
the previous one, and begins with the changes since then. Applied in order, the chunks give the
table as of the last chunk. No read snapshot has to be kept open, and writes do not wait.

An incremental backup has only changes. A marker precedes those of each revision, so that a restore
can stop there. A full backup is consistent only at its end, and has no markers.
"""

import asyncio
from collections.abc import AsyncGenerator

from regatta.base import clock, limits
from regatta.base.errors import (
    Aborted,
    FailedPrecondition,
    NotFound,
    OutOfRange,
    Reason,
    Unavailable,
)
from regatta.base.threads import in_background
from regatta.pb.maintenance_pb2 import BackupRequest
from regatta.pb.peer_pb2 import ChunkRequest, ChunkResponse
from regatta.pb.replication_pb2 import SnapshotChunk
from regatta.storage import TableState
from regatta.storage._backup import records_of
from regatta.tables.backups import snappy_frames
from regatta.tables.backups.positions import Unverifiable, end_of, position_in, undo_revision
from regatta.tables.backups.restored_revisions import highest_revision, revision_record
from regatta.tables.engine import Engine, ReadSnapshot, Replica, newest_revision, readable
from regatta.tables.history.compacted import Clearance
from regatta.tables.history.continuation import Diverged, TableReplaced, open_log
from regatta.tables.snapshots.chunks import HEAD
from regatta.tables.staging.policy import Purpose
from regatta.tables.staging.records import running_purpose

retry_s = 0.1
every_key = b"\xff" * limits.key_bytes_max  # no key is greater


async def take(
    engine: Engine, request: BackupRequest, clearance: Clearance = Clearance.NONE
) -> AsyncGenerator[SnapshotChunk]:
    """Yield a backup of a table in chunks; the last chunk has the revision of the backup.

    For a followed table, its index belongs to this cluster's log, and its revision to the leader's.

    Raises NotFound if the table does not exist or is deleted during the backup, FailedPrecondition
    if the earlier backup cannot be continued, and Aborted if the backup must be restarted.
    """
    chunk_request, table = await begin(engine, request, clearance)
    highest, was_restoring = highest_revision(engine, table), awaits_restore(engine, table)
    record = snappy_frames.pack(revision_record(highest), limits.backup_frame_bytes)
    yield chunk_of(snappy_frames.stream_identifier)
    for data in record if highest else ():
        yield chunk_of(data)
    end = None
    while end is None:
        try:
            packed, end = await next_chunks(engine, chunk_request, bool(request.since_index))
        except OutOfRange as error:
            if request.since_index:
                raise cannot_continue(request, str(error)) from None
            raise Aborted(
                f"{error}: take the backup again", reason=Reason.CHANGES_UNAVAILABLE
            ) from None
        for data in packed:
            yield chunk_of(data)
    replica = replica_of(engine, end)
    index, incarnation = await end_of(engine, replica, end)
    with engine.snapshot() as snapshot:
        undo = undo_revision(snapshot, replica, end, request)
    yield SnapshotChunk(
        index=index,
        incarnation=incarnation,
        key_count=end.key_count,
        taken_ms=time_of(engine),
        revision=newest_revision(end),
        is_followed=end.meta.upstream is not None,
        options=end.meta.options._asdict(),
        is_continuation_verified=bool(request.since_index),
        awaits_restore=was_restoring or awaits_restore(engine, end),
        undo_revision=undo,
        highest_revision=highest_revision(engine, end),
    )


def awaits_restore(engine: Engine, table: TableState) -> bool:
    """Return whether a backup is being staged for a table, rather than a copy or a change."""
    with engine.snapshot() as snapshot:
        return table.meta.upstream is None and running_purpose(snapshot, table) == Purpose.RESTORE


def hidden_restores(engine: Engine) -> list[bytes]:
    """Return the names of the tables that are hidden until their restore is complete."""
    with engine.snapshot() as snapshot:
        tables = filter(None, (snapshot.find(name, hidden=True) for name in engine.tables.hidden))
        return [
            table.name for table in tables if running_purpose(snapshot, table) == Purpose.RESTORE
        ]


def chunk_of(data: bytes) -> SnapshotChunk:
    """Return the message for a part of the stream."""
    return SnapshotChunk(data=data, len=len(data))


def replica_of(engine: Engine, table: TableState) -> Replica:
    """Return the replica of a table. Raises Unavailable if it is not open, or damaged."""
    replica = engine.tables.intact.get(table.name)
    if replica is None or replica.id != table.group:
        raise Unavailable("this node does not have the table")
    return replica


def time_of(engine: Engine) -> int:
    """Return the cluster time in milliseconds, or 0 if this node does not know it."""
    try:
        return engine.time_ms()
    except (FailedPrecondition, Unavailable):
        return 0


async def next_chunks(
    engine: Engine, chunk_request: ChunkRequest, has_markers: bool
) -> tuple[list[bytes], TableState | None]:
    """Return the next chunks and, if they complete the backup, the state that it reflects."""
    # Not closed here: after a cancellation a thread may still be reading the snapshot. It closes
    # when the last reference is dropped.
    snapshot = engine.snapshot()
    response = await next_chunk(engine, chunk_request, snapshot)
    table = readable(snapshot.find(chunk_request.table))
    packed = await in_background(pack, table, chunk_request, response, has_markers)
    for _ in range(limits.backup_chunks_together - 1):
        if response.is_last:
            break
        await asyncio.sleep(limits.backup_chunk_bytes / limits.backup_bytes_per_second)
        following = await engine.peers.sender.make(chunk_request, snapshot)
        if following.problem or following.is_too_old:
            break  # the next call reads a newer snapshot
        response = following
        packed += await in_background(pack, table, chunk_request, response, has_markers)
    return packed, table if response.is_last else None


async def begin(
    engine: Engine, request: BackupRequest, clearance: Clearance
) -> tuple[ChunkRequest, TableState]:
    """Return the request for the first chunk, and the table's state.

    The backup will include all writes acknowledged so far.
    """
    try:
        async with asyncio.timeout(limits.backup_timeout_s):
            await engine.catch_up(request.table)
    except TimeoutError:
        raise Unavailable(
            "cannot start the backup: the table has no leader", reason=Reason.NO_LEADER
        ) from None
    with engine.snapshot() as snapshot:
        table = readable(snapshot.find(request.table))
    engine.peers.comparer.check_source(table.group)
    chunk_request = ChunkRequest(group=table.group, table=request.table, for_backup=True)
    if request.since_index:
        chunk_request.index = await continued_index(engine, table, request, clearance)
        chunk_request.incarnation, chunk_request.last_key = table.incarnation, every_key
    return chunk_request, table


async def continued_index(
    engine: Engine, table: TableState, request: BackupRequest, clearance: Clearance
) -> int:
    """Return the index after which an incremental backup begins. Raises FailedPrecondition."""
    replica = replica_of(engine, table)
    try:
        position = await position_in(engine, replica, table, request)
        with engine.snapshot() as snapshot:
            return open_log(snapshot, replica, table, position, clearance).index
    except TableReplaced:
        cause = "the table was restored, reset or copied, or has begun or ceased to follow"
        raise cannot_continue(request, cause) from None
    except (Diverged, Unverifiable) as error:
        raise cannot_continue(request, str(error)) from None
    except OutOfRange as error:  # its message is meant for watches
        cause = "the history was compacted" if error.reason == Reason.REVISION_COMPACTED else ""
        raise cannot_continue(request, cause) from None


def cannot_continue(request: BackupRequest, cause: str = "") -> FailedPrecondition:
    """Return the error that makes a client take a full backup instead of an incremental one."""
    reason = f" ({cause})" if cause else ""
    problem = f"the changes since {request.since_index} are no longer available{reason}"
    return FailedPrecondition(
        f"since_index: {problem}: take a full backup",
        reason=Reason.FULL_BACKUP_REQUIRED,
        metadata={"problem": problem},
    )


async def next_chunk(
    engine: Engine, chunk_request: ChunkRequest, snapshot: ReadSnapshot
) -> ChunkResponse:
    """Read the chunk that *chunk_request* asks for from *snapshot*."""
    deadline_s = clock.monotonic() + limits.backup_timeout_s
    while True:
        response = await engine.peers.sender.make(chunk_request, snapshot)
        if not (response.problem or response.is_too_old):
            return response
        # Check whether the cause is that the table, and with it its log, was deleted.
        with engine.snapshot() as newest:
            table = newest.find(chunk_request.table)
        if table is None or table.group != chunk_request.group:
            raise NotFound("the table was deleted during the backup", reason=Reason.TABLE_GONE)
        if response.is_too_old:
            raise Aborted(
                "the table was reset, restored or copied, or more was written than the log retains "
                "(--raft.log-kept-bytes): take the backup again",
                reason=Reason.CHANGES_UNAVAILABLE,
            )
        if clock.monotonic() > deadline_s:
            raise Unavailable(response.problem)
        await asyncio.sleep(retry_s)


def pack(
    table: TableState, chunk_request: ChunkRequest, response: ChunkResponse, has_markers: bool
) -> list[bytes]:
    """Convert a transfer chunk to backup chunks.

    Advances *chunk_request* to the next transfer chunk. Raises OutOfRange if records cannot
    express its changes.
    """
    chunk = response.chunk
    _, chunk_request.index, _, _, _, _, chunk_request.incarnation, _, _ = HEAD.unpack_from(chunk)
    records, chunk_request.last_key = records_of(
        table.name, chunk, chunk_request.last_key, has_markers, bool(table.meta.key_space.changed)
    )
    return snappy_frames.pack(records, limits.backup_frame_bytes)
