"""Finds what distinguishes a table's history from others that have the same revisions.

Call these functions on the event loop's thread.
"""

import struct
import zlib
from collections.abc import Iterator
from contextlib import suppress
from typing import NamedTuple

from regatta.base import limits
from regatta.base.errors import DataLoss, OutOfRange, StartError
from regatta.cluster.replica.replica import Replica
from regatta.pb.mvcc_pb2 import Command
from regatta.raft import DamagedLog, Entry
from regatta.storage import ReadSnapshot, TableState
from regatta.storage._history_reads import change_before, reordered_ms_max
from regatta.storage.revision_floors import is_jump
from regatta.storage.table_meta import LastWrite
from regatta.tables.history._entry_batches import write_time
from regatta.tables.history.log_reader import LogReader
from regatta.tables.history.logged_commands import decode_logged
from regatta.tables.history.revisions import (
    index_of,
    known_effects_begin,
    log_after,
    newest_revision,
    next_batch,
    revision_at_index,
    segment_after,
    segments,
)

TWO_NUMBERS = struct.Struct("<2Q")


class LastChange(NamedTuple):
    """The last change to a key up to a revision, as the table's history has it."""

    revision: int = 0  # no key has changed after it; 0 if unknown
    # The bounds of the time of its write; 0 if the history only begins at that revision.
    earliest_ms: int = 0
    latest_ms: int = 0

    def allows(self, written_ms: int) -> bool:
        """Return whether the change may have been written at a time."""
        return self.earliest_ms <= written_ms <= self.latest_ms


class Fingerprint(NamedTuple):
    """Identifies the history up to an index of this cluster's log."""

    entry: int  # checksum of the last entry with a command, which has a time; 0 if it is compacted
    change: int  # checksum of the revision and time of the table's last change


def last_revision_up_to(
    snapshot: ReadSnapshot, replica: Replica, table: TableState, revision: int, *, is_exact: bool
) -> int:
    """Return *revision*, or the last one before it if a promotion or a recovery has skipped it.

    Unless *is_exact* is set, upstream batches are only searched for a jump of the revisions.
    Raises OutOfRange if the log no longer has the entries that are needed.
    """
    for segment in segments(snapshot, table):
        if revision >= segment.floor:
            break
        if revision >= segment.start.revision:
            return segment.start.revision
    else:
        return revision
    if not segment.is_followed or revision >= segment.last_revision:
        return revision
    if is_exact or is_jump(revision, segment.last_revision):
        return last_received_up_to(snapshot, replica, table, revision)
    if is_jump(0, revision):  # another promoted cluster may have jumped almost as far
        with suppress(OutOfRange):
            received = last_received_up_to(snapshot, replica, table, revision)
            return received if is_jump(received, revision) else revision
    return revision


def last_received_up_to(
    snapshot: ReadSnapshot, replica: Replica, table: TableState, revision: int
) -> int:
    """Return the last revision up to *revision* in a followed table's log. Raises OutOfRange."""
    index = index_of(snapshot, replica, table, revision)
    if not (found := next_batch(snapshot, replica, index, index + 1)):
        return revision
    batch_index, previous = found
    reader = LogReader(snapshot, replica, table, batch_index - 1, previous)
    batches = reader.batches(batch_index, revision).batches
    return batches[-1].revision if batches else previous


def checksum_of(snapshot: ReadSnapshot, replica: Replica, table: TableState, revision: int) -> int:
    """Return the checksum of the entry for one of the table's revisions, or 0 if it is unknown."""
    upstream = table.meta.upstream
    if upstream is not None and upstream.revision == revision and not upstream.was_own:
        return upstream.checksum
    try:
        index = index_of(snapshot, replica, table, revision - 1)
    except OutOfRange:
        return 0
    reader = LogReader(snapshot, replica, table, index, revision - 1)
    batches = reader.batches(index + 1, revision).batches
    return batches[-1].checksum if batches and batches[-1].revision == revision else 0


def last_write(
    snapshot: ReadSnapshot, replica: Replica, table: TableState, revision: int
) -> LastWrite:
    """Return the last write up to one of the table's revisions, if it is known.

    The table has its newest write since format 18, and the last one before its promotion since
    format 19. Others are searched nearby in the log.
    """
    if table.last_write.written_ms and table.last_write.revision <= revision:
        return LastWrite(revision, table.last_write.written_ms)
    if table.inherited_write.written_ms and table.inherited_write.revision == revision:
        return table.inherited_write
    try:
        index = index_of(snapshot, replica, table, revision)
    except OutOfRange:
        return LastWrite()
    is_newest = revision == newest_revision(table)
    if index < table.applied_index and segment_after(snapshot, table, index).is_followed:
        index += 1  # the revision may lie within this batch
    begin, (cached_index, cached_ms) = (
        known_effects_begin(snapshot, replica, table),
        replica.last_write,
    )
    is_cached = is_newest and begin <= cached_index <= index
    reached = index
    for entry in entries_back(replica, index, cached_index if is_cached else begin):
        if (written_ms := write_time(snapshot, replica.id, entry, revision)) is not None:
            break
        reached = entry.index - 1
    else:
        written_ms = cached_ms if is_cached and reached == cached_index else 0
        if not written_ms and reached == begin:
            written_ms = first_write_ms(snapshot, replica, table)
    if is_newest and cached_index <= index <= replica.log.last_index():
        replica.last_write = index, written_ms
    return LastWrite(revision, written_ms) if written_ms else LastWrite()


def first_write_ms(snapshot: ReadSnapshot, replica: Replica, table: TableState) -> int:
    """Return the time of the write with which the known changes begin, or 0 if it is unknown."""
    begin = known_effects_begin(snapshot, replica, table)
    entry = next(entries_back(replica, begin, replica.log.compacted_index), None)
    if entry is None or entry.kind:
        return 0
    # If an installed snapshot ends with the entry, its command may have had no effect.
    command, offset = decode_logged(entry.data), segment_after(snapshot, table, begin).offset
    match command.type:
        case Command.RAISE_REVISION if command.revision_floor == begin + offset:
            return command.written_ms
        case Command.FINISH_RESTORE if command.restore.incarnation == table.incarnation:
            if not (copied := command.meta.upstream.revision):
                return command.written_ms
            if copied == revision_at_index(snapshot, replica, table, begin):
                return command.restore.last_write_ms
    return 0


def has_no_write(
    snapshot: ReadSnapshot, replica: Replica, table: TableState, revision: int
) -> bool:
    """Return whether the log shows that a table had no write from its creation to a revision."""
    with suppress(OutOfRange):
        index = index_of(snapshot, replica, table, revision)
        for entry in entries_back(replica, index, known_effects_begin(snapshot, replica, table)):
            if write_time(snapshot, replica.id, entry, revision) is not None:
                break
            if entry.index == table.first_index:
                return True
    return False


def last_change(snapshot: ReadSnapshot, table: TableState, revision: int) -> LastChange:
    """Return the last change up to a revision, if the history reaches back to that revision."""
    era = table.era
    if revision < era.floor:
        return LastChange()
    try:
        changed, time_ms = change_before(snapshot, table.table_id, revision + 1)
        if changed <= era.floor:
            return LastChange(era.revision)
        _, previous_ms = change_before(snapshot, table.table_id, changed)
    except DataLoss:
        return LastChange()
    is_exact = time_ms > max(previous_ms, era.floor_ms)
    return LastChange(changed, time_ms if is_exact else max(time_ms - reordered_ms_max, 0), time_ms)


def fingerprint_of(replica: Replica, table: TableState, index: int) -> Fingerprint:
    """Return the fingerprint of an applied index, with the last change in the state *table*.

    The entries that begin a term are skipped: they are the same in two histories that have seen as
    many elections.
    """
    change = zlib.crc32(
        TWO_NUMBERS.pack(table.era.changed, table.era.changed_ms or table.era.floor_ms)
    )
    for entry in entries_back(replica, index, replica.log.compacted_index):
        if entry.data and not entry.kind:
            head = zlib.crc32(TWO_NUMBERS.pack(entry.index, entry.term))
            return Fingerprint(zlib.crc32(entry.data, head) or 1, change)
    return Fingerprint(0, change)


def entries_back(replica: Replica, index: int, after: int) -> Iterator[Entry]:
    """Yield the entries from *index* back to the one that follows *after*, up to a limit."""
    log, last_index = log_after(replica, after)
    if index > last_index:
        return
    bytes_left = limits.searched_entries_bytes_max
    with suppress(DamagedLog, StartError):  # a read of the changes reports the damage
        for at in range(index, max(after, index - limits.searched_entries_max), -1):
            (entry,) = log.entries(at, at + 1, bytes_left)
            yield entry
            bytes_left -= len(entry.data)
            if bytes_left <= 0:
                return
