"""Reads the backlog of several partitions in the order of the records' timestamps.

After partitions were added to a topic, a key has old records in one partition and new ones in
another. Brokers deliver partitions in any order, so the old value could be applied last.
"""

import math
from collections.abc import Iterator, Mapping

from confluent_kafka import Consumer as Client, KafkaError, Message, TopicPartition

from regatta.kafka._order import Merge

queued_bytes_max = 64 * 1024 * 1024  # for records that wait for other partitions
keys_bytes_max = 32 * 1024 * 1024  # for RecentKeys
chunk_records_max = 1_000
chunk_bytes_max = 2 * 1024 * 1024  # a chunk must fit into one topic batch, to be applied at once
growth_records_min = 100  # a partition with more unread records extends the backlog
poll_gap_s_max = 1.0  # a longer gap between polls does not count against a partition


class Ordering:
    """The merge of one topic's partitions. It pauses those that are too far ahead."""

    def __init__(
        self,
        client: Client,
        topic: str,
        positions: Mapping[int, int],
        size_max: int = queued_bytes_max,
        first_below: Mapping[int, int] | None = None,
    ) -> None:
        """Order the records that *client* fetches from *positions*. For *first_below* see Merge."""
        self._client, self._size_max = client, size_max
        self._share = size_max / len(positions)
        # Resume a partition before its window runs short; otherwise the merge would stall.
        self._merge = Merge(positions, first_below, int(self._share / 4))
        self._topic = topic
        self._places = {partition: TopicPartition(topic, partition) for partition in positions}
        # By partition, an offset after which no record is expected. The client's cached end offset
        # is ignored until one arrives: it may be outdated, or include an open transaction.
        self._idle_at = dict(positions)
        self._has_end: set[int] = set()
        self._end_events: dict[int, Message] = {}
        self._paused: set[int] = set()
        self._blocked_s = 0.0  # for how long no queued record could be taken
        self._checked_s = math.inf

    @property
    def is_over(self) -> bool:
        """Whether the whole backlog has been taken."""
        return not (self._merge.size or self._end_events or self._merge.waits_for())

    @property
    def disorder_warning(self) -> str:
        """The log message if records could not be taken in the order of their timestamps, or ""."""
        if self._merge.misplaced is None:
            return ""
        partition, offset = self._merge.misplaced
        return (
            f"topic {self._topic}: timestamps are out of order, first in partition {partition} at "
            f"offset {offset}: check the clocks of the producers. A key with records in several "
            "partitions may get an older value, especially if reading is interrupted before the "
            "table has caught up"
        )

    def add(self, messages: list[Message]) -> None:
        """Queue the records of a poll, and its events for the ends of partitions."""
        for message in self._merge.add(messages):
            partition, offset = message.partition(), message.offset()
            if offset is not None:
                assert partition is not None
                self._end_events[partition] = message
                if offset >= self._merge.next_of(partition):
                    self.stop_waiting(partition)
        if messages:
            self._update_ends()
            self._pause_full()

    def stop_waiting(self, partition: int) -> None:
        """Continue without a partition, until it delivers another record."""
        self._idle_at[partition] = self._merge.next_of(partition)
        self._has_end.add(partition)
        self._merge.set_end(partition, 0)

    def _update_ends(self) -> None:
        for partition, place in self._places.items():
            received = self._merge.next_of(partition)
            if received == self._idle_at[partition]:
                continue
            end = self._client.get_watermark_offsets(place, cached=True)[1]
            if partition not in self._has_end or end - received > growth_records_min:
                self._has_end.add(partition)
                self._merge.set_end(partition, max(end, received))

    def chunks(self) -> Iterator[list[Message]]:
        """Yield the records that are due, then the end events of drained partitions."""
        while chunk := self._merge.take(chunk_records_max, chunk_bytes_max):
            self._blocked_s = 0.0
            self._resume_drained()
            yield chunk
        if drained := [event for event in self._end_events if not self._merge.size_of(event)]:
            yield [self._end_events.pop(partition) for partition in drained]

    def _resume_drained(self) -> None:
        if drained := {
            partition
            for partition in self._paused
            if self._merge.size_of(partition) <= self._share / 4
        }:
            self._client.resume([self._places[partition] for partition in drained])
            self._paused -= drained

    def _pause_full(self) -> None:
        # Pausing discards what the client has prefetched, so it is the last resort.
        if self._merge.size > self._size_max:
            flowing = self._places.keys() - self._paused
            if full := {
                partition
                for partition in flowing
                if self._merge.size_of(partition) > self._share / 2
            }:
                self._client.pause([self._places[partition] for partition in full])
                self._paused |= full

    def overdue(self, now_s: float, wait_s_max: float) -> list[int]:
        """Return the partitions that have held up the records of others for *wait_s_max*."""
        passed_s, self._checked_s = min(max(now_s - self._checked_s, 0.0), poll_gap_s_max), now_s
        self._blocked_s = self._blocked_s + passed_s if self._merge.size else 0.0
        return self._merge.waits_for() if self._blocked_s >= wait_s_max else []


def is_failure(message: Message) -> bool:
    """Return whether a message is neither a record nor the end of a partition."""
    error = message.error()
    return error is not None and error.code() != KafkaError._PARTITION_EOF
