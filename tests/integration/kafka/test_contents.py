"""TopicContents builds the same table as applying the topic record by record."""

import pytest
from confluent_kafka import KafkaError, KafkaException, Message
from hypothesis import given, strategies as st

from regatta.base import limits
from regatta.kafka.contents import TopicContents
from regatta.pb.mvcc_pb2 import Command
from regatta.tables.engine import Position
from tests.integration.kafka.batch_model import reason_of, record

keys = st.sampled_from([b"a", b"b", b"c", None, b"", bytes(limits.key_bytes_max + 1)])
values = st.sampled_from([None, b"", b"1", b"2", bytes(200_000)])


def carry_out(table: dict[bytes, bytes], commands: list[Command]) -> None:
    for command in commands:
        for pair in command.batch:
            if command.type == Command.PUT_BATCH:
                table[pair.key] = pair.value
            else:
                table.pop(pair.key, None)


@given(st.lists(st.lists(st.tuples(keys, values), max_size=12), max_size=4))
def test_each_key_has_its_last_value(polls: list[list[tuple[bytes | None, bytes | None]]]) -> None:
    contents, found = TopicContents("orders", [0], b"id"), {}
    expected: dict[bytes, bytes] = {}
    offset = skipped = 0
    for pairs in polls:
        messages = []
        for key, value in pairs:
            messages.append(record(key, value, offset, leader_epoch=3))
            offset += 1
            if reason_of(key, value) is not None:
                skipped += 1
            elif value is None:
                expected.pop(key or b"", None)
            else:
                expected[key or b""] = value
        commands = contents.add(messages)
        assert all(command.ByteSize() < 2 * limits.restore_command_bytes for command in commands)
        carry_out(found, commands)
    assert found == expected
    epoch = 3 if offset else -1
    at = Position("orders", 0, offset, offset - skipped, skipped, b"id", epoch)
    assert contents.positions == {0: at}


@pytest.mark.parametrize("value", [b"new", None])
@pytest.mark.parametrize("order", [1, -1])
def test_newest_record_wins_in_any_partition_order(value: bytes | None, order: int) -> None:
    messages = [record(b"a", b"old", partition=1, time_ms=1), record(b"a", value, time_ms=2)]
    contents, found = TopicContents("orders", [0, 1], b""), {}
    for message in messages[::order]:
        carry_out(found, contents.add([message]))
    assert found.get(b"a") == value


def test_expired_record_deletes_its_key() -> None:
    contents, found = TopicContents("orders", [0], b"", ttl_ms=10), {}
    carry_out(
        found, contents.add([record(b"a", time_ms=95), record(b"b", b"1", 1, time_ms=-1)], 100)
    )
    assert found.keys() == {b"a", b"b"}
    carry_out(found, contents.add([record(b"a", offset=2, time_ms=90)], 100))
    assert found.keys() == {b"b"}


def end_of_partition(offset: int) -> Message:
    end = KafkaError(KafkaError._PARTITION_EOF)
    return Message(topic="orders", partition=0, offset=offset, error=end)


def test_partition_end_may_lie_beyond_last_record() -> None:
    contents = TopicContents("orders", [0], b"")
    contents.add([record(b"a", offset=4, leader_epoch=3), end_of_partition(5)])
    assert contents.positions[0][2:7] == (5, 1, 0, b"", 3)
    contents.add([end_of_partition(7)])
    assert contents.positions[0][2:7] == (7, 1, 0, b"", -1)


def test_error_message_raises_kafka_exception() -> None:
    error = KafkaError(KafkaError._AUTO_OFFSET_RESET)
    with pytest.raises(KafkaException):
        TopicContents("orders", [0], b"").add([Message(topic="orders", partition=0, error=error)])
