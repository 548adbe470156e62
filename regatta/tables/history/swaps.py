"""Reads the records of the swaps that have changed only some keys of a table.

Such a swap ends the table's line of history like any other. But a reader of other keys can read
the old line to its end, and then continue at the beginning of the new one.
"""

import struct
from collections.abc import Iterator
from typing import NamedTuple

from regatta.base import limits
from regatta.pb.mvcc_pb2 import Command
from regatta.storage import ReadSnapshot, TableState
from regatta.storage.table_meta import Promotion, Upstream
from regatta.tables.history.key_ranges import ALL_KEYS, Span

LINK = struct.Struct("<5Q16s3Q")  # see ext/regatta/storage/_swaps.pyx


class Swap(NamedTuple):
    """The link between two lines of a table's history."""

    log_index: int
    revision: int  # with which the new line begins
    incarnation: bytes  # of the new line
    changed: list[Span]  # all other keys are the same in both tables
    begin: int  # the index at which the old line begins
    last_revision: int  # of the old line, like the remaining fields
    revision_offset: int
    upstream_checksum: int
    old_incarnation: bytes
    promotion: Promotion | None
    was_followed: bool
    is_one_write: bool  # false for a follower's copy that may have skipped other entries

    def changes(self, keys: Span) -> bool:
        """Return whether the swap may have changed any of *keys*."""
        return any(map(keys.overlaps, self.changed))

    def table_before(self, table: TableState) -> TableState:
        """Return *table* at the end of the old line, as far as readers of the log need it."""
        upstream = Upstream(b"", self.last_revision, self.upstream_checksum)
        meta = table.meta._replace(
            upstream=upstream if self.was_followed else None,
            promotion=self.promotion,
            revision_offset=self.revision_offset,
        )
        return table._replace(
            applied_index=self.log_index - 1, incarnation=self.old_incarnation, meta=meta
        )


def swaps_back(snapshot: ReadSnapshot, group: int, begin: int) -> Iterator[Swap]:
    """Yield the swap with which a line begins at the index *begin*, and those linked before it."""
    for _ in range(limits.crossed_swaps_max):
        if not (record := snapshot.swap(group, begin)):
            return
        swap = decoded(begin, record)
        yield swap
        begin = swap.begin


def decoded(index: int, record: bytes) -> Swap:
    """Return the swap that the record of an entry describes."""
    revision, begin, last, offset, checksum, old_incarnation, *promotion = LINK.unpack_from(record)
    finish = Command.FromString(record[LINK.size :])
    was_followed = finish.restore.purpose == Command.Restore.FOLLOWER_COPY
    if was_followed:
        changed = [
            Span.of(key_range.key, key_range.range_end) for key_range in finish.restore.changed
        ]
    else:
        changed = [Span.of(finish.kv.key, finish.range_end)]
    return Swap(
        *(index, revision, finish.restore.incarnation, changed or [Span.of(*ALL_KEYS)]),
        *(begin, last, offset, checksum, old_incarnation),
        Promotion(*promotion) if promotion[0] else None,
        was_followed,
        is_one_write=bool(finish.kv.key),
    )
