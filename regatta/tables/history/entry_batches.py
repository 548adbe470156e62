"""Reads the log entries of a table for a follower cluster."""

from typing import NamedTuple

from regatta.base import limits
from regatta.base.errors import OutOfRange
from regatta.cluster.replica.replica import Replica
from regatta.storage import ReadSnapshot, TableState
from regatta.tables.history._entry_batches import encode_batches
from regatta.tables.history.epochs import block_of
from regatta.tables.history.reading import check_known
from regatta.tables.history.revisions import RevisionMap, history_begin, next_batch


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
        self._replica, self._table, self.revision = replica, table, revision
        self.index = RevisionMap(table).index_of(snapshot, replica, revision)
        self._is_foreign = True  # until the next entries are known to be local writes

    def read(self, snapshot: ReadSnapshot, last_index: int, last: int = 2**63) -> list[EntryBatch]:
        """Return the next batches, up to *last_index* in *snapshot* and the revision *last*.

        Raises OutOfRange if the entries are no longer known.
        """
        log = self._replica.log
        check_known(self.index, history_begin(snapshot, self._replica))
        revisions = RevisionMap(self._table._replace(meta=snapshot.table_meta(self._replica.id)))
        if self._is_foreign:
            foreign = revisions.upstream_until(self.index)
            self._is_foreign, last_index = foreign > 0, min(last_index, foreign or last_index)
        # An entry may be applied a moment before this thread knows that the log has it.
        end = min(last_index, log.last_index()) + 1
        entries = log.entries(self.index + 1, end, limits.follower_batch_bytes)
        batches = []
        for encoded, revision, checksum in encode_batches(
            *(snapshot, self._replica.id, entries, self.revision),
            is_followed=self._is_foreign,
            revision_offset=revisions.offset,
            last=last,
        ):
            batches.append(EntryBatch(encoded, self.revision, revision, checksum))
            self.revision = revision
        self.index = entries[-1].index if entries else self.index
        return batches


def check_no_promotion_gap(
    snapshot: ReadSnapshot, replica: Replica, table: TableState, revision: int
) -> None:
    """Raise PromotionGap if *revision* was skipped by a promotion or a recovery.

    Raises OutOfRange if the log no longer has the entries that are needed to check this.
    """
    revisions = RevisionMap(table)
    if revision >= revisions.floor:
        return
    shared = min(revision, revisions.upstream_revision)  # the last revision that both sides have
    if block_of(revision) < block_of(revisions.upstream_revision):  # upstream was promoted, too
        index = revisions.index_of(snapshot, replica, revision)
        if found := next_batch(snapshot, replica, index, index + 1):
            cursor = BatchCursor(snapshot, replica, table, found[1])
            cursor.read(snapshot, found[0], revision)
            shared = cursor.revision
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
    if upstream is not None and upstream.revision == revision:
        return upstream.checksum
    try:
        cursor = BatchCursor(snapshot, replica, table, revision - 1)
    except OutOfRange:
        return 0
    batches = cursor.read(snapshot, cursor.index + 1, revision)
    return batches[-1].checksum if batches else 0
