"""Processes what librdkafka reports besides records: errors, ends of partitions, statistics."""

import json
import logging
from collections.abc import Callable, Mapping
from typing import Any

from confluent_kafka import Consumer as Client, KafkaError, KafkaException, Message, TopicPartition

from regatta.base import clock
from regatta.kafka.client_log import not_connected
from regatta.kafka.consuming.assignment import Assignment
from regatta.kafka.consuming.flows import Flows
from regatta.kafka.gaps import Gaps
from regatta.kafka.partitions import next_position, watermark_timeout_s
from regatta.kafka.refills import Refills
from regatta.kafka.topic import Topic

log = logging.getLogger("regatta.consumer")


class EventReceiver:
    """The receiver of the client's events, and of its callbacks for errors and statistics."""

    def __init__(
        self,
        topics: Mapping[str, Topic],
        gaps: Gaps,
        refills: Refills,
        flows: Flows,
        assignment: Assignment,
        warn: Callable[[str], None],
    ) -> None:
        self._topics, self._gaps, self._refills = topics, gaps, refills
        self._flows, self._assignment, self._warn = flows, assignment, warn
        self.statistics: dict[str, Any] = {}  # of the current client

    def on_event(self, client: Client, event: Message) -> None:
        """Process a polled message that is not a record. Raises KafkaException if it is fatal."""
        error, partition, offset = event.error(), event.partition(), event.offset()
        topic = self._topics.get(event.topic() or "")
        if error is None:
            return
        if error.fatal():
            raise KafkaException(error)
        if topic is None or partition is None:
            self._warn(error.str())
        elif error.code() == KafkaError._PARTITION_EOF and offset is not None:
            if partition in topic.cursors and not (topic.held and topic.obstacle):
                topic.reach_end(partition, offset)
        elif error.code() == KafkaError._AUTO_OFFSET_RESET:
            self._reset_position(client, topic, partition, error.str())
        else:
            topic.error_count += 1
            self._warn(f"topic {topic.name}: {error.str()}")

    def _reset_position(self, client: Client, topic: Topic, partition: int, problem: str) -> None:
        """Continue at an offset that the broker has, after one that was out of range."""
        cursor = topic.cursors.get(partition)
        if cursor is None or not self._flows.await_batches(client, topic):
            return
        topic.error_count += 1
        topic_partition = TopicPartition(topic.name, partition)
        try:
            oldest, end = client.get_watermark_offsets(topic_partition, timeout=watermark_timeout_s)
            position, text = next_position(problem, cursor.position, oldest, end)
            if text:
                log.warning("topic %s, partition %d%s", topic.name, partition, text)
            if position != cursor.position:
                has_lost = position < cursor.position
                self._gaps.note_loss(topic, partition)
                # The brokers have named this offset as the end of the epoch, unless it is removed.
                topic.move(cursor, position, cursor.leader_epoch if position > oldest else -1)
                self._flows.lookaheads.cancel(topic.name)
                if has_lost and (batch := self._refills.require(topic, cursor)):
                    self._flows.propose(batch)
            self._assignment.assign(client)
        except KafkaException as error:
            self._flows.stop(topic)
            wait_s = topic.fail(clock.monotonic(), retry_at_once=False)
            self._warn(f"topic {topic.name}: {error}; retrying in {wait_s:.1f} s")

    def on_error(self, error: KafkaError) -> None:
        """Log an error of the client, unless it is normal."""
        text, failure_count = not_connected.subn("", error.str())
        if failure_count:
            self._warn(f"cannot connect to a broker: {text}")
        # Lost connections are normal, and "all brokers down" only summarizes other errors.
        elif error.code() not in (KafkaError._TRANSPORT, KafkaError._ALL_BROKERS_DOWN):
            self._warn(text)

    def on_statistics(self, text: str) -> None:
        """Keep the client's latest statistics."""
        self.statistics = json.loads(text)
