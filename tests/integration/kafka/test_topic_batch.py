"""Tests the encoding of records as commands against the reference model in batch_model.py."""

import random
import threading
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
from confluent_kafka import Consumer, KafkaError, Message
from hypothesis import given, strategies as st

from regatta.base import limits
from regatta.base.errors import Code
from regatta.kafka._topic_batch import Cursor, Polled, TopicBatch, encode
from regatta.pb.mvcc_pb2 import Command
from regatta.storage import ReadSnapshot, StateMachine
from testing.waiting import wait_until
from tests.integration.kafka.batch_model import (
    UNBOUNDED,
    check_aside,
    command_of,
    cursors_of,
    event,
    ids_of,
    model_of,
    operations,
    reason_of,
    record,
)
from tests.integration.kafka.mock_cluster import MockCluster, partition_count
from tests.unit.storage.storage import GROUP, Applier, running

# The encoder estimates a batch's size with the maximum width of each length and number. For a part,
# it reserves two heads of 6 bytes, a type of 2 and 136 for the numbers of the source, besides the
# topic's name and ID. For a run, it reserves a head and a type; a pair's head has up to 5 bytes.
PART_SLACK_BYTES, RUN_SLACK_BYTES = 2 * 6 + 2 + 136, 6 + 2 + 5


def only_batch(polled: Polled) -> Command:
    (batch,) = polled.batches
    return command_of(batch)


LONG_KEY, LONG_VALUE = bytes(1025), bytes(2 * 1024 * 1024 + 1)
keys = st.one_of(
    st.binary(min_size=1, max_size=20),
    st.sampled_from([b"a", b"b", bytes(127), bytes(128), bytes(1024), None, b"", LONG_KEY]),
)
values = st.one_of(
    st.none(),
    st.binary(max_size=150),
    st.sampled_from([b"", bytes(127), bytes(20_000), LONG_VALUE]),
)
partitions = st.sampled_from([0, 1, 300, 2**31 - 1])
records = st.builds(
    record,
    *(keys, values, st.integers(0, 60), partitions, st.sampled_from(["orders", "invoices.eu"])),
    leader_epoch=st.sampled_from([-1, 0, 7, 2**31 - 1]),
    time_ms=st.sampled_from([None, -5000, -1, 0, 1_700_000_000_000, 2**62]),
)
# Records of a partition for which the consumer has no cursor, as after a revocation.
strangers = st.builds(record, keys, values, st.integers(0, 9), st.just(7), st.just("orders"))
events = st.builds(
    event, st.sampled_from([KafkaError._PARTITION_EOF, KafkaError._ALL_BROKERS_DOWN])
)
unordered = st.lists(st.one_of(records, records, records, strangers, events), max_size=40)


@st.composite
def consumed(draw: st.DrawFn) -> list[Message]:
    """Draw records as a poll returns them: in runs per partition, mostly in ascending order."""
    found: list[Message] = []
    offset = 0
    for _ in range(draw(st.integers(0, 4))):
        place = {
            "topic": draw(st.sampled_from(["orders", "invoices.eu"])),
            "partition": draw(partitions),
        }
        for key, value in draw(st.lists(st.tuples(keys, values), max_size=12)):
            offset += draw(st.integers(1, 3))
            found.append(record(key, value, offset, **place))
    return found


polls = st.one_of(unordered, consumed())
positions = st.sampled_from([0, 0, 1, 20, 2**40])
topic_ids = st.sampled_from([b"", bytes(range(16))])


@st.composite
def assignments(draw: st.DrawFn) -> list[Cursor]:
    """Draw cursors, some of which differ from their stored position."""
    found = [
        Cursor(topic, partition, draw(positions), draw(topic_ids))
        for topic in ("orders", "invoices.eu")
        for partition in (0, 1, 300, 2**31 - 1)
    ]
    for cursor in found:
        if draw(st.booleans()):
            cursor.previous = draw(positions)
        cursor.ttl_ms = draw(st.sampled_from([0, 1, 86_400_000]))
        cursor.stored_ttl_ms = draw(st.sampled_from([0, -1, -2, 86_400_000]))
    return found


@pytest.mark.long
@given(polls, assignments(), st.sampled_from([0, 1, 1_700_000_000_000, 1_700_000_000_001]))
def test_poll_yields_one_command_per_topic(messages, assignment, now_ms):
    model = model_of(assignment, now_ms)
    polled = encode(messages, cursors_of(*assignment), UNBOUNDED, now_ms=now_ms)
    model.poll(messages, ids_of(assignment))
    commands = model.commands()
    assert [batch.topic for batch in polled.batches] == list(commands)
    for batch, command in zip(polled.batches, commands.values(), strict=True):
        assert command_of(batch) == command
        assert batch.command == command.SerializeToString()
        check_counts(batch)
    check_aside(polled, model, assignment)


def check_counts(batch: TopicBatch) -> None:
    """Assert that a batch's counts match the contents of its command."""
    parts = command_of(batch).sequence
    assert batch.record_count == sum(len(operations(part)) for part in parts)
    assert batch.skipped_count == sum(part.source.skipped for part in parts)
    pairs = [pair for part in parts for run in part.sequence for pair in run.batch]
    assert batch.has_expiries == any(pair.deadline_ms for pair in pairs)
    assert batch.partitions == tuple((part.source.partition, part.source.next) for part in parts)


@given(polls, assignments(), st.integers(0, 2000))
def test_batches_are_split_at_size_limit(messages, assignment, bytes_max):
    model = model_of(assignment)
    polled = encode(messages, cursors_of(*assignment), bytes_max)
    model.poll(messages, ids_of(assignment))
    found: dict[str, dict[int, Command]] = {}
    for batch in polled.batches:
        check_counts(batch)
        is_single = batch.record_count + batch.skipped_count == 1
        assert len(batch.command) <= bytes_max or is_single
        for part in command_of(batch).sequence:
            join(found.setdefault(batch.topic, {}), part)
    assert found == model.parts
    for batch, later in zip(polled.batches, polled.batches[1:], strict=False):
        if batch.topic == later.topic:
            assert len(batch.command) + slack_bytes(batch) + first_bytes(later) > bytes_max
    check_aside(polled, model, assignment)


def join(parts: dict[int, Command], part: Command) -> None:
    """Append a partition's command to that of the previous batch, checking they are contiguous."""
    before = parts.setdefault(part.source.partition, part)
    if before is part:
        return
    assert part.source.previous == before.source.next
    before.source.next = part.source.next
    before.source.skipped += part.source.skipped
    before.source.ClearField("leader_epoch")
    if part.source.HasField("leader_epoch"):
        before.source.leader_epoch = part.source.leader_epoch
    for run in part.sequence:
        if before.sequence and before.sequence[-1].type == run.type:
            before.sequence[-1].batch.extend(run.batch)
        else:
            before.sequence.append(run)


def first_bytes(batch: TopicBatch) -> int:
    """Return the maximum size of a batch's first record, including its own Part and run."""
    part = command_of(batch).sequence[0]
    pair_bytes = sum(pair.ByteSize() for run in part.sequence[:1] for pair in run.batch[:1])
    return pair_bytes + part.source.ByteSize() + PART_SLACK_BYTES + RUN_SLACK_BYTES


def slack_bytes(batch: TopicBatch) -> int:
    """Return by how much the encoder may overestimate a batch's size."""
    parts = command_of(batch).sequence
    run_count = sum(len(part.sequence) for part in parts)
    return PART_SLACK_BYTES * len(parts) + RUN_SLACK_BYTES * run_count


@given(st.lists(polls, max_size=4), assignments(), st.sampled_from([100, 1000, UNBOUNDED]))
def test_each_poll_continues_where_previous_one_ended(several, assignment, bytes_max):
    cursors, stored = cursors_of(*assignment), model_of(assignment).stored
    tables: dict[str, dict[bytes, bytes | None]] = {}
    model = model_of(assignment)
    for messages in several:
        for batch in encode(messages, cursors, bytes_max).batches:
            for part in command_of(batch).sequence:
                place = part.source.topic, part.source.partition
                assert part.source.previous == stored[place]
                stored[place] = part.source.next
                tables.setdefault(batch.topic, {}).update(operations(part))
        model.poll(messages, ids_of(assignment))
    assert stored == model.stored
    assert set(tables) == set(model.parts)


# Specific cases.


def test_huge_timestamp_is_clamped():
    cursor = Cursor("orders", 0, 0)
    cursor.ttl_ms = 1000
    message = record(b"a", time_ms=2**63 - 1)
    (part,) = only_batch(encode([message], cursors_of(cursor), UNBOUNDED)).sequence
    assert part.sequence[0].batch[0].deadline_ms == 2**62 + 1000


def test_superseded_record_only_advances_position():
    messages = [record(b"a", offset=0), record(b"b", offset=1), record(b"c", None, 2)]
    cursors = cursors_of(Cursor("orders", 0, 0))
    polled = encode(messages, cursors, UNBOUNDED, superseded={(0, 0), (0, 2), (1, 1)})
    (part,) = only_batch(polled).sequence
    assert operations(part) == [(b"b", b"value")]
    assert (part.source.next, part.source.skipped, polled.skips) == (3, 0, [])
    assert polled.batches[0].superseded_count == 2


def test_null_value_deletes_and_empty_value_is_stored():
    messages = [record(b"a", None, 0), record(b"b", b"", 1), record(b"a", b"", 2)]
    (part,) = only_batch(encode(messages, cursors_of(Cursor("orders", 0, 0)), UNBOUNDED)).sequence
    assert operations(part) == [(b"a", None), (b"b", b""), (b"a", b"")]
    assert [run.type for run in part.sequence] == [Command.DELETE_BATCH, Command.PUT_BATCH]


@pytest.mark.parametrize("key_bytes", [1, limits.key_bytes_max])
@pytest.mark.parametrize("value_bytes", [0, limits.value_bytes_max])
def test_records_at_size_limits_are_stored(key_bytes, value_bytes):
    pair = bytes(key_bytes), bytes(value_bytes)
    polled = encode([record(*pair)], cursors_of(Cursor("orders", 0, 0)), UNBOUNDED)
    (part,) = only_batch(polled).sequence
    assert operations(part) == [pair]
    assert polled.skips == []


@pytest.mark.parametrize(
    ("key", "value", "reason"),
    [
        (None, b"v", "its key is null"),
        (None, None, "its key is null"),
        (b"", b"v", "its key is empty"),
        (b"", None, "its key is empty"),
        (bytes(1025), b"v", "its key has 1,025 bytes"),
        (bytes(1025), None, "its key has 1,025 bytes"),
        (b"k", bytes(2_097_153), "its value has 2,097,153 bytes"),
    ],
)
def test_unstorable_record_is_skipped_and_advances_position(key, value, reason):
    cursor = Cursor("orders", 5, 7)
    polled = encode([record(key, value, 9, 5)], cursors_of(cursor), UNBOUNDED)
    (batch,) = polled.batches
    (part,) = command_of(batch).sequence
    assert not part.sequence
    assert (part.source.previous, part.source.next, part.source.skipped) == (7, 10, 1)
    assert (batch.record_count, batch.skipped_count, batch.partitions) == (0, 1, ((5, 10),))
    (skip,) = polled.skips
    assert (skip.topic, skip.partition, skip.offset, skip.reason) == ("orders", 5, 9, reason)
    assert cursor.position == 10


def test_skipped_records_do_not_split_run():
    messages = [record(b"a", b"1", 0), record(None, b"", 1), record(b"b", b"2", 2)]
    (part,) = only_batch(encode(messages, cursors_of(Cursor("orders", 0, 0)), UNBOUNDED)).sequence
    assert len(part.sequence) == 1


def test_records_from_stale_fetch_are_ignored():
    cursor = Cursor("orders", 0, 5)
    messages = [record(b"a", b"1", offset) for offset in (3, 4, 5, 5, 4, 6)]
    polled = encode(messages, cursors_of(cursor), UNBOUNDED)
    assert polled.batches[0].record_count == 2
    assert cursor.position == 7
    again = encode(messages, cursors_of(cursor), UNBOUNDED)
    assert (again.batches, again.skips, again.events) == ([], [], [])
    assert cursor.position == 7


def test_records_without_cursor_are_ignored():
    messages = [record(b"a"), record(b"a", partition=1), record(b"a", topic="other"), Message()]
    cursor = Cursor("orders", 2, 0)
    assert encode(messages, cursors_of(cursor), UNBOUNDED).batches == []
    assert encode(messages, {}, UNBOUNDED).batches == []
    assert cursor.position == 0


def test_oversized_record_gets_its_own_batch():
    messages = [record(b"a", bytes(size), offset) for offset, size in enumerate((9, 9000, 9))]
    polled = encode(messages, cursors_of(Cursor("orders", 0, 0)), 1000)
    assert [batch.record_count for batch in polled.batches] == [1, 1, 1]
    assert [batch.partitions for batch in polled.batches] == [((0, 1),), ((0, 2),), ((0, 3),)]


def test_partitions_share_a_batch_within_the_reserved_size():
    messages = [record(b"a", partition=partition) for partition in (0, 1)]

    def batches(bytes_max: int) -> list[TopicBatch]:
        cursors = cursors_of(Cursor("orders", 0, 0), Cursor("orders", 1, 0))
        return encode(messages, cursors, bytes_max).batches

    first, second = batches(0)
    assert len(batches(len(first.command) + slack_bytes(first) + first_bytes(second))) == 1


def test_next_poll_starts_at_moved_cursor():
    cursor = Cursor("orders", 0, 5)
    messages = [record(b"a", b"1", offset) for offset in range(10)]
    encode(messages, cursors_of(cursor), UNBOUNDED)
    cursor.position, cursor.previous, cursor.topic_id = 2, 99, b"another"
    (part,) = only_batch(encode(messages, cursors_of(cursor), UNBOUNDED)).sequence
    assert (part.source.previous, part.source.next) == (99, 10)
    assert operations(part) == [(b"a", b"1")] * 8
    assert (cursor.position, cursor.previous) == (10, 10)
    assert part.source.topic_id == b"another"


def test_source_has_last_leader_epoch_and_completeness_time():
    cursor = Cursor("orders", 0, 5)
    cursor.complete_ms = 1_700_000_000_000
    messages = [record(b"a", offset=5, leader_epoch=3), record(b"b", offset=6, leader_epoch=0)]
    (part,) = only_batch(encode(messages, cursors_of(cursor), UNBOUNDED)).sequence
    assert part.source.HasField("leader_epoch")
    assert (part.source.leader_epoch, part.source.complete_ms) == (0, 1_700_000_000_000)
    assert cursor.leader_epoch == 0
    later = [record(b"a", offset=7, leader_epoch=4)]
    (part,) = only_batch(encode(later, cursors_of(cursor), UNBOUNDED, False)).sequence
    assert not part.source.HasField("leader_epoch")  # not all nodes support epochs
    assert cursor.leader_epoch == 4


def test_cursor_topic_and_partition_are_read_only():
    cursor = Cursor("orders", 3, 4, b"id")
    assert (cursor.topic, cursor.partition) == ("orders", 3)
    assert (cursor.position, cursor.topic_id) == (4, b"id")
    for name in ("topic", "partition"):
        with pytest.raises(AttributeError):
            setattr(cursor, name, getattr(cursor, name))
    with pytest.raises(TypeError):
        Cursor(None, 0, 0)  # type: ignore[arg-type]


@pytest.mark.parametrize(
    ("bad", "complaint"),
    [
        (record("text", offset=1), "bytes, not str"),  # type: ignore[arg-type]
        (record(b"k", 5, offset=1), "bytes, not int"),  # type: ignore[arg-type]
        (Message(topic="orders", partition=0, key=b"k"), "integer"),
        ("no message", "'str'"),
        (None, "NoneType"),
    ],
)
def test_invalid_message_raises_without_moving_cursor(bad, complaint):
    cursor = Cursor("orders", 0, 0)
    with pytest.raises(TypeError, match=complaint):
        encode([record(b"a"), bad], cursors_of(cursor), UNBOUNDED)
    assert cursor.position == 0


@pytest.mark.long
def test_encode_is_safe_when_another_thread_clears_list():
    # The values are large enough that copying them, without the GIL, takes milliseconds.
    stop = threading.Event()
    messages: list[Message] = []

    def empty() -> None:
        while not stop.is_set():
            messages.clear()

    thread = threading.Thread(target=empty)
    thread.start()
    try:
        for _ in range(30):
            messages += [record(b"key", b"v" * (1 << 20), offset) for offset in range(20)]
            for batch in encode(messages, cursors_of(Cursor("orders", 0)), UNBOUNDED).batches:
                (part,) = command_of(batch).sequence
                assert set(operations(part)) == {(b"key", b"v" * (1 << 20))}
    finally:
        stop.set()
        thread.join()


# Applying the batches to the state machine.


@pytest.mark.long
@given(st.lists(polls, max_size=4), st.sampled_from([100, 1000, UNBOUNDED]))
def test_state_machine_applies_each_batch_once(several, bytes_max):
    assignment = [
        Cursor(topic, partition) for topic in ("orders", "invoices.eu") for partition in (0, 1, 300)
    ]
    cursors, model, table = cursors_of(*assignment), model_of(assignment), {}
    counts = dict.fromkeys(model.next, (0, 0))
    with TemporaryDirectory() as folder, running(StateMachine, Path(folder)) as machine:
        applier = Applier(machine)
        for messages in several:
            for batch in encode(messages, cursors, bytes_max).batches:
                assert applier.apply(batch.command)[0][0] == Code.OK
                assert applier.apply(batch.command)[0][0] == Code.ABORTED
                for part in command_of(batch).sequence:
                    put_all(table, operations(part))
                    place = part.source.topic, part.source.partition
                    applied, skipped = counts[place]
                    applied += len(operations(part))
                    counts[place] = applied, skipped + part.source.skipped
            model.poll(messages, ids_of(assignment))
        assert applier.pairs() == table
        found = ReadSnapshot(machine.environment).positions(GROUP)
    assert {(one.topic, one.partition): one.next for one in found} == {
        place: position for place, position in model.stored.items() if position > 0
    }
    for one in found:
        assert (one.applied, one.skipped) == counts[one.topic, one.partition]


def put_all(table: dict[bytes, bytes], pairs: list[tuple[bytes, bytes | None]]) -> None:
    """Apply puts and deletes in order."""
    for key, value in pairs:
        table.pop(key, None)
        if value is not None:
            table[key] = value


# Real librdkafka messages, from its mock cluster.


def test_consumed_records_are_encoded():
    chance = random.Random(1)
    good: list[bytes | None] = [b"key %d" % number for number in range(50)]
    some_keys, some_values = [*good, None, b"", bytes(1025)], [b"value", b"", None, bytes(5000)]
    pairs = [(chance.choice(some_keys), chance.choice(some_values)) for _ in range(3000)]
    cluster = MockCluster()
    for partition in range(partition_count):
        cluster.produce("orders", pairs[partition::partition_count], partition)
    consumer = Consumer(
        {
            "bootstrap.servers": cluster.address,
            "group.id": "readers",
            "auto.offset.reset": "earliest",
            "enable.partition.eof": True,
        }
    )
    consumer.subscribe(["orders"])
    assignment = [Cursor("orders", partition) for partition in range(partition_count)]
    ended, parts = set(), {cursor.partition: [] for cursor in assignment}
    skips = 0

    def poll() -> bool:
        nonlocal skips
        polled = encode(consumer.consume(500, 0.2), cursors_of(*assignment), 100_000)
        skips += len(polled.skips)
        for other in polled.events:
            assert other.error().code() == KafkaError._PARTITION_EOF, other.error()
            ended.add(other.partition())
        for batch in polled.batches:
            assert len(batch.command) <= 100_000
            for part in command_of(batch).sequence:
                parts[part.source.partition] += operations(part)
        return len(ended) == partition_count

    wait_until(poll, "the ends of all partitions")
    consumer.close()
    for partition, found in parts.items():
        sent = pairs[partition::partition_count]
        assert found == [pair for pair in sent if reason_of(*pair) is None]
    assert skips == sum(reason_of(*pair) is not None for pair in pairs)
    assert all(cursor.position == len(pairs) // partition_count for cursor in assignment)
