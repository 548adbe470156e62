"""Tests the check for offsets that a poll omits."""

import pytest
from confluent_kafka import KafkaError

from regatta.kafka._parts import are_consecutive
from tests.integration.kafka.batch_model import event, record


@pytest.mark.parametrize(
    ("places", "expected"),
    [
        ([], True),
        ([(0, 5), (1, 0), (0, 6), (1, 1)], True),
        ([(2, 3), (0, 5), (2, 9)], True),
        ([(0, 6)], False),
        ([(0, 4)], False),
        ([(0, 5), (1, 0), (1, 2)], False),
    ],
)
def test_consecutive_offsets(places, expected):
    messages = [record(b"key", b"value", offset, partition) for partition, offset in places]
    messages.insert(1, event(KafkaError._PARTITION_EOF))
    positions = {0: 5, 1: 0}
    assert are_consecutive(messages, positions) is expected
    assert positions == {0: 5, 1: 0}
