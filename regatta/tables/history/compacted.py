"""Keeps readers of the log from the values that a compaction has dropped from the history.

The log has its own retention, so it still has them. Trimming the history hides nothing.
Call these functions on the event loop's thread.
"""

from enum import Enum

from regatta.base import limits
from regatta.base.errors import OutOfRange, Reason
from regatta.cluster.replica.replica import Replica
from regatta.pb.mvcc_pb2 import Command
from regatta.pb.regatta_pb2 import WatchResponse
from regatta.storage import ReadSnapshot, TableState
from regatta.tables.history.key_ranges import Keys
from regatta.tables.history.lineage import last_write
from regatta.tables.history.log_reader import LogReader
from regatta.tables.history.logged_commands import decode_logged
from regatta.tables.history.revisions import (
    index_of,
    known_effects_begin,
    lines_of,
    newest_revision,
    revision_at_index,
)


class Clearance(Enum):
    """Which of the changes before a compaction a reader may get."""

    NONE = 1
    # Those that were about to be sent: the watch is running, and has nearly caught up.
    IN_FLIGHT = 2
    ALL = 3  # for members, administrators, and streams that were checked when they began


def check_clearance(
    snapshot: ReadSnapshot,
    replica: Replica,
    reader: LogReader,
    clearance: Clearance,
    keys: Keys | None,
) -> None:
    """Raise OutOfRange if a reader of *keys*, or else of whole entries, may not get its changes."""
    if clearance is Clearance.ALL:
        return
    table, floor = reader.table, snapshot.compacted_revision(replica.id)
    if reader.revision >= floor:
        return
    # The entry with the last dropped change of this line.
    before = max(min(floor, newest_revision(table)) - 1, reader.revision)
    last_index = index_of(snapshot, replica, table, before) + 1
    if clearance is Clearance.IN_FLIGHT:
        is_allowed = reader.is_within(last_index, limits.compacted_backlog_bytes_max)
    else:
        is_allowed = has_no_change(reader, last_index, floor, keys)
    if not is_allowed:
        raise OutOfRange(
            f"since_revision: the history after {reader.revision} has been compacted, and the "
            f"oldest available revision is {floor}: read the table again, with state set",
            reason=Reason.REVISION_COMPACTED,
            metadata={"oldest_revision": str(floor)},
        )


def has_no_change(reader: LogReader, last_index: int, floor: int, keys: Keys | None) -> bool:
    """Return whether one read shows that a reader gets nothing up to the revision *floor*."""
    if keys is None:
        batches = reader.batches(last_index, floor).batches
        entries = decode_logged(b"".join(batch.entries for batch in batches)).sequence
        is_complete = bool(batches) and batches[-1].revision >= floor
        return is_complete and all(entry.type == Command.DUMMY for entry in entries)
    found = reader.changes(last_index, limits.compacted_backlog_bytes_max, keys, keys_only=True)
    if not found.responses:
        return found.revision >= floor
    first = WatchResponse.FromString(found.responses[0]).changes[0]
    return (first.revision or first.put.mod_revision) > floor


def revision_logged_by(
    snapshot: ReadSnapshot, replica: Replica, table: TableState, time_ms: int
) -> int:
    """Return the last revision that the log shows to be written by a time; 0 for none."""
    for line in lines_of(snapshot, table):
        begin = known_effects_begin(snapshot, replica, line)
        if begin > line.applied_index:
            break
        low, high = revision_at_index(snapshot, replica, line, begin), newest_revision(line)
        found = 0
        while low <= high:
            middle = (low + high) // 2
            written_ms = last_write(snapshot, replica, line, middle).written_ms
            if written_ms > time_ms:
                high = middle - 1
            else:
                low, found = middle + 1, middle if written_ms else found
        if found:
            return found
    return 0
