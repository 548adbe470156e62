"""Measures the undo records that were written after undo points, and so cannot be trimmed.

An era only counts the total size of its records, which includes those before its first point.
"""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from itertools import islice

from regatta.base import limits
from regatta.base.errors import DataLoss
from regatta.storage import ReadSnapshot
from regatta.storage._history_reads import ChangedKeys, undo_record
from regatta.tables.history.protected_eras import ProtectedEra

slice_records = 100
record_overhead_bytes = 56
page_bytes = 4096  # a record of more than half a page takes whole pages


class PinnedScan:
    """A long read that finds the size of each era's undo records after its first point."""

    def __init__(
        self, snapshot: ReadSnapshot, eras: Sequence[ProtectedEra], room_bytes: int
    ) -> None:
        """If the eras fit into *room_bytes* with all their records, nothing is read."""
        self._snapshot = snapshot
        self.by_table_id = {one.table_id: one.undo_bytes for one in eras}
        all_fit = sum(one.needed_bytes(one.undo_bytes) for one in eras) <= room_bytes
        self._steps = self._measure_all([] if all_fit else eras)

    def work(self, slice_ns: int) -> bool:
        """Read some records, and return whether the sizes are complete."""
        return len(list(islice(self._steps, slice_records))) < slice_records

    def _measure_all(self, eras: Sequence[ProtectedEra]) -> Iterator[None]:
        partly_pinned = [one for one in eras if one.era.floor < one.revision]
        for one in partly_pinned:
            with suppress(DataLoss):  # a damaged table must not affect the others
                yield from self._measure(one, limits.undo_measured_max // len(partly_pinned))

    def _measure(self, protected: ProtectedEra, count_max: int) -> Iterator[None]:
        snapshot, table_id, era = self._snapshot, protected.table_id, protected.era
        changes = ChangedKeys(snapshot, table_id, b"", b"\0", protected.revision, era.changed, b"")
        total = 0
        for _ in range(count_max):
            if (key := changes.next(0)) is None:
                break
            _, author, _, old = undo_record(snapshot, table_id, changes.revision, key, False)
            size = record_overhead_bytes + len(author) + len(old or key)
            total += size + (-size % page_bytes if size > page_bytes // 2 else 0)
            yield
        else:  # assume that the remaining revisions are of equal size
            share = (changes.revision - protected.revision) / (changes.revision - era.floor)
            total += int(share * (era.byte_count - total))
        self.by_table_id[table_id] = min(total, era.byte_count)
