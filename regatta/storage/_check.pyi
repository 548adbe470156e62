import os
from typing import NamedTuple, Self, final

from regatta.base.errors import StartError

class FreeListDamage(StartError):
    """Only the list of free pages is damaged."""

class DamagedPage(NamedTuple):
    """A fault of a page, and the data that it affects."""

    page: int
    what: str  # words that follow on "page 17 "
    tree: str  # of the page: "roots", "records" (``meta``), "pairs" or "free list"
    first: int  # id of the first table, or group of the log, that may lack pairs
    last: int

class StoredRange(NamedTuple):
    """The pairs of a table, or consecutive log entries of one term."""

    id: int  # of the table, or of the log's group
    pair_count: int
    byte_count: int  # of keys and stored values
    first_index: int  # 0 for a table
    term: int

def check_pages(directory: str | os.PathLike[str]) -> int:
    """Check all trees and the free list of an environment that no process has open.

    Returns the number of pages that are in use or free. Raises StartError, which names the first
    bad page: FreeListDamage if only the list of free pages is damaged.
    """

@final
class PageCheck:
    """Checks all pages of an environment that no process has open.

    *meta* is the meta page of the state to check, by default the newest one in the file. With
    *with_values*, the checksums of all pairs are verified, too, and only then are there `records`
    and `runs`. Raises StartError if the file can't be read.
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
        """The number of pages, once it is known; for any thread."""
    @property
    def seen_count(self) -> int:
        """The number of pages found in use or free so far; for any thread."""
    @property
    def is_log(self) -> bool:
        """Whether it is the environment of a log, and not of data."""
    @property
    def faults(self) -> list[DamagedPage]:
        """The first 1,000 faults, in the order in which they were found."""
    @property
    def runs(self) -> list[StoredRange]:
        """The runs of pairs in ``data``, in key order."""
    @property
    def records(self) -> dict[bytes, bytes]:
        """The records in ``meta``, except outcomes, positions and the list of data to delete."""
