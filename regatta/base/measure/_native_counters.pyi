from typing import Self, final

from typing_extensions import Buffer

from regatta.base.measure._histogram import Histogram

@final
class NativeCalls:
    """Counts of the calls of one method that a native handler has served."""

    def __new__(cls, memory: Buffer | None = None) -> Self:
        """Keep the counts in shared *memory*, if given, as unsigned 64-bit integers."""
    @property
    def handled(self) -> list[int]:
        """The number of finished calls, by gRPC code."""
    @property
    def kept_count(self) -> int:
        """The number of calls that have begun and are not finished."""
    @property
    def time(self) -> Histogram:
        """The durations of calls. Each call counts with the duration of its whole batch.

        Only some batches are timed. Calls in the other batches count with the duration of the next
        timed batch.
        """
