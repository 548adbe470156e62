"""Maps the revisions of a table to the indexes of its log.

The revision of a local write is its log index plus the table's revision offset. A followed table
has the revisions of its upstream cluster instead: each entry of its log applies a batch of that
cluster's entries. The log of a promoted table has upstream entries first, and then local ones.
"""

from regatta.base import limits
from regatta.base.errors import TABLE_NOT_FOUND, NotFound, Unavailable
from regatta.cluster.replica.replica import Replica
from regatta.storage import ReadSnapshot, TableState
from regatta.storage._env import Environment
from regatta.tables.history._entry_batches import first_batch
from regatta.tables.history.reading import check_known
from regatta.tables.history.waiting import wait_for_revision

ENDLESS = 1 << 63  # above all indexes and revisions
probed_entries = 16  # entries read at once when searching for a revision


class RevisionMap:
    """The relation between the revisions and the log indexes of a table, as of one snapshot."""

    __slots__ = ("_applied_index", "floor", "newest", "offset", "upstream_end", "upstream_revision")

    def __init__(self, table: TableState) -> None:
        upstream, promotion = table.meta.upstream, table.meta.promotion
        self._applied_index = table.applied_index
        self.offset = table.meta.revision_offset
        self.newest = table.local_revision  # the table's revision
        # The last upstream revision, the last index of upstream entries, and the revision above
        # which local ones begin. All are 0 for a table that has never followed.
        self.upstream_revision = self.upstream_end = self.floor = 0
        if upstream is not None and not upstream.was_own:
            self.newest = self.upstream_revision = upstream.revision
            self.upstream_end = self.floor = ENDLESS
        elif promotion is not None:
            self.upstream_revision, self.upstream_end = promotion.revision, promotion.last_index
            self.floor = promotion.floor or promotion.last_index

    def upstream_until(self, index: int) -> int:
        """Return the last index of the upstream entries after *index*, or 0 if there are none."""
        return self.upstream_end if index < self.upstream_end else 0

    def index_of(self, snapshot: ReadSnapshot, replica: Replica, revision: int) -> int:
        """Return the log index after which the changes since *revision* begin.

        Raises OutOfRange if they are no longer known.
        """
        low = history_begin(snapshot, replica)
        if revision >= self.floor or self.upstream_end < low:
            check_known(revision, low + self.offset)
            return revision - self.offset
        high = min(self._applied_index, self.upstream_end)
        if revision >= self.upstream_revision:
            return high
        high = min(high, replica.log.last_index())
        found = next_batch(snapshot, replica, low, high)
        check_known(revision, found[1] if found else self.upstream_revision)
        assert found is not None
        low = found[0]  # index of the last batch found that begins at or before the revision
        while low < high:
            middle = (low + high) // 2
            found = next_batch(snapshot, replica, middle, high)
            low, high = (found[0], high) if found and found[1] <= revision else (low, middle)
        return low - 1


def copied_revision(snapshot: ReadSnapshot, name: bytes) -> int:
    """Return the upstream revision of a followed table, 0 without a complete copy."""
    table = snapshot.find(name)
    return table.meta.upstream.revision if table and table.meta.upstream else 0


def readable(table: TableState | None) -> TableState:
    """Return *table* if it is readable. Raises NotFound, or Unavailable during its initial copy."""
    if table is None:
        raise NotFound(TABLE_NOT_FOUND)
    if table.meta.is_awaited:
        raise Unavailable("the table is being copied from the leader cluster")
    return table


async def wait_for_origin(data: Environment, replica: Replica, name: bytes, revision: int) -> int:
    """Return a table's revision once it is at least *revision*, or the replica has stopped."""
    while True:
        with ReadSnapshot(data) as snapshot:
            table = snapshot.find(name)
            found = RevisionMap(table).newest if table and table.group == replica.id else 0
        if found >= revision or replica.failure:
            return found
        await wait_for_revision(replica, replica.done + 1)


def history_begin(snapshot: ReadSnapshot, replica: Replica) -> int:
    """Return the log index after which the changes made by entries are still known."""
    # The log is compacted before the outcomes, so the snapshot has the outcome of every entry.
    return max(replica.log.compacted_index, snapshot.history(replica.id).changes_after)


def next_batch(
    snapshot: ReadSnapshot, replica: Replica, after: int, last: int
) -> tuple[int, int] | None:
    """Return the index of the first batch between two indexes, and the revision before it."""
    while after < last:
        end = min(after + probed_entries, last) + 1
        entries = replica.log.entries(after + 1, end, limits.slice_bytes_max)
        if found := first_batch(snapshot, replica.id, entries):
            return found
        after = entries[-1].index
    return None
