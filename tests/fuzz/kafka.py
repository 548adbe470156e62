"""Fuzzes the encoding of polled Kafka records against the reference model of the tests."""

from random import Random

from confluent_kafka import KafkaError, Message

from regatta.kafka._topic_batch import Cursor, encode
from tests.fuzz.mutation import below, pick
from tests.integration.kafka.batch_model import (
    UNBOUNDED,
    check_aside,
    command_of,
    cursors_of,
    event,
    ids_of,
    model_of,
    record,
)

KEYS = (b"a", b"key", bytes(127), bytes(128), bytes(1024), bytes(1025), b"", None)
VALUES = (b"", b"value", None, bytes(127), bytes(128), bytes(16_384), bytes((2 << 20) + 1))
TOPICS, PARTITIONS, POSITIONS = (
    ("orders", "invoices.eu"),
    (0, 1, 127, 128, 2**31 - 1),
    (0, 5, 2**40),
)


def message(chance: Random) -> Message:
    """Return a random record, or occasionally an end-of-partition event."""
    if chance.random() < 0.02:
        return event(KafkaError._PARTITION_EOF)
    value = pick(chance, VALUES) if chance.random() < 0.2 else chance.randbytes(below(chance, 200))
    key = pick(chance, KEYS) if chance.random() < 0.2 else chance.randbytes(1 + below(chance, 30))
    return record(key, value, below(chance, 200), pick(chance, PARTITIONS), pick(chance, TOPICS))


def check_batches(chance: Random) -> None:
    """Encode a poll, whole or in small batches, and compare the result with the model."""
    assignment = [
        Cursor(topic, part, pick(chance, POSITIONS), chance.randbytes(below(chance, 17)))
        for topic in TOPICS
        for part in PARTITIONS[: 1 + below(chance, 5)]
    ]
    messages = [message(chance) for _ in range(below(chance, 60))]
    model, topic_ids = model_of(assignment), ids_of(assignment)
    bytes_max = pick(chance, (0, 200, 3000, UNBOUNDED, UNBOUNDED))
    polled = encode(messages, cursors_of(*assignment), bytes_max)
    model.poll(messages, topic_ids)
    check_aside(polled, model, assignment)
    for batch in polled.batches:
        assert len(batch.command) <= bytes_max or batch.record_count + batch.skipped_count == 1
    if bytes_max == UNBOUNDED:
        found = {batch.topic: command_of(batch) for batch in polled.batches}
        assert found == model.commands()
