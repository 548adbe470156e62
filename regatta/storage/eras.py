"""The eras of a table's history. A new era begins whenever the table is emptied or replaced."""

from typing import NamedTuple

from regatta.storage.table_meta import TableOptions

HISTORY_OFF = 2**64 - 1  # as a table's history_retention_ms


class Era(NamedTuple):
    """The history of one table id."""

    floor: int = 0  # the oldest revision that can be read
    floor_ms: int = 0  # the oldest time that can be read
    changed: int = 0  # the revision of the last change; at least `floor`
    changed_ms: int = 0  # the time of that change; 0 if unknown
    byte_count: int = 0  # disk space of the undo records and tombstones

    @property
    def revision(self) -> int:
        """The oldest revision that a request can name; 0 would stand for the newest."""
        return max(self.floor, 1)


class EndedEra(NamedTuple):
    """The former contents of a table, with their history."""

    table_id: int
    era: Era
    key_count: int
    last: int  # the last revision that can be read
    end: int  # the revision that ended the era; above last + 1 if revisions are unknown
    end_ms: int
    cause: int  # a regatta.v1.HistoryChange.Kind
    author: bytes
    options: TableOptions  # at that time; without quotas if it ended before format 16
    byte_count: int  # what its keys and undo records count against the budget
    # Later history was trimmed first. Its states can be read, but not all changes since are known.
    is_detached: bool
    # The table's revision before the end, if it had jumped since the last change; otherwise 0.
    jumped_to: int


class HistoryUsage(NamedTuple):
    """The disk space that the history of a table name takes."""

    byte_count: int
    # The time of the oldest change that can be trimmed, and the revision that it makes unreadable.
    # Both are 0 if records that can no longer be read are left.
    oldest_ms: int
    oldest_revision: int
    # Trimming this many bytes drops a large former table, which frees much more.
    step_bytes: int
