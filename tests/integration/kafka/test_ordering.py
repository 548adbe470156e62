"""A key with records in several partitions gets its newest value, however the topic is read."""

import asyncio
import itertools
import time
from collections.abc import Callable, Sequence
from pathlib import Path

import pytest
from confluent_kafka import KafkaError, Message, Producer, TopicPartition
from hypothesis import given, strategies as st

import regatta.kafka.ordering
from regatta.base.errors import Aborted
from regatta.kafka._order import Merge, RecentKeys
from regatta.kafka.backlog import TopicBacklog, stall_s_max
from regatta.kafka.old_table import OldTable
from regatta.kafka.ordering import Ordering
from regatta.kafka.refill import Refill
from regatta.pb.mvcc_pb2 import Command, KeyValue
from regatta.tables.engine import Engine
from testing.broker import Broker
from testing.nodes import set_members
from testing.waiting import wait_until, wait_until_async
from tests.integration.daemon.maintenance import Maintenance
from tests.integration.kafka.batch_model import record
from tests.integration.kafka.consuming import NODES, TABLE, TOPIC, consuming, properties_of, run
from tests.integration.kafka.faults import TopicDaemon
from tests.integration.kafka.mock_cluster import MockCluster
from tests.unit.cluster.replica.neighbours import Neighbours
from tests.unit.cluster.replica.nodes import apply_batch, engine_in, pairs

KEY_COUNT = 1_500  # keys that move in each direction; more than one poll returns
RECORD_COUNT = 4 * KEY_COUNT
NOW_MS, HOUR_MS = 1_800_000_000_000, 3_600_000


def move_keys(cluster: MockCluster, prefix: bytes = b"") -> dict[bytes, bytes]:
    """Move keys between partitions 0 and 3, deleting half; return the expected contents."""
    now_ms, expected = int(time.time() * 1000), {}
    keys = {one: [b"%s%d/%d" % (prefix, one, n) for n in range(KEY_COUNT)] for one in (0, 3)}
    for partition, moving in keys.items():
        cluster.produce(TOPIC, [(key, b"old") for key in moving], partition, now_ms - 1)
    for partition, moving in keys.items():
        records = [(key, b"new" if n % 2 else None) for n, key in enumerate(moving)]
        cluster.produce(TOPIC, records, 3 - partition, now_ms)
        expected |= {key: value for key, value in records if value}
    return expected


async def until_read(engine: Engine, record_count: int) -> None:
    await wait_until_async(
        lambda: sum(position.next for position in engine.positions(TABLE)) == record_count, 60
    )


async def refill(engine: Engine, cluster: MockCluster, *, has_lost: bool = False) -> None:
    loop, stored = asyncio.get_running_loop(), engine.positions(TABLE)
    before = engine.snapshot().find(TABLE)
    running = Refill(
        engine, loop, properties_of(cluster), stored, b"", 1e9, distrusts_table=has_lost
    )
    await wait_until_async(lambda: running.is_over)
    assert engine.snapshot().find(TABLE).incarnation != before.incarnation


@pytest.mark.long
@pytest.mark.parametrize("is_memory_short", [False, True])
def test_import_reset_and_catch_up_keep_the_newest_values(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, *, is_memory_short: bool
) -> None:
    if is_memory_short:
        monkeypatch.setattr(regatta.kafka.ordering, "queued_bytes_max", 100_000)
        monkeypatch.setattr(regatta.kafka.ordering, "keys_bytes_max", 0)
    cluster = MockCluster()
    expected = move_keys(cluster)

    async def scene() -> None:
        async with engine_in(tmp_path) as engine:
            async with consuming(engine, cluster.address, "first"):
                await until_read(engine, RECORD_COUNT)
                assert pairs(engine, TABLE) == expected
                await engine.empty_all_tables()
                await until_read(engine, RECORD_COUNT)
                assert pairs(engine, TABLE) == expected
            expected.update(move_keys(cluster, b"later "))
            async with consuming(engine, cluster.address, "second"):
                await until_read(engine, 2 * RECORD_COUNT)
                assert pairs(engine, TABLE) == expected

    run(scene)


@pytest.mark.long
@pytest.mark.parametrize(("wrong_count", "warning_count"), [(1, 0), (100, 1)])
def test_import_tolerates_wrong_clock_or_warns_once(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    caplog: pytest.LogCaptureFixture,
    wrong_count: int,
    warning_count: int,
) -> None:
    if not warning_count:  # as after a restart
        monkeypatch.setattr(regatta.kafka.ordering, "keys_bytes_max", 0)
        monkeypatch.setattr(regatta.kafka.ordering, "chunk_records_max", 10)
    cluster, now_ms = MockCluster(), int(time.time() * 1000)
    keys = [b"%d" % number for number in range(KEY_COUNT)]
    cluster.produce(TOPIC, [(b"wrong", None)] * wrong_count, 0, now_ms + HOUR_MS)
    cluster.produce(TOPIC, [(key, b"old") for key in keys], 0, now_ms - HOUR_MS)
    cluster.produce(TOPIC, [(key, None) for key in keys], 1, now_ms)

    async def scene() -> None:
        async with engine_in(tmp_path) as engine, consuming(engine, cluster.address):
            await until_read(engine, wrong_count + 2 * KEY_COUNT)
            assert pairs(engine, TABLE) == {}

    run(scene)
    assert caplog.text.count("timestamps are out of order") == warning_count


@pytest.mark.long
@pytest.mark.parametrize("has_lost", [False, True])
def test_refill_keeps_newest_values(tmp_path: Path, *, has_lost: bool) -> None:
    cluster = MockCluster()
    expected = move_keys(cluster)

    async def scene() -> None:
        async with engine_in(tmp_path) as engine:
            async with consuming(engine, cluster.address):
                await until_read(engine, RECORD_COUNT)
            expected.update(move_keys(cluster, b"later "))
            await refill(engine, cluster, has_lost=has_lost)
            assert pairs(engine, TABLE) == expected

    run(scene)


@pytest.mark.long
@pytest.mark.parametrize("time_ms", [-1, 1_000])
def test_refill_preserves_moves_and_deletes_known_only_to_table(
    tmp_path: Path, time_ms: int
) -> None:
    cluster = MockCluster()
    cluster.produce(TOPIC, [(b"moved", b"old"), (b"deleted", b"old")], 3, time_ms)

    async def scene() -> None:
        async with engine_in(tmp_path) as engine:
            async with consuming(engine, cluster.address) as consumer:
                await until_read(engine, 2)
                await wait_until_async(lambda: not consumer._flows.orderings)
                cluster.produce(TOPIC, [(b"moved", b"new")], 0, time_ms)
                await until_read(engine, 3)
            # The effect of a tombstone that the topic has removed since.
            removed = Command(type=Command.DELETE_BATCH, batch=[KeyValue(key=b"deleted")])
            await apply_batch(engine, TABLE, removed.SerializeToString())
            await refill(engine, cluster)
            assert pairs(engine, TABLE) == {b"moved": b"new"}

    run(scene)


def test_refill_does_not_copy_from_reset_table(tmp_path: Path) -> None:
    async def scene() -> None:
        async with engine_in(tmp_path) as engine:
            put = Command(type=Command.PUT_BATCH, batch=[KeyValue(key=b"a", value=b"1")])
            await apply_batch(engine, TABLE, put.SerializeToString())
            old_table = OldTable(engine, TOPIC, b"")
            assert old_table.pairs([b"a", b"b"]) == {b"a": put.batch[0]}
            await engine.empty_all_tables()
            with pytest.raises(Aborted):
                old_table.pairs([b"a"])

    run(scene)


@pytest.mark.long
def test_nodes_sharing_topic_keep_newest_values_after_reset(tmp_path: Path) -> None:
    cluster = MockCluster()
    expected = move_keys(cluster)

    async def share(one: Engine, other: Engine) -> None:
        async with consuming(one, cluster.address) as a, consuming(other, cluster.address) as b:
            topics = a._topics[TOPIC], b._topics[TOPIC]

            def is_shared() -> bool:
                return all(len(topic.cursors) == 2 and not topic.held for topic in topics)

            await until_read(one, RECORD_COUNT)
            assert pairs(one, TABLE) == expected
            await wait_until_async(is_shared)
            await one.empty_all_tables()
            await until_read(one, RECORD_COUNT)
            assert pairs(one, TABLE) == expected
            await wait_until_async(is_shared)
            for partition in range(4):
                cluster.produce(TOPIC, [(b"live %d" % partition, b"1")], partition)
            await until_read(one, RECORD_COUNT + 4)

    async def scene() -> None:
        nodes = Neighbours(tmp_path, NODES)
        await nodes.start(*NODES)
        try:
            await share(nodes.engines[1], nodes.engines[2])
        finally:
            await nodes.close()
        assert not nodes.failures

    run(scene)


@pytest.mark.long
def test_cluster_keeps_newest_values_after_partitions_are_added(
    broker: Broker, daemon_of: Callable[..., TopicDaemon], topic: str
) -> None:
    keys, ends = [b"key %d" % number for number in range(200)], {}
    expected = {key: b"new" for key in keys[::2]}

    def produce(values: dict[bytes, bytes]) -> None:
        def note(_: KafkaError | None, message: Message) -> None:
            ends[message.partition()] = message.offset() + 1

        producer = Producer({"bootstrap.servers": broker.address})
        for key in keys:
            producer.produce(topic, values.get(key), key, on_delivery=note)
        assert producer.flush(60) == 0

    broker.create_topic(topic, 4, {"cleanup.policy": "compact"})
    produce(dict.fromkeys(keys, b"old"))
    broker.add_partitions(topic, 7)
    produce(expected)
    nodes = [daemon_of([topic], name=f"node-{number}") for number in (1, 2, 3)]
    set_members([*nodes], lambda _, called: nodes[called - 1].raft_port)
    for node in nodes:
        node.launch()
    for node in nodes:
        node.wait_until_serving()
    wait_until(lambda: broker.committed(nodes[0].group_id, topic) == ends, "the import is done")
    wait_until(lambda: nodes[0].table(topic) == expected, "the import has the newest values")
    wait_until(lambda: len(broker.members(nodes[0].group_id)) == 3, "all nodes have joined")
    with nodes[0].channel() as channel:
        Maintenance(channel).reset()
    wait_until(lambda: nodes[0].table(topic) == expected, "the reset table has the newest values")
    assert nodes[0].stop() == 0


# Unit tests of the components.


@given(st.lists(st.lists(st.integers(0, 9), max_size=8), min_size=1, max_size=4), st.randoms())
def test_merge_is_independent_of_arrival_order(times, chance) -> None:
    queues = {
        partition: [record(b"a", b"", n, partition, time_ms=ms) for n, ms in enumerate(sorted(one))]
        for partition, one in enumerate(times)
    }
    expected = [message for queue in queues.values() for message in queue]
    expected.sort(key=lambda message: message.timestamp())
    merge, found = Merge(dict.fromkeys(queues, 0)), []
    for partition, queue in queues.items():
        merge.set_end(partition, len(queue))
    while left := [queue for queue in queues.values() if queue]:
        merge.add([chance.choice(left).pop(0)])
        found += merge.take(100, 1 << 20)
    assert list(map(id, found)) == list(map(id, expected))
    assert (merge.size, merge.waits_for()) == (0, [])


def merged(times: list[list[int]], step: int = 1_000) -> list[Message]:
    """Merge partitions with these timestamps, which deliver *step* records at a time."""
    merge, found = Merge(dict.fromkeys(range(len(times)), 0)), []
    for partition, one in enumerate(times):
        merge.set_end(partition, len(one))
    while awaited := merge.waits_for():
        partition = awaited[0]
        begin = merge.next_of(partition)
        delivered = enumerate(times[partition][begin : begin + step], begin)
        merge.add([record(b"a", b"", n, partition, time_ms=ms) for n, ms in delivered])
        found += merge.take(1 << 20, 1 << 30)
    assert len(found) == sum(map(len, times))
    return found


@pytest.mark.parametrize("step", [1, 1_000])
@pytest.mark.parametrize("error_ms", [HOUR_MS, -HOUR_MS, 999 * NOW_MS, 1 - NOW_MS])
@pytest.mark.parametrize("partition", [0, 1])
@pytest.mark.parametrize(
    "wrong", [[0], [1], [200], [398], [399], range(3, 30), range(100, 160), range(0, 400, 5)]
)
@pytest.mark.quick_cases(26)
def test_wrong_clocks_do_not_misplace_other_records(
    wrong: Sequence[int], partition: int, error_ms: int, step: int
) -> None:
    times = [[NOW_MS + 2 * n + one for n in range(400)] for one in (0, 1)]
    for offset in wrong:
        times[partition][offset] += error_ms
    found = [one.timestamp()[1] for one in merged(times, step)]
    right = [time_ms for time_ms in found if NOW_MS <= time_ms < NOW_MS + 800]
    assert right == sorted(right)


def test_wrong_clock_does_not_hold_back_partition_with_few_records() -> None:
    times = [[NOW_MS + HOUR_MS, NOW_MS, *(NOW_MS + n * HOUR_MS for n in (2, 3, 4))], [NOW_MS + 1]]
    assert [one.partition() for one in merged(times)] == [0, 0, 1, 0, 0, 0]


def test_large_records_shorten_the_window_instead_of_stalling_the_merge() -> None:
    client = FetchingClient()
    order = Ordering(client, TOPIC, {0: 0, 1: 0}, size_max=10_000)
    order.add([record(b"a", bytes(2_000), n, one) for one in (0, 1) for n in range(3)])
    assert client.paused == {0, 1}
    assert [len(chunk) for chunk in order.chunks()] == [3]
    assert client.paused == {1}


def apply(table: dict[bytes, Message], keys: RecentKeys, chunk: list[Message]) -> None:
    superseded = keys.resolve(chunk)
    for message in sorted(chunk, key=Message.partition):
        if (message.partition(), message.offset()) not in superseded:
            table[message.key()] = message


CHANGES = st.tuples(
    st.sampled_from([b"a", b"b"]), st.booleans(), st.integers(0, 2), st.integers(1, 9)
)


@given(st.lists(st.lists(CHANGES, max_size=6), max_size=6))
def test_latest_of_last_records_per_partition_wins(chunks) -> None:
    keys, table, last, offsets = RecentKeys(1 << 20), {}, {}, itertools.count()
    for chunk in chunks:
        messages = []
        for (key, is_put, partition, time_ms), offset in zip(chunk, offsets, strict=False):
            value = b"%d" % offset if is_put else None
            messages.append(record(key, value, offset, partition, time_ms=time_ms))
            last.setdefault(key, {})[partition] = time_ms, partition, value
        apply(table, keys, messages)
        for key, versions in last.items():
            time_ms, _, value = max(versions.values())
            assert (table[key].value(), table[key].timestamp()[1]) == (value, time_ms)


@pytest.mark.parametrize(("value", "expected"), [(None, None), (bytes(5_000), b"old")])
def test_tombstone_stays_cached_longer_than_value(
    value: bytes | None, expected: bytes | None
) -> None:
    keys, table = RecentKeys(10_000), {}
    apply(table, keys, [record(b"a", time_ms=9), record(b"a", value, 0, 1, time_ms=5)])
    apply(table, keys, [record(b"a", b"old", 1, leader_epoch=7, time_ms=1)])
    found = table[b"a"]
    assert (found.value(), found.offset(), found.leader_epoch()) == (expected, 1, 7)


@pytest.mark.parametrize(
    ("records", "winner"),
    [
        ([(b"a", 0, 9), (b"a", 0, 1)], 1),
        ([(b"a", 0, 9), (b"a", 1, 1)], 0),
        ([(b"a", 1, 5), (b"a", 0, 5)], 0),
        ([(b"a", 0, -1), (b"a", 1, -1)], 1),
        ([(b"a", 0, 5), (b"a", 1, -1)], 0),
        ([(b"b", 0, 9), (b"a", 0, -1), (b"a", 1, 5)], 1),
    ],
)
def test_winning_record_follows_offset_timestamp_and_partition_rules(
    records: list[tuple[bytes, int, int]], winner: int
) -> None:
    messages = [
        record(key, b"", offset, partition, time_ms=time_ms)
        for offset, (key, partition, time_ms) in enumerate(records)
    ]
    superseded = RecentKeys(1 << 20).resolve(messages)
    left = [
        message for message in messages if (message.partition(), message.offset()) not in superseded
    ]
    of_key = [one for one in left if one.key() == b"a"]
    assert of_key[-1] is messages[winner]
    assert len({one.partition() for one in of_key}) == 1


class FetchingClient:
    """A client whose partitions all end at offset 1,000."""

    def __init__(self) -> None:
        self.paused: set[int] = set()

    def get_watermark_offsets(self, place: TopicPartition, cached: bool) -> tuple[int, int]:
        return 0, 1_000

    def pause(self, places: list[TopicPartition]) -> None:
        self.paused |= {place.partition for place in places}

    def resume(self, places: list[TopicPartition]) -> None:
        self.paused -= {place.partition for place in places}


def test_silent_partition_blocks_others_only_for_limited_time() -> None:
    client = FetchingClient()
    order = Ordering(client, TOPIC, {0: 0, 1: 0}, size_max=1_000)
    end = Message(topic=TOPIC, partition=0, offset=1, error=KafkaError(KafkaError._PARTITION_EOF))
    order.add([record(b"a", bytes(2_000)), end])
    assert (list(order.chunks()), client.paused) == ([], {0})
    assert [order.overdue(now_s, 2.0) for now_s in (100.0, 200.0, 201.0)] == [[], [], [1]]
    order.stop_waiting(1)
    assert [[one.offset() for one in chunk] for chunk in order.chunks()] == [[0], [1]]
    assert (order.is_over, client.paused) == (True, set())


def test_node_with_partition_0_reads_backlog_until_it_ends_or_stalls() -> None:
    ends = {0: 10, 1: 10, 2: 10}
    reader, other = TopicBacklog(ends, [0, 1], 0.0), TopicBacklog(ends, [2], 0.0)
    assert (reader.borrowed, other.borrowed) == ([2], [])
    assert reader.needs_one_reader({})
    assert other.needs_one_reader({})
    assert not other.needs_one_reader({0: 10, 1: 10})
    assert not other.is_over({0: 5}, 1.0)
    assert not other.is_over({0: 10}, stall_s_max + 1.0)
    assert other.is_over({0: 99}, 2 * stall_s_max + 1.0)
    assert reader.is_over(ends, 1.0)
