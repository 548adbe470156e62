from typing import final

from typing_extensions import Buffer

@final
class Histogram:
    """A histogram of durations; *bounds_s* are the upper bounds of its buckets, in rising order."""

    bounds_s: tuple[float, ...]

    def __init__(self, bounds_s: tuple[float, ...], memory: Buffer | None = None) -> None:
        """Keep the counts in *memory*, if given: unsigned 64-bit numbers, for other processes."""
    def add(self, duration_s: float) -> None:
        """Count one event that took *duration_s*."""
    def cumulated(self) -> list[int]:
        """Return for each bound how many events took at most that long, then the number of all."""
    @property
    def total_s(self) -> float:
        """The sum of all durations."""
