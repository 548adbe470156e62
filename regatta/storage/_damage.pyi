from typing import Self, final

SHARED_WORDS: int  # needed by share()

@final
class Damage:
    """Ranges of ids of tables that may have damaged pairs.

    Ranges are never removed, since a table that is emptied gets a new id. *memory* is filled by the
    share() of another process, and then only that process can add ranges.
    """

    def __new__(cls, memory: memoryview | None = None) -> Self: ...
    def add(self, first: int, last: int) -> None:
        """Add the ids from *first* to *last*. With too many ranges, the last one is extended."""
    def share(self, memory: memoryview) -> None:
        """Copy the ranges to *memory*, which is zeroed, now and after each change."""
    def covers(self, table: int) -> bool:
        """Return whether damage was found in the table of that id."""
    def __len__(self) -> int:
        """Return the number of ranges."""
