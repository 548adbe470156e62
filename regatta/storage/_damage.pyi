from typing import Self, final

SHARED_WORDS: int  # size of the memory that share() needs

@final
class Damage:
    """Id ranges of the tables that may have damaged records.

    Ranges are never removed, since an emptied table gets a new id. If *memory* is given, another
    process fills it with share(), and only that process can add ranges.
    """

    def __new__(cls, memory: memoryview | None = None) -> Self: ...
    def add(self, first: int, last: int) -> None:
        """Add the ids from *first* to *last*. With too many ranges, the last one is extended."""
    def share(self, memory: memoryview) -> None:
        """Mirror the ranges to the zeroed *memory*, now and after each change."""
    def covers(self, table: int) -> bool:
        """Return whether damage was found in the table of that id."""
    def __len__(self) -> int:
        """Return the number of ranges."""
