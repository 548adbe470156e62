from typing import Self, final

from regatta.cli.formats._puts import Puts

@final
class SeenKeys:
    """Finds duplicates among the first *count_max* distinct keys, by their 64-bit hashes."""

    def __new__(cls, count_max: int) -> Self: ...
    def add(self, puts: Puts) -> tuple[int, int]:
        """Return how many of the keys were seen before, and the index of the first such key."""

    @property
    def may_miss(self) -> bool:
        """Whether there were too many keys to check, and they were not in ascending order."""
