"""Reads the log entries of a table for a follower cluster."""

from typing import NamedTuple

from regatta.base import limits
from regatta.base.errors import OutOfRange
from regatta.cluster.replica.replica import Replica
from regatta.storage import ReadSnapshot, TableState
from regatta.tables.history._entry_batches import encode_batches
from regatta.tables.history.epochs import block_of
from regatta.tables.history.reading import check_known
from regatta.tables.history.revisions import (
    history_begin,
    index_of,
    next_batch,
    segment_after,
    segments,
)

ENDLESS = 1 << 63  # above all revisions and times


class PromotionGap(OutOfRange):
    """The reader has diverged: it has a revision that was lost in a promotion or a recovery."""


class EntryBatch(NamedTuple):
    """Log entries of a table with their outcomes."""

    entries: bytes  # an encoded Command with only `sequence` set
    previous: int  # the revision before the first entry
    revision: int  # revision of the last entry
    checksum: int  # checksum of the last entry


class BatchCursor:
    """A follower cluster's position in a table's log. Use it on the event loop's thread."""

    def __init__(
        self, snapshot: ReadSnapshot, replica: Replica, table: TableState, revision: int
    ) -> None:
        """Start after *revision*, which the table must have. Raises OutOfRange if it is too old."""
        self._replica, self.revision = replica, revision
        self.index = index_of(snapshot, replica, table, revision)
        self.withheld_ms = 0  # the time of the write before which the last `read` stopped, if any

    def read(
        self,
        snapshot: ReadSnapshot,
        table: TableState,
        last_index: int,
        last: int = ENDLESS,
        until_ms: int = ENDLESS,
    ) -> list[EntryBatch]:
        """Return the next batches, up to *last_index*, the revision *last* and the time *until_ms*.

        *table* is the table's state in *snapshot*. Raises OutOfRange if the entries are no longer
        known.
        """
        log = self._replica.log
        check_known(self.index, history_begin(snapshot, self._replica))
        segment = segment_after(snapshot, table, self.index)
        # An entry may be applied a moment before this thread knows that the log has it.
        end = min(last_index, segment.last_index, log.last_index()) + 1
        entries = log.entries(self.index + 1, end, limits.follower_batch_bytes)
        found, index, self.withheld_ms = encode_batches(
            *(snapshot, self._replica.id, entries, self.revision),
            is_followed=segment.is_followed,
            revision_offset=segment.offset,
            last=last,
            until_ms=until_ms,
        )
        batches = []
        for encoded, revision, checksum in found:
            batches.append(EntryBatch(encoded, self.revision, revision, checksum))
            self.revision = revision
        self.index = index or self.index
        return batches


def last_revision_up_to(
    snapshot: ReadSnapshot, replica: Replica, table: TableState, revision: int, *, is_exact: bool
) -> int:
    """Return *revision*, or the last one before it if a promotion or a recovery has skipped it.

    Unless *is_exact* is set, upstream batches are only searched for a jump to another block of
    revisions. Raises OutOfRange if the log no longer has the entries that are needed.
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
    if is_exact or block_of(revision) < block_of(segment.last_revision):
        index = index_of(snapshot, replica, table, revision)
        if found := next_batch(snapshot, replica, index, index + 1):
            cursor = BatchCursor(snapshot, replica, table, found[1])
            cursor.index = found[0] - 1
            cursor.read(snapshot, table, found[0], revision)
            return cursor.revision
    return revision


def check_no_promotion_gap(
    snapshot: ReadSnapshot, replica: Replica, table: TableState, revision: int
) -> None:
    """Raise PromotionGap if *revision* was skipped by a promotion or a recovery.

    Raises OutOfRange if the log no longer has the entries that are needed to check this.
    """
    shared = last_revision_up_to(snapshot, replica, table, revision, is_exact=False)
    if shared < revision:
        promotion = table.meta.promotion
        is_recovery = promotion is not None and promotion.is_recovery
        cause = "a node was recovered" if is_recovery else "a follower cluster was promoted"
        raise PromotionGap(
            f"{cause} at revision {shared}: the changes from there to revision {revision} are lost"
        )


def checksum_of(snapshot: ReadSnapshot, replica: Replica, table: TableState, revision: int) -> int:
    """Return the checksum of the entry for one of the table's revisions, or 0 if it is unknown."""
    upstream = table.meta.upstream
    if upstream is not None and upstream.revision == revision and not upstream.was_own:
        return upstream.checksum
    try:
        cursor = BatchCursor(snapshot, replica, table, revision - 1)
    except OutOfRange:
        return 0
    batches = cursor.read(snapshot, table, cursor.index + 1, revision)
    return batches[-1].checksum if batches and batches[-1].revision == revision else 0
