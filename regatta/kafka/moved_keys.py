"""Finds the records of a refill that must not take columns from their key's previous record.

After partitions were added, a key keeps its last record in its old partition, while compaction or
retention removes its later ones from the new partition.
"""

from collections.abc import Iterator

from confluent_kafka import Message

from regatta.kafka.decoder import place_of

keys_max = 400_000  # about 30 MB
UNKNOWN = -1  # in place of a partition


class MovedKeys:
    """The partitions of the first keys of a topic. Beyond those, any key may have moved."""

    def __init__(self) -> None:
        self.places: set[tuple[int, int]] = set()  # of such records among the last messages
        self._partitions: dict[int, int] = {}  # by the hash of the key
        self._expected: dict[int, int] = {}  # the next offsets, by partition
        self._with_gaps: set[int] = set()
        self._has_moved = False  # a remembered key has, so the others may have too

    def parts(self, messages: list[Message]) -> Iterator[list[Message]]:
        """Split undecoded *messages*, so that no part has such a record and the previous one."""
        self.places, start = set(), 0
        recent: dict[int, int] = {}
        for index, message in enumerate(messages):
            if message.error() is not None:
                continue
            (partition, offset), key = place_of(message), hash(message.key())
            if offset > self._expected.get(partition, 0):
                self._with_gaps.add(partition)
            self._expected[partition] = offset + 1
            previous = recent[key] if key in recent else self._previous(key, partition)
            self._has_moved |= previous != partition
            if previous != partition and partition in self._with_gaps:
                if key in recent:
                    yield messages[start:index]
                    start, recent = index, {}
                self.places.add((partition, offset))
            recent[key] = partition
            if len(self._partitions) < keys_max or key in self._partitions:
                self._partitions[key] = partition
        yield messages[start:]

    def _previous(self, key: int, partition: int) -> int:
        is_unknown = self._has_moved and len(self._partitions) >= keys_max
        return self._partitions.get(key, UNKNOWN if is_unknown else partition)
