"""Finds the deletes that come after a record at which a topic is held.

If the table's quota has rejected the record, they may make room for it. Such a delete is applied
ahead of its turn, and the earlier records of its key are omitted. So each key still goes through
its states in order. In its turn, the delete is applied again.

If the record has a placeholder for a row that the table lacks, it does not matter if that row is
deleted later. That is the case when a connector repeats events after a crash.

Only the records of the nearest keys can be omitted, since memory is limited. A farther key may
reappear until its delete has its turn, or until the next look-ahead finds it.
"""

import threading
from collections.abc import Mapping
from typing import NamedTuple

from confluent_kafka import Message

from regatta.base import limits
from regatta.kafka.decoder import place_of
from regatta.kafka.decoding.protocol import TRUNCATE, merged_tables
from regatta.kafka.polling import poll_s, records_max
from regatta.kafka.scan import ClientProperties, TopicScan
from regatta.kafka.topic import Topic

found_bytes_max = 1024 * 1024  # of the deletes that are passed on together, as one topic batch
nearest_bytes_max = 16 * 1024 * 1024  # of the keys whose records can be omitted
entry_bytes = 100  # counted for each key in addition to its size
idle_s_max = 30.0  # a look-ahead outlasts its last use by this time


class LaterDeletes(NamedTuple):
    """The records ahead that free space."""

    deletes: dict[tuple[int, bytes], int]  # offsets, by partition and key
    truncate: Message | None = None  # comes before all *deletes*
    source_table: int = 0  # of the records up to the truncate


class NearestKeys:
    """The first keys that the records ahead put in one partition."""

    def __init__(self, size_max: int) -> None:
        self.keys: set[bytes] = set()
        self._half_size_max = size_max // 2
        self._size = self._count = 0  # of the present half
        self._ends: list[int] = []  # the offsets at which the halves were full

    def add(self, key: bytes, offset: int) -> None:
        """Add a key, unless both halves are full. Each has room for the keys of a whole batch."""
        if len(self._ends) == 2 or key in self.keys:
            return
        self.keys.add(key)
        self._size, self._count = self._size + entry_bytes + len(key), self._count + 1
        if self._size >= self._half_size_max and self._count >= records_max:
            self._size = self._count = 0
            self._ends.append(offset)

    def covers(self, position: int) -> bool:
        """Return whether it has the keys of a batch that starts at *position*."""
        return len(self._ends) < 2 or position <= self._ends[0]


class Lookahead(TopicScan):
    """Reads ahead of the consumer. Public methods other than inspect() are for its thread."""

    purpose = "read ahead for deletes"

    def __init__(self, access: ClientProperties, topic: Topic, *, frees_quota: bool) -> None:
        """Only if it *frees_quota*, the consumer applies the deletes ahead of their turn."""
        super().__init__(access, topic.settings, dict(topic.applied))
        self._topic_id, self.frees_quota = topic.id, frees_quota
        # Changed by the scan's thread.
        self._collected, self._collected_bytes, self._source_table = LaterDeletes({}), 0, 0
        self._behind = set(self.starts)  # the partitions that are not read to their ends
        share = nearest_bytes_max // len(self.starts)
        self._nearest = {partition: NearestKeys(share) for partition in self.starts}
        # Passed between the threads.
        self._found = LaterDeletes({})
        self._is_taken = threading.Event()
        self._is_taken.set()
        # Changed by the consumer's thread.
        self.needed_s = 0.0  # when the topic was last held at a record
        self._taken: dict[tuple[int, bytes], int] = {}  # the deletes of the nearest keys
        self._truncating = LaterDeletes({})  # offered until it is applied
        self._last_offsets: dict[int, int] = {}  # of those deletes, by partition

    @property
    def has_found(self) -> bool:
        """Whether take() has something to return."""
        return not self._is_taken.is_set()

    def take(self, positions: Mapping[int, int]) -> LaterDeletes:
        """Return what was found at or after the consumer's *positions*, which must apply it."""
        deletes: dict[tuple[int, bytes], int] = {}
        if self.has_found:
            deletes = self._found.deletes
            if self._found.truncate is not None:
                self._truncating = self._found._replace(deletes={})
            self._is_taken.set()
        deletes = {
            place: delete for place, delete in deletes.items() if delete >= positions[place[0]]
        }
        for (partition, key), offset in deletes.items():
            if key in self._nearest[partition].keys:
                self._taken[partition, key] = offset
                self._last_offsets[partition] = max(self._last_offsets.get(partition, 0), offset)
        if (truncate := self._truncating.truncate) is not None:
            partition, offset = place_of(truncate)
            if offset < positions[partition]:
                self._truncating = LaterDeletes({})
        return self._truncating._replace(deletes=deletes) if self.frees_quota else LaterDeletes({})

    def is_deleted_later(self, record: Message, key: bytes | None) -> bool:
        """Return whether a later delete of a record's *key* was taken."""
        partition, offset = place_of(record)
        return offset < self._taken.get((partition, key or b""), -1)

    def omitted(self, messages: list[Message]) -> set[tuple[int, int]]:
        """Return the partitions and offsets of the decoded records that must not be applied."""
        if not (self.frees_quota and self._taken):
            return set()
        records = [message for message in messages if message.error() is None]
        return {
            place_of(record) for record in records if self.is_deleted_later(record, record.key())
        }

    def serves(self, topic: Topic) -> bool:
        """Return whether the topic still has the partitions and offsets at which it began."""
        if topic.id != self._topic_id or topic.applied.keys() != self.starts.keys():
            return False
        return all(topic.applied[partition] >= start for partition, start in self.starts.items())

    def is_finished(self, topic: Topic, now_s: float) -> bool:
        """Return whether it is no longer needed, or a new one must take its place."""
        applied = topic.applied
        if topic.obstacle:
            is_covered = all(
                self._nearest[partition].covers(applied[partition]) for partition in applied
            )
            return self.is_over or not is_covered
        is_passed = all(
            applied[partition] > offset for partition, offset in self._last_offsets.items()
        )
        return is_passed and now_s >= self.needed_s + idle_s_max

    def inspect(self, messages: list[Message]) -> bool:
        """Collect the deletes of a poll, and pass them on when there are no more or enough."""
        for message in messages:
            if message.error() is None:
                self._behind.add(place_of(message)[0])
            else:
                self._behind.discard(place_of(message)[0])
        for part in self.parts([message for message in messages if message.error() is None]):
            self._source_table = merged_tables(self._source_table, part.source_table)
            for record in part.messages:
                self._collect(record)
            if part.cause == TRUNCATE:
                self._pass_on()  # in case the truncate cannot be applied
                self._collected = LaterDeletes({}, part.end, self._source_table)
        if not self._behind:
            self._pass_on()
        return False

    def _collect(self, record: Message) -> None:
        (partition, offset), key = place_of(record), record.key()
        if not key or len(key) > limits.key_bytes_max:
            return
        if record.value() is not None:
            self._nearest[partition].add(key, offset)
            return
        self._collected.deletes[partition, key] = offset
        self._collected_bytes += entry_bytes + len(key)
        if self._collected_bytes >= found_bytes_max:
            self._pass_on()

    def _pass_on(self) -> None:
        """Wait until the consumer has taken the previous findings, and offer the collected ones."""
        if self._collected.deletes or self._collected.truncate is not None:
            while not (self._is_taken.wait(poll_s) or self._stopping.is_set()):
                pass
            self._found = self._collected
            self._is_taken.clear()
        self._collected, self._collected_bytes = LaterDeletes({}), 0


class Lookaheads:
    """The look-aheads of a node, at most one per topic. Use it from the consumer's thread."""

    def __init__(self, access: ClientProperties) -> None:
        self._access = access
        self.running: dict[str, Lookahead] = {}  # by topic
        self._cancelled: list[Lookahead] = []

    def require(self, topic: Topic, now_s: float, *, frees_quota: bool) -> None:
        """Look ahead of the applied records of a topic, unless that is being done."""
        lookahead = self.running.get(topic.name)
        if lookahead is None or (frees_quota and not lookahead.frees_quota):
            self.cancel(topic.name)
            if not topic.cursors:
                return
            lookahead = Lookahead(self._access, topic, frees_quota=frees_quota)
            lookahead.start()
        self.running[topic.name], lookahead.needed_s = lookahead, now_s

    def has_found(self, topic: Topic) -> bool:
        """Return whether a topic at an obstacle should be retried, to take() what was found."""
        lookahead = self.running.get(topic.name)
        return topic.obstacle is not None and lookahead is not None and lookahead.has_found

    def take(self, topic: Topic) -> LaterDeletes:
        """Return what the topic's look-ahead has found, if it has one."""
        lookahead = self.running.get(topic.name)
        if lookahead is None or not lookahead.serves(topic):
            self.cancel(topic.name)
            return LaterDeletes({})
        return lookahead.take(topic.positions)

    def update(self, topic: Topic, now_s: float) -> None:
        """End the look-ahead of a topic if it has served its purpose."""
        lookahead = self.running.get(topic.name)
        if lookahead and (not lookahead.serves(topic) or lookahead.is_finished(topic, now_s)):
            self.cancel(topic.name)

    def cancel(self, name: str) -> None:
        """End the look-ahead of a topic, if it has one."""
        self._cancelled = [scan for scan in self._cancelled if not scan.is_over]
        if lookahead := self.running.pop(name, None):
            lookahead.cancel()
            self._cancelled.append(lookahead)

    def stop(self) -> None:
        """End all look-aheads, and wait for their threads."""
        for name in list(self.running):
            self.cancel(name)
        for lookahead in self._cancelled:
            lookahead.join()
