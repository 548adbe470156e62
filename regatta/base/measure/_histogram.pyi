from typing import final

from typing_extensions import Buffer

@final
class Histogram:
    """A histogram of durations; *bounds_s* are its buckets' upper bounds, in ascending order."""

    bounds_s: tuple[float, ...]

    def __init__(self, bounds_s: tuple[float, ...], memory: Buffer | None = None) -> None:
        """Keep the counts in shared *memory*, if given, as unsigned 64-bit integers."""
    def add(self, duration_s: float) -> None:
        """Count one event that took *duration_s*."""
    def cumulated(self) -> list[int]:
        """Return the cumulative count of events for each bound, followed by the total count."""
    @property
    def total_s(self) -> float:
        """The sum of all durations."""
