from typing import Self, final

from typing_extensions import Buffer

from regatta.base.measure._histogram import Histogram

@final
class NativeCalls:
    """Counts of the calls of one method that a native handler has answered."""

    def __new__(cls, memory: Buffer | None = None) -> Self:
        """Keep the counts in *memory*, if given: unsigned 64-bit numbers, for other processes."""
    @property
    def handled(self) -> list[int]:
        """The number of finished calls, by gRPC code."""
    @property
    def kept_count(self) -> int:
        """The number of calls that have begun and are not finished."""
    @property
    def time(self) -> Histogram:
        """The durations of calls. Each call counts with the duration of its whole batch.

        Only some batches are timed. Calls of the others count with the duration of the next timed
        one.
        """
