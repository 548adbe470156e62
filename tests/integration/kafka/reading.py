"""Reads a topic with a plain consumer."""

import time
from collections.abc import Mapping

from confluent_kafka import Consumer, KafkaException, TopicPartition

from testing.waiting import TIMEOUT_S
from tests.integration.kafka.records import Record


def read(
    address: str,
    topic: str,
    record_count: int,
    partition_count: int = 1,
    properties: Mapping[str, object] | None = None,
    timeout_s: float = TIMEOUT_S,
) -> list[Record]:
    """Return the first *record_count* records of a topic, sorted by partition and offset.

    Returns fewer if *timeout_s* passes first.
    """
    consumer = Consumer(
        {
            "bootstrap.servers": address,
            "group.id": "reader",
            "enable.auto.commit": False,
            "log_level": 0,
            **(properties or {}),
        }
    )
    found: list[Record] = []
    try:
        consumer.assign([TopicPartition(topic, number, 0) for number in range(partition_count)])
        deadline_s = time.monotonic() + timeout_s
        while len(found) < record_count and time.monotonic() < deadline_s:
            for message in consumer.consume(1000, 0.1):
                if (error := message.error()) is not None:
                    raise KafkaException(error)
                found.append(Record.of(message))
    finally:
        consumer.close()
    return sorted(found, key=lambda record: (record.partition, record.offset))
