from collections.abc import Iterable, Mapping
from typing import final

from confluent_kafka import Message

@final
class Merge:
    """Merges the records of a topic's partitions by timestamp, keeping each partition's order.

    A record without a timestamp takes that of the record before it. If timestamps are equal, the
    lower partition comes first.
    """

    def __init__(
        self, positions: Mapping[int, int], first_below: Mapping[int, int] | None = None
    ) -> None:
        """Start at *positions*. Records below the offsets in *first_below* precede all others."""
    @property
    def size(self) -> int:
        """The approximate memory for the queued records, in bytes."""
    def add(self, messages: list[Message]) -> None:
        """Queue records. Ignore events, other partitions and offsets that were received before."""
    def set_end(self, partition: int, end: int) -> None:
        """Wait only for records below *end* in a partition. By default the merge waits for all."""
    def take(self, count_max: int, size_max: int) -> list[Message]:
        """Return the records whose turn has come. Only a single one may exceed *size_max*."""
    def waits_for(self) -> list[int]:
        """Return the partitions whose next record is needed before any other can be taken."""
    def next_of(self, partition: int) -> int:
        """Return the offset after the last record received from a partition."""
    def size_of(self, partition: int) -> int:
        """Return a partition's part of `size`."""

@final
class RecentKeys:
    """Remembers the partition and timestamp of the last record of recently changed keys.

    A merge alone misplaces records if timestamps decrease within a partition.
    """

    def __init__(self, size_max: int) -> None:
        """Use about *size_max* bytes; the keys that were seen least recently are forgotten."""
    def superseded(self, messages: Iterable[Message]) -> set[tuple[int, int]]:
        """Return the partitions and offsets of the records that must not be applied.

        Their keys have a newer record in another partition, in this call or an earlier one. All
        other records of a key in *messages* belong to one partition.
        """
