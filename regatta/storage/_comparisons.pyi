from typing import Self, final

from regatta.storage._env import Environment
from regatta.storage._read_snapshot import ReadSnapshot

@final
class Comparisons:
    """Applied entries that compare the replicas of a table."""

    def __new__(cls, environment: Environment) -> Self: ...
    def open(self, wake_descriptor: int) -> None:
        """Collect entries from now on; the eventfd *wake_descriptor* is written for each.

        Raises ResourceExhausted if no reader slot is free.
        """
    def close(self) -> None:
        """Stop collecting entries."""
    def take(self) -> list[tuple[int, int, bytes, ReadSnapshot | None]]:
        """Return (group, index, encoded Comparison, snapshot) per queued entry, oldest first.

        A request has a snapshot as of its entry, unless too many snapshots are waiting.
        """
