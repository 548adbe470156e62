"""Maps the revisions of a table to the indexes of its log.

The revision of a local write is its log index plus the table's revision offset. A followed table
has the revisions of its upstream cluster instead: each entry of its log applies a batch of that
cluster's entries. Promotions and switchovers divide a log into segments of the two kinds. The
table's metadata has the last boundary, and the outcome of the entry after a boundary has the one
before it.
"""

import struct
from collections.abc import Iterator
from typing import NamedTuple

from regatta.base import limits
from regatta.base.errors import Reason, Unavailable, table_not_found
from regatta.cluster.replica.replica import Replica
from regatta.raft import Core, StableLog
from regatta.storage import ReadSnapshot, TableState
from regatta.storage._env import Environment
from regatta.storage.table_meta import Promotion
from regatta.tables.history._entry_batches import first_batch
from regatta.tables.history.reading import check_known
from regatta.tables.history.swaps import Swap, swaps_back
from regatta.tables.history.waiting import wait_for_revision

probed_entries = 16  # entries read at once when searching for a revision
LINK = struct.Struct("<3x3Q")  # a mark and its size, then the previous boundary
LOG_START = Promotion(0, 0)


class Segment(NamedTuple):
    """A part of a table's log whose entries are all local writes, or all upstream batches."""

    is_followed: bool
    start: Promotion  # the boundary before it; zeroes if no earlier segment is known
    last_index: int
    last_revision: int

    @property
    def floor(self) -> int:
        """The revision above which its revisions begin."""
        return self.start.floor or self.start.last_index

    @property
    def offset(self) -> int:
        """The difference between the revision and the index of its local writes."""
        return 0 if self.is_followed else self.last_revision - self.last_index

    def limit(self, table: TableState) -> TableState:
        """Return *table* as readers of this segment's entries need it."""
        if self.last_index == table.applied_index and self.offset == table.meta.revision_offset:
            return table
        meta = table.meta._replace(revision_offset=self.offset)
        return table._replace(applied_index=self.last_index, meta=meta)


def has_upstream_revisions(table: TableState) -> bool:
    """Return whether a table's newest revisions are those of another cluster."""
    return table.meta.upstream is not None and not table.meta.upstream.was_own


def newest_revision(table: TableState) -> int:
    """Return a table's revision."""
    upstream = table.meta.upstream
    return table.local_revision if upstream is None or upstream.was_own else upstream.revision


def readable_revision(table: TableState) -> int:
    """Return the revision that reads report: that before the deletion, once it has begun.

    Rejected writes still add entries then, whose revisions the next table of this name uses again.
    """
    if table.closed_index and not has_upstream_revisions(table):
        return table.closed_index - 1 + table.meta.revision_offset
    return newest_revision(table)


def segments(snapshot: ReadSnapshot, table: TableState) -> Iterator[Segment]:
    """Yield the segments of a table's log, newest first. The last one reaches back to its start."""
    is_followed, start = has_upstream_revisions(table), table.meta.promotion or LOG_START
    if is_followed and not start.floor:
        start = LOG_START  # a promotion in format 6 was interrupted
    segment = Segment(is_followed, start, table.applied_index, newest_revision(table))
    yield segment
    while (end := segment.start).last_index:
        marks = snapshot.marks(table.group, end.last_index + 1)
        start = Promotion(*LINK.unpack(marks)) if len(marks) == LINK.size else LOG_START
        segment = Segment(not segment.is_followed, start, end.last_index, end.revision)
        yield segment


def segment_after(snapshot: ReadSnapshot, table: TableState, index: int) -> Segment:
    """Return the segment with the entry after *index*, which the log must still have."""
    return next(
        segment for segment in segments(snapshot, table) if segment.start.last_index <= index
    )


def index_of(snapshot: ReadSnapshot, replica: Replica, table: TableState, revision: int) -> int:
    """Return the log index after which the changes since *revision* begin.

    Raises OutOfRange if they are no longer known.
    """
    low = known_effects_begin(snapshot, replica, table)
    segment = next(
        segment
        for segment in segments(snapshot, table)
        if revision >= segment.floor
        or segment.start.last_index < low
        or not segment.start.last_index
    )
    low = max(low, segment.start.last_index)
    if not segment.is_followed:
        check_known(revision, low + segment.offset)
        return revision - segment.offset
    if revision >= segment.last_revision:
        return segment.last_index
    high = segment.last_index
    found = next_batch(snapshot, replica, low, high)
    check_known(revision, found[1] if found else segment.last_revision)
    assert found is not None
    low = found[0]  # index of the last batch found that begins at or before the revision
    while low < high:
        middle = (low + high) // 2
        found = next_batch(snapshot, replica, middle, high)
        low, high = (found[0], high) if found and found[1] <= revision else (low, middle)
    return low - 1


def revision_at_index(
    snapshot: ReadSnapshot, replica: Replica, table: TableState, index: int
) -> int:
    """Return the revision that a table had at an index, after which the changes must be known."""
    segment = segment_after(snapshot, table, index)
    if index == segment.start.last_index:
        return segment.start.revision
    if not segment.is_followed:
        return index + segment.offset
    found = next_batch(snapshot, replica, index, segment.last_index)
    return found[1] if found else segment.last_revision


def copied_revision(snapshot: ReadSnapshot, name: bytes) -> int:
    """Return the upstream revision of a followed table, 0 without a complete copy."""
    table = snapshot.find(name)
    return table.meta.upstream.revision if table and table.meta.upstream else 0


def readable(table: TableState | None) -> TableState:
    """Return *table* if it is readable. Raises NotFound, or Unavailable during its initial copy."""
    if table is None:
        raise table_not_found()
    if table.meta.is_awaited:
        raise Unavailable(
            "the table is being copied from the leader cluster", reason=Reason.TABLE_NOT_READY
        )
    return table


async def wait_for_origin(data: Environment, replica: Replica, name: bytes, revision: int) -> int:
    """Return a table's revision once it is at least *revision*, or the replica has stopped."""
    while True:
        with ReadSnapshot(data) as snapshot:
            table = snapshot.find(name)
            found = newest_revision(table) if table and table.group == replica.id else 0
        if found >= revision or replica.failure:
            return found
        await wait_for_revision(replica, replica.done + 1)


def line_of(snapshot: ReadSnapshot, table: TableState) -> int:
    """Return the index at which a line of history begins on this node; see also `lines_of`."""
    begin = snapshot.history(table.group).changes_after
    if begin <= table.applied_index:
        return begin
    earlier = (swap.begin for swap in swaps_back(snapshot, table.group, begin))
    return next((index for index in earlier if index <= table.applied_index), begin)


def swaps_of(snapshot: ReadSnapshot, table: TableState) -> Iterator[Swap]:
    """Yield the swaps that link a table's line to earlier ones, newest first."""
    incarnation = table.incarnation
    for swap in swaps_back(snapshot, table.group, line_of(snapshot, table)):
        if swap.incarnation != incarnation:  # the table was reset after it
            return
        yield swap
        incarnation = swap.old_incarnation


def lines_of(snapshot: ReadSnapshot, table: TableState) -> Iterator[TableState]:
    """Yield *table*, and then its state at the end of each earlier line that is linked to it."""
    yield table
    for swap in swaps_of(snapshot, table):
        yield swap.table_before(table)


def last_promotion(snapshot: ReadSnapshot, table: TableState) -> Promotion | None:
    """Return the last boundary between segments, also if it precedes a linked swap."""
    return next(filter(None, (line.meta.promotion for line in lines_of(snapshot, table))), None)


def known_effects_begin(snapshot: ReadSnapshot, replica: Replica, table: TableState) -> int:
    """Return the log index after which the changes made by entries are still known."""
    # The log is compacted before the outcomes, so the snapshot has the outcome of every entry.
    return max(replica.log.compacted_index, line_of(snapshot, table))


def log_after(replica: Replica, index: int) -> tuple[Core | StableLog, int]:
    """Return the log from which to read the applied entries after *index*, and its last index.

    An entry may be applied a moment before the event loop knows that it is stable. The core has
    such entries, unless it is about to install a snapshot.
    """
    core = replica.core
    if core.first_index <= index + 1:
        return core, core.last_index
    return replica.log, replica.log.last_index()


def is_logged(replica: Replica, index: int) -> bool:
    """Return whether `log_after` reaches an applied index, wherever a reader begins."""
    return index <= log_after(replica, replica.log.compacted_index)[1]


def next_batch(
    snapshot: ReadSnapshot, replica: Replica, after: int, last: int
) -> tuple[int, int] | None:
    """Return the index of the first batch between two indexes, and the revision before it."""
    log, last_index = log_after(replica, after)
    last = min(last, last_index)
    while after < last:
        end = min(after + probed_entries, last) + 1
        entries = log.entries(after + 1, end, limits.slice_bytes_max)
        if found := first_batch(snapshot, replica.id, entries):
            return found
        after = entries[-1].index
    return None
