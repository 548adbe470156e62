from typing import final

from regatta.storage._read_snapshot import ReadSnapshot
from regatta.storage.eras import EndedEra, Era, HistoryUsage

reordered_ms_max: int  # by how much the time of a change may be raised to that of the previous one

def era_from(
    snapshot: ReadSnapshot, name: bytes, revision: int, *, or_detached: bool = False
) -> EndedEra | None:
    """Return the first ended era of a table name whose last revision is at least *revision*."""

def era_before(
    snapshot: ReadSnapshot,
    name: bytes,
    revision: int = ...,
    time_ms: int = ...,
    *,
    or_detached: bool = False,
) -> EndedEra | None:
    """Return the last era that ended before *revision*, and that began by *time_ms*."""

def names_with_ended_eras(snapshot: ReadSnapshot) -> list[bytes]:
    """Return the names of the tables, existing or deleted, that have ended eras."""

def history_usage(snapshot: ReadSnapshot, name: bytes, first: int = 0) -> HistoryUsage | None:
    """Return the disk space of a table name's history; None if it has nothing to trim.

    Eras that end before the revision *first* are left out.
    """

def restoring_groups(snapshot: ReadSnapshot) -> list[tuple[int, int]]:
    """Return the group and the slot of each staged table."""

def change_before(snapshot: ReadSnapshot, table_id: int, end: int) -> tuple[int, int]:
    """Return the revision and time of the last undo record before a revision, or zeroes."""

def revision_at(snapshot: ReadSnapshot, table_id: int, era: Era, time_ms: int) -> int:
    """Return the revision of an era's last change up to a time, or else the era's floor."""

def version_at(
    snapshot: ReadSnapshot, table_id: int, key: bytes, revision: int, keys_only: bool
) -> tuple[bytes | None, int]:
    """Return a key's encoded KeyValue as of a revision of its era, or None if it did not exist.

    Also returns the revision of the key's last change up to then, which may be below the era's
    floor. It reads one undo record for each later change of the key, without the GIL.
    """

def undo_record(
    snapshot: ReadSnapshot, table_id: int, revision: int, key: bytes, keys_only: bool
) -> tuple[int, bytes, bool, bytes | None]:
    """Return the time and author of a change, whether it was an expiry, and the old KeyValue."""

@final
class ChangedKeys:
    """Finds the changed keys of a range, newest revision first, and in key order within each."""

    def __new__(
        cls,
        snapshot: ReadSnapshot,
        table_id: int,
        key: bytes,
        range_end: bytes,
        after: int,
        revision: int,
        start: bytes,
    ) -> ChangedKeys:
        """Begin at the key *start* in *revision*, and end above the revision *after*."""

    @property
    def revision(self) -> int:
        """The revision of the key returned last, or where the search continues."""

    @property
    def start_key(self) -> bytes:
        """The key at which the search continues within that revision."""

    def next(self, visits: int) -> bytes | None:
        """Return the next key. Returns None at the end, or after skipping *visits* other keys."""
