"""Measures the undo records that were written after undo points, and so cannot be trimmed.

An era only counts the total size of its records, which includes those before its first point.
"""

from collections.abc import Sequence
from contextlib import suppress

from regatta.base import limits
from regatta.base.errors import DataLoss
from regatta.storage import ReadSnapshot
from regatta.storage._history_reads import ChangedKeys, undo_record
from regatta.tables.history.protected_eras import ProtectedEra
from regatta.tables.history.write_search import Steps

record_overhead_bytes = 56
page_bytes = 4096  # a record of more than half a page takes whole pages


def pinned_sizes(
    snapshot: ReadSnapshot, eras: Sequence[ProtectedEra], spare_bytes: int
) -> Steps[dict[int, int]]:
    """Return the size of each era's undo records after its first point, by table id.

    If the eras fit into *spare_bytes* with all their records, nothing is read.
    """
    sizes = {era.table_id: era.undo_bytes for era in eras}
    if sum(era.needed_bytes(era.undo_bytes) for era in eras) <= spare_bytes:
        return sizes
    partly_pinned = [era for era in eras if era.era.floor < era.revision]
    for era in partly_pinned:
        count_max = limits.undo_measured_max // len(partly_pinned)
        with suppress(DataLoss):  # a damaged table must not affect the others
            sizes[era.table_id] = yield from pinned_size(snapshot, era, count_max)
    return sizes


def pinned_size(snapshot: ReadSnapshot, protected: ProtectedEra, count_max: int) -> Steps[int]:
    """Measure up to *count_max* records of one era, and estimate the rest."""
    table_id, era = protected.table_id, protected.era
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
    return min(total, era.byte_count)
