from collections.abc import Iterable, Mapping
from typing import Self, final

from confluent_kafka import Message

def split_by_topic(
    messages: list[Message], topics: Iterable[str]
) -> tuple[dict[str, list[Message]], list[Message]]:
    """Return the records and end events of each of *topics*, and all other messages."""

@final
class Merge:
    """Merges the records of a topic's partitions by timestamp, keeping each partition's order.

    A record without a timestamp inherits the previous record's. If timestamps are equal, the lower
    partition comes first. A record dated later than the records after it is merged at their time,
    so that a wrong clock does not hold back its partition. To detect such records, the merge waits
    for a window of 128 records in each partition.
    """

    def __new__(
        cls,
        positions: Mapping[int, int],
        first_below: Mapping[int, int] | None = None,
        window_bytes: int = ...,
    ) -> Self:
        """Start at *positions*. Records below the offsets in *first_below* precede all others.

        A window is also complete when it has *window_bytes*.
        """
    @property
    def misplaced(self) -> tuple[int, int] | None:
        """The partition and offset of the first record that was taken more than a second late.

        It followed later records of both its own partition and another one.
        """
    @property
    def size(self) -> int:
        """The approximate memory for the queued records, in bytes."""
    def add(self, messages: list[Message]) -> list[Message]:
        """Queue records and return events. Ignore other partitions, and offsets received before."""
    def set_end(self, partition: int, end: int) -> None:
        """Wait only for records below *end* in a partition. By default the merge waits for all."""
    def take(self, count_max: int, size_max: int) -> list[Message]:
        """Return the records that are due, up to *size_max* bytes unless one record is larger."""
    def waits_for(self) -> list[int]:
        """Return the partitions whose next records are needed before any can be taken."""
    def next_of(self, partition: int) -> int:
        """Return the offset after the last record received from a partition."""
    def size_of(self, partition: int) -> int:
        """Return a partition's part of `size`."""

@final
class RecentKeys:
    """Remembers the last record in each partition of recently changed keys. The latest one wins.

    A merge alone misplaces records if timestamps decrease within a partition.
    """

    def __init__(self, size_max: int) -> None:
        """Use about *size_max* bytes for keys and a quarter more for values; forget the oldest."""
    def resolve(self, messages: list[Message]) -> set[tuple[int, int]]:
        """Return the partitions and offsets of the records that must not be applied.

        Their keys have a newer record in another partition, in this call or an earlier one. All
        other records of a key in *messages* belong to one partition.

        A record that replaces the winner of its key may lose to another partition's record that
        was read before. It is then replaced in *messages* by a copy with that value and timestamp.
        """
