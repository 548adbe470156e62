import os
from collections.abc import Iterable
from typing import NamedTuple, Self, final

from regatta.base.errors import StartError

faults_listed_max: int

class DamagedPage(NamedTuple):
    """A fault of a page, and the data that it affects."""

    page: int
    what: str  # the fault, as text that completes "page 17 ..."
    tree: str  # the page's tree: "roots", "records" (``meta``), "pairs", "free list" or "history"
    first: int  # id of the first table, or log group, that may have lost records
    last: int

    def affects(self, ids: Iterable[int]) -> bool:
        """Return whether the page may hold keys of one of the table ids."""

class StoredRange(NamedTuple):
    """The records of a table, or consecutive log entries of one term."""

    id: int  # table id, or group id in the log
    pair_count: int
    byte_count: int  # total size of keys and stored values
    first_index: int  # 0 for a table
    term: int
    logical_bytes: int = 0  # of a table
    plain_bytes: int = 0  # of a table: byte_count without compression

class FormerTable(NamedTuple):
    """The former contents of an emptied, replaced or deleted table, which are kept as history."""

    name: bytes
    table_id: int
    key_count: int
    byte_count: int
    history_bytes: int  # disk space of its undo records and tombstones

def former_table(key: bytes, record: bytes) -> FormerTable:
    """Parse the record of an ended era in ``meta``, whose checksum has been verified."""

def damage_error(directory: str | os.PathLike[str], fault: DamagedPage) -> StartError:
    """Return the error that names a bad page."""

@final
class PageCheck:
    """Checks all pages of an environment that no process has open.

    *meta* is the meta page of the state to check, by default the newest one in the file. With
    *with_values*, the checksums of all records are verified too, and `records` and `runs` are
    filled. Raises StartError if the file cannot be read.
    """

    def __new__(
        cls,
        directory: str | os.PathLike[str],
        meta: bytes | None = None,
        *,
        with_values: bool = False,
    ) -> Self: ...
    def run(self) -> None:
        """Check all pages, without the GIL."""
    @property
    def page_count(self) -> int:
        """The number of pages, once it is known. Thread-safe."""
    @property
    def seen_count(self) -> int:
        """The number of used or free pages found so far. Thread-safe."""
    @property
    def is_log(self) -> bool:
        """Whether this is a log environment rather than a data environment."""
    @property
    def faults(self) -> list[DamagedPage]:
        """The first `faults_listed_max` faults, in the order in which they were found."""
    @property
    def runs(self) -> list[StoredRange]:
        """The record ranges in ``data``, in key order."""
    @property
    def history_runs(self) -> list[StoredRange]:
        """The ranges in ``history``; a table id may have two. Their bytes are disk space."""
    @property
    def records(self) -> dict[bytes, bytes]:
        """The records in ``meta``, except outcomes, Kafka positions and the garbage list."""
