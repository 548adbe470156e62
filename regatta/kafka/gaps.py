"""Notices missed records, after which a stored row may not be the previous one of its key.

Retention removes the oldest records, so after such a loss, no earlier row can be trusted.
Compaction removes a record only if its key has a later one, so such a gap concerns only the
records that exist by then.
"""

import threading
from collections.abc import Iterator, Mapping
from contextlib import closing
from typing import Any

from confluent_kafka import (
    OFFSET_BEGINNING,
    Consumer as Client,
    KafkaException,
    Message,
    TopicPartition,
)

from regatta.base import clock
from regatta.base.errors import Unavailable
from regatta.kafka._parts import are_consecutive
from regatta.kafka.client import SILENT, new_consumer, partitions_in
from regatta.kafka.decoder import place_of
from regatta.kafka.ordering import is_failure
from regatta.kafka.partitions import watermark_timeout_s
from regatta.kafka.polling import SECOND_CLIENT, poll
from regatta.kafka.topic import Topic
from regatta.pb.members_pb2 import CHECKED_TOPICS
from regatta.tables.engine import Engine, Position

ALL_OFFSETS = 2**63 - 1  # as the end of a gap
silence_s_max = 30.0  # wait for the next record of a count


class Gaps:
    """Marks the cursors, whose next batches store that. Use it from the consumer's thread."""

    def __init__(self, engine: Engine, properties: Mapping[str, Any]) -> None:
        self._engine, self._properties = engine, properties

    def note_loss(self, topic: Topic, partition: int) -> None:
        """Distrust the table's present rows for good. No batch may be in flight."""
        if self._applies_to(topic):
            with self._engine.snapshot() as snapshot:
                table = snapshot.find(topic.table)
            topic.cursors[partition].loss_revision = table.local_revision if table else 0

    def note_recreation(self, topic: Topic, partition: int, stored: Mapping[int, Position]) -> None:
        """Note a loss if a partition's first records follow those of an earlier topic.

        That topic may have had its records in other partitions, which may no longer exist.
        """
        is_new = partition not in stored or topic.is_of_another(stored[partition])
        if is_new and any(
            position.next and topic.is_of_another(position) for position in stored.values()
        ):
            self.note_loss(topic, partition)

    def parts(
        self, client: Client, topic: Topic, messages: list[Message]
    ) -> Iterator[list[Message]]:
        """Split the next *messages* where gaps begin. Submit each part before taking the next.

        The call itself raises KafkaException or Unavailable.
        """
        if not self._applies_to(topic) or all(message.error() is not None for message in messages):
            return iter([messages])
        if (revision := self._foreign_revision(topic)) and has_dropped_records(client, topic.name):
            for cursor in topic.cursors.values():
                cursor.loss_revision = revision
        return split(client, topic, messages, self._first_gaps(topic, messages))

    def _applies_to(self, topic: Topic) -> bool:
        return topic.settings.has_placeholders and self._engine.peers.all_have(CHECKED_TOPICS)

    def _foreign_revision(self, topic: Topic) -> int:
        """Return the revision of a table with keys but no records, as after a restore, or 0."""
        if any(cursor.previous for cursor in topic.cursors.values()):
            return 0
        with self._engine.snapshot() as snapshot:
            table = snapshot.find(topic.table)
            if table is None or any(position.next for position in snapshot.positions(table.group)):
                return 0
        return table.local_revision if table.key_count else 0

    def _first_gaps(self, topic: Topic, messages: list[Message]) -> dict[int, int]:
        """Return the index of the first record after a gap, by partition and in ascending order."""
        expected = {
            partition: cursor.position
            for partition, cursor in topic.cursors.items()
            if topic.is_compacted or not cursor.position
        }
        if not expected or are_consecutive(messages, expected):
            return {}
        found = {}
        for index, message in enumerate(messages):
            partition, offset = message.partition(), message.offset()
            if partition not in expected or offset is None or message.error() is not None:
                continue
            missing_count, expected[partition] = offset - expected[partition], offset + 1
            if missing_count > 0 and self._is_gap(topic, partition, missing_count):
                found[partition] = index
            if partition in found or not topic.is_compacted:
                del expected[partition]
        return found

    def _is_gap(self, topic: Topic, partition: int, missing_count: int) -> bool:
        """Return whether missing offsets had records, and not only markers of transactions."""
        if not topic.is_compacted:
            return True  # before the oldest record
        if topic.is_catching_up(partition):
            return missing_count > 1 or not self._has_markers(topic, partition)
        # Among the newest records, an aborted transaction is far more likely than compaction.
        if not topic.has_transactions:
            topic.has_transactions = None  # the producer may have begun to use them
        return not self._has_markers(topic, partition)

    def _has_markers(self, topic: Topic, partition: int) -> bool:
        """Return whether transactions write the topic: then its last offset has no record."""
        if topic.has_transactions is None:
            place = TopicPartition(topic.name, partition)
            with closing(new_consumer(self._properties, logger=SILENT)) as client:
                place.offset = (
                    client.get_watermark_offsets(place, timeout=watermark_timeout_s)[1] - 1
                )
                client.assign([place])
                if (last := client.poll(watermark_timeout_s)) is None:
                    raise Unavailable("no broker delivers its last record")
                if is_failure(last):
                    raise KafkaException(last.error())
                topic.has_transactions = last.error() is not None or last.offset() != place.offset
        return topic.has_transactions


def split(
    client: Client, topic: Topic, messages: list[Message], gaps: Mapping[int, int]
) -> Iterator[list[Message]]:
    """Yield the parts of *messages*, given their first *gaps*, and mark the cursors in between.

    The records before a gap may have been fetched before the compaction. In a compacted range,
    every poll has gaps, and splitting them all would make the batches tiny.
    """
    start, sparse, topic.sparse_partitions = 0, topic.sparse_partitions, set(gaps)
    for partition, index in gaps.items():
        if partition not in sparse and index > start:
            yield messages[start:index]
            start = index
        end = client.get_watermark_offsets(TopicPartition(topic.name, partition), cached=True)[1]
        end = max(end, place_of(messages[index])[1] + 1)
        topic.cursors[partition].gap_end = end if topic.is_compacted else ALL_OFFSETS
    yield messages[start:]


def has_dropped_records(client: Client, topic: str) -> bool:
    """Return whether any partition lacks its first record. Raises KafkaException or Unavailable."""
    # A single request per broker, since each one waits for the client's pending fetch.
    places = [
        TopicPartition(topic, partition, OFFSET_BEGINNING)
        for partition in partitions_in(client, topic)
    ]
    found = client.offsets_for_times(places, watermark_timeout_s)
    if error := next((place.error for place in found if place.error), None):
        raise KafkaException(error)
    return any(place.offset for place in found)


def record_count(properties: Mapping[str, Any], end: Position, stopping: threading.Event) -> int:
    """Count the records before a position. Raises KafkaException or Unavailable."""
    count, deadline_s = 0, clock.monotonic() + silence_s_max
    with closing(new_consumer(dict(properties) | SECOND_CLIENT, logger=SILENT)) as client:
        client.assign([TopicPartition(end.topic, end.partition, OFFSET_BEGINNING)])
        while not stopping.is_set() and clock.monotonic() < deadline_s:
            for message in (messages := poll(client)):
                if message.error() is not None or place_of(message)[1] >= end.next:
                    return count
                count += 1
            if messages:
                deadline_s = clock.monotonic() + silence_s_max
    raise Unavailable("no broker delivers the topic's records")
