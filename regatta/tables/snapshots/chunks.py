"""Builds the chunks of a snapshot transfer.

Each chunk is read from a new read snapshot. It begins with the log entries since the previous
chunk, which update the keys copied so far, and continues with more keys. No read snapshot is held
between chunks, and any node that has the table can build the next chunk.

Later entries need the staged table of an unfinished restore, so a transfer waits for the restore to
end. But ending it takes a quorum, which may depend on the receiver. So a stalled restore's staged
table is sent after the table. No entries update it: without a quorum, none are applied.
"""

import struct

from regatta.base import limits
from regatta.base.errors import DataLoss, OutOfRange, StartError
from regatta.cluster.replica import format6
from regatta.cluster.replica.replica import Replica
from regatta.cluster.replica.table_commands import meta_message, sources_of
from regatta.pb.mvcc_pb2 import Command
from regatta.pb.peer_pb2 import ChunkRequest, ChunkResponse
from regatta.storage import META_GROUP, ReadSnapshot, TableState
from regatta.storage._raftlog import RaftLog
from regatta.storage._read_snapshot import RestoreState
from regatta.tables.history import ReadCursor, chunk_after, next_part
from regatta.tables.history.continuation import IndexPosition, open_log
from regatta.tables.history.log_reader import LogReader

PAIR_FIELD = 1  # the field number of each KeyValue in a chunk
IS_LAST, IS_ESTIMATED = 1, 2
# Index of the previous chunk; index, term, closed index; key count and bytes of the table;
# incarnation; flags; size of the entries. The entries follow, then the key-value pairs.
HEAD = struct.Struct("<6Q16s2I")
CATALOGUE_HEAD = struct.Struct("<2Q")  # next group, last index of deleted tables
TABLE_HEAD = struct.Struct("<2Q16s2I")  # group, first index, incarnation, size of the name, flags
IS_AWAITED, IS_HIDDEN = 1, 2
MEMBERS_FOLLOW = 1  # in place of a group: the membership record follows
ROLE_FOLLOWS = 2  # likewise for the record of the cluster's role
LAST_BACKUP_FOLLOWS = 3  # likewise for the record of the last backup
UNDO_POINTS_FOLLOW = 4  # likewise for the record of the undo points
IS_RESTORED = "the table is being restored"


def make_chunk(
    snapshot: ReadSnapshot,
    log: RaftLog,
    replica: Replica,
    request: ChunkRequest,
    stalled: RestoreState | None,
) -> ChunkResponse:
    """Return the next chunk of the transfer that *request* describes. Runs in a thread.

    *stalled* is the state in which the table's restore has stalled, if it has.
    """
    try:
        table = snapshot.find(request.table, hidden=not request.for_backup)
        if table is None or table.group != request.group:
            return ChunkResponse(problem="the table does not exist on this node")
        if not request.reads_table_meta:
            table = format6.marked(table)
        staged = None if request.for_backup else snapshot.restoring(table.group)
        if staged and not (staged == stalled and request.reads_staged_table):
            return ChunkResponse(problem=IS_RESTORED, is_restoring=True)
        if request.for_staged_table:
            return make_staged_chunk(snapshot, table, staged, request)
        if request.index > table.applied_index and not request.for_backup:
            return ChunkResponse(problem="this node is also behind")
        position = IndexPosition(request.incarnation, request.index)
        reader = open_log(snapshot, replica, table, position) if request.index else None
        part = next_part(
            *(snapshot, log, table, ReadCursor(request.index, request.last_key)),
            lambda: next_entries(reader, log),
            lambda _: next_pairs(snapshot, table, request),
        )
    except OutOfRange:
        return ChunkResponse(is_too_old=True)
    except (DataLoss, StartError) as error:
        return ChunkResponse(problem=str(error))
    entries, term = part.changes or (b"", table.applied_term)
    if part.pairs is None:  # the next chunk has more entries
        if part.revision == request.index:
            return ChunkResponse(problem="the log entries are not readable yet")
        end = table._replace(applied_index=part.revision, applied_term=term)
        return ChunkResponse(chunk=encode_head(request.index, end, 0, entries) + entries)
    response = ChunkResponse(is_last=not part.has_more, is_restoring=bool(staged))
    head = encode_head(request.index, table, IS_LAST * response.is_last, entries)
    response.chunk = head + entries + part.pairs
    if response.is_last:
        response.index, response.term = table.applied_index, table.applied_term
        response.membership = table.membership
        response.sources = encode_state(snapshot, table, request)
        if staged:
            state = Command(staged_state=snapshot.staged_state(table.group))
            response.sources += state.SerializeToString()
    return response


def make_staged_chunk(
    snapshot: ReadSnapshot, table: TableState, staged: RestoreState | None, request: ChunkRequest
) -> ChunkResponse:
    """Return the next chunk of a staged table."""
    if staged is None or table.applied_index != request.index:
        return ChunkResponse(problem="the table has changed since its last chunk")
    table = table._replace(
        table_id=staged.table_id, key_count=staged.key_count, byte_count=staged.byte_count
    )
    pairs, has_more = next_pairs(snapshot, table, request)
    previous = request.index if request.last_key else 0
    head = encode_head(previous, table, IS_LAST * (not has_more), b"")
    return ChunkResponse(chunk=head + pairs, is_last=not has_more, is_restoring=True)


def next_pairs(
    snapshot: ReadSnapshot, table: TableState, request: ChunkRequest
) -> tuple[bytes, bool]:
    """Return the encoded key-value pairs after the last key sent, and whether more follow."""
    target_bytes = limits.backup_chunk_bytes if request.for_backup else 0
    return chunk_after(snapshot, table, request.last_key, PAIR_FIELD, target_bytes)


def next_entries(reader: LogReader | None, log: RaftLog) -> tuple[tuple[bytes, int], int]:
    """Return the entries since the previous chunk, the term of the last one, and its index."""
    assert reader is not None
    entries, last, term = reader.stored_entries(log)
    return (entries, term), last


def make_catalogue(snapshot: ReadSnapshot, request: ChunkRequest) -> ChunkResponse:
    """Return the whole catalogue: the members and the list of tables, without their keys."""
    groups, members = snapshot.groups(hidden=True), snapshot.members()
    if not groups:
        return ChunkResponse(problem="this node has no catalogue yet")
    catalogue, *tables = groups if request.reads_table_meta else map(format6.marked, groups)
    content = CATALOGUE_HEAD.pack(*snapshot.counters()) + b"".join(
        [
            TABLE_HEAD.pack(
                table.group, table.first_index, table.incarnation, len(table.name), flags_of(table)
            )
            + table.name
            for table in tables
        ]
    )
    for kind, record in (
        (MEMBERS_FOLLOW, members),
        (ROLE_FOLLOWS, snapshot.cluster_role()),
        (LAST_BACKUP_FOLLOWS, snapshot.last_backup()),
        (UNDO_POINTS_FOLLOW, snapshot.undo_points()),
    ):
        if record:
            content += TABLE_HEAD.pack(kind, 0, catalogue.incarnation, len(record), 0) + record
    return ChunkResponse(
        is_last=True,
        index=catalogue.applied_index,
        term=catalogue.applied_term,
        membership=catalogue.membership,
        sources=content,
    )


def flags_of(table: TableState) -> int:
    """Return the flags of a table in a snapshot of the catalogue."""
    return IS_AWAITED * table.meta.is_awaited | IS_HIDDEN * table.meta.is_hidden


def is_catalogue(content: bytes) -> bool:
    """Return whether *content* is a complete catalogue, as `make_catalogue` encodes it.

    Installing an incomplete one would delete the tables that it lacks.
    """
    at, last_group = CATALOGUE_HEAD.size, META_GROUP
    while at + TABLE_HEAD.size <= len(content):
        group, first_index, _, size, _ = TABLE_HEAD.unpack_from(content, at)
        at += TABLE_HEAD.size + size
        if MEMBERS_FOLLOW <= group <= UNDO_POINTS_FOLLOW and not first_index:
            last_group = 1 << 64  # no table may follow
            continue
        if group <= last_group or not first_index or not 1 <= size <= limits.table_name_bytes_max:
            return False
        last_group = group
    return at == len(content)


def encode_head(previous: int, table: TableState, flags: int, entries: bytes) -> bytes:
    """Return the header of a chunk that brings the receiver from index *previous* to *table*."""
    flags |= IS_ESTIMATED * table.has_estimated_bytes
    return HEAD.pack(
        *(previous, table.applied_index, table.applied_term, table.closed_index),
        *(table.key_count, table.byte_count, table.incarnation, flags, len(entries)),
    )


def index_of(chunk: bytes) -> int:
    """Return the index to which a chunk brings the receiver."""
    return int(HEAD.unpack_from(chunk)[1])


def size_without_entries(chunk: bytes) -> int:
    """Return the size of a chunk's header and key-value pairs; 0 if it has no pairs."""
    size = len(chunk) - HEAD.unpack_from(chunk)[-1] if chunk else 0
    return size if size > HEAD.size else 0


def encode_state(snapshot: ReadSnapshot, table: TableState, request: ChunkRequest) -> bytes:
    """Return a table's metadata, Kafka positions and last writes, in the requester's format."""
    positions = sources_of(snapshot.positions(table.group))
    state = Command(meta=meta_message(table.meta), positions=positions)
    state.written_ms = table.last_write.written_ms
    if state.meta.promotion.revision == table.inherited_write.revision:  # no hand-over has followed
        state.inherited_write_ms = table.inherited_write.written_ms
    return (state if request.reads_table_meta else format6.state(state)).SerializeToString()
