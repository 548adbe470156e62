"""Tests refilling a table while its topic receives records, with librdkafka's mock broker."""

import asyncio
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import chain, count, repeat
from pathlib import Path

import pytest

from regatta.base.errors import Aborted, Unavailable
from regatta.config.topic_settings import TopicSettings
from regatta.kafka.descriptions import Description, unix_ms
from regatta.kafka.refill import Refill
from regatta.pb.mvcc_pb2 import Command
from regatta.tables.engine import Engine
from testing.waiting import wait_until_async
from tests.integration.kafka import decoded_topics
from tests.integration.kafka.consuming import (
    NODES,
    RECORD_COUNT,
    TABLE,
    TOPIC,
    consuming,
    foreign_batch,
    numbered,
    pairs_of,
    position,
    properties_of,
    run,
)
from tests.integration.kafka.mock_cluster import MockCluster, partition_count
from tests.unit.cluster.replica.neighbours import Neighbours
from tests.unit.cluster.replica.nodes import apply_batch, engine_in, pairs

pytestmark = pytest.mark.long

RAW = TopicSettings(TOPIC, TOPIC)


@pytest.fixture
def cluster() -> MockCluster:
    return MockCluster()


def key_count(engine: Engine) -> int:
    with engine.snapshot() as snapshot:
        table = snapshot.find(TABLE)
    assert table is not None
    return table.key_count


@contextmanager
def steady(cluster: MockCluster, first: int, pause_s: float) -> Iterator[list[int]]:
    """Produce records continuously, numbered from *first*; yield a list holding the next number."""
    ends, written = threading.Event(), [first]

    def write() -> None:
        for number in count(first):
            if ends.wait(pause_s):
                return
            cluster.produce(TOPIC, numbered(number, number + 1))
            written[0] = number + 1

    thread = threading.Thread(target=write)
    thread.start()
    try:
        yield written
    finally:
        ends.set()
        thread.join()


@pytest.mark.parametrize("pause_s", [0.0, 0.05])
def test_table_is_refilled_while_records_arrive(
    tmp_path: Path, cluster: MockCluster, pause_s: float
) -> None:
    cluster.produce(TOPIC, numbered(0, 20_000))

    async def scene() -> None:
        async with engine_in(tmp_path) as engine, consuming(engine, cluster.address):
            await wait_until_async(lambda: position(engine).next == 20_000)
            await apply_batch(engine, TABLE, foreign_batch(20_000, 20_000))
            assert b"foreign" in pairs(engine, TABLE)  # this key is not in the topic
            with steady(cluster, 20_000, pause_s) as written:
                loop, stored = asyncio.get_running_loop(), engine.positions(TABLE)
                refill = Refill(engine, loop, properties_of(cluster), stored, b"", 1e9)
                while not refill.is_over:
                    assert key_count(engine) >= 20_000, "readers see an unfinished table"
                    await asyncio.sleep(0.01)
            await wait_until_async(lambda: position(engine).next == written[0])
            assert pairs(engine, TABLE) == dict(numbered(0, written[0]))

    run(scene)


def test_table_consumed_by_two_nodes_is_refilled(tmp_path: Path, cluster: MockCluster) -> None:
    for partition in range(partition_count):
        cluster.produce(TOPIC, list(pairs_of(partition).items()), partition)
    expected = {key: value for n in range(partition_count) for key, value in pairs_of(n).items()}

    async def fill(one: Engine, other: Engine) -> None:
        await wait_until_async(lambda: key_count(one) == len(expected))
        await apply_batch(one, TABLE, foreign_batch(RECORD_COUNT, RECORD_COUNT))
        loop, stored = asyncio.get_running_loop(), one.positions(TABLE)
        refill = Refill(one, loop, properties_of(cluster), stored, b"", 1e9)
        cluster.produce(TOPIC, [(b"later", b"value")], partition_count - 1)
        await wait_until_async(lambda: refill.is_over)
        expected[b"later"] = b"value"
        for engine in (one, other):
            await wait_until_async(lambda engine=engine: pairs(engine, TABLE) == expected)

    async def scene() -> None:
        nodes = Neighbours(tmp_path, NODES)
        await nodes.start(*NODES)
        one, other = nodes.engines[1], nodes.engines[2]
        try:
            async with consuming(one, cluster.address), consuming(other, cluster.address):
                await wait_until_async(lambda: TABLE in one.tables)
                await fill(one, other)
        finally:
            await nodes.close()
        assert not nodes.failures

    run(scene)


@pytest.mark.parametrize(
    ("later_id", "kind", "text"),
    [
        (b"second", Aborted, "was recreated during"),
        (b"", Unavailable, "cannot check the topic's id"),
    ],
)
def test_refill_confirms_the_id_of_its_topic(tmp_path, cluster, later_id, kind, text) -> None:
    cluster.produce(TOPIC, numbered(0, 10))

    def describe(*_, only_ids=False):
        return {TOPIC: Description(later_id if only_ids else b"first")}

    async def scene() -> None:
        async with (
            engine_in(tmp_path) as engine,
            decoded_topics.consuming(engine, cluster, RAW, describe=describe) as consumer,
        ):
            await wait_until_async(lambda: position(engine).next == 10)
            await apply_batch(engine, TABLE, foreign_batch(10, 10))
            before = pairs(engine, TABLE)
            with pytest.raises(kind, match=text):
                await consumer.refill(TABLE)
            assert pairs(engine, TABLE) == before

    run(scene)


def test_refill_for_lost_records_runs_again_after_an_outage(tmp_path, cluster, monkeypatch) -> None:
    cluster.produce(TOPIC, numbered(0, 10))
    monkeypatch.setattr("regatta.kafka.refills.pause_s", 0.0)
    monkeypatch.setattr("regatta.kafka.descriptions.interval_s", 0.0)
    ids = chain([b""], repeat(b"first"))

    def describe(*_, only_ids=False):
        topic_id = next(ids) if only_ids else b"first"
        return {TOPIC: Description(topic_id, 1e6, unix_ms(), {0: 10}, is_compacted=True)}

    async def scene() -> None:
        async with (
            engine_in(tmp_path) as engine,
            decoded_topics.consuming(engine, cluster, RAW, describe=describe) as consumer,
        ):
            await wait_until_async(lambda: position(engine).next == 10)
            await apply_batch(engine, TABLE, foreign_batch(10, 10))
            consumer._topics[TOPIC].has_lost = True
            await wait_until_async(lambda: pairs(engine, TABLE) == dict(numbered(0, 10)))
            assert consumer._topics[TOPIC].refill_count == 2

    run(scene)


@pytest.mark.parametrize("distrusts_table", [False, True])
def test_only_a_refill_from_the_topic_alone_repairs_a_loss(tmp_path, cluster, distrusts_table):
    cluster.produce(TOPIC, numbered(0, 10))
    source = Command.Source(topic=TOPIC, next=10, needs_refill=True)
    batch = Command(type=Command.SEQUENCE, source=source).SerializeToString()

    async def scene() -> None:
        async with engine_in(tmp_path) as engine:
            await engine.tables.for_staging(TABLE, creates=True, is_explicit=True)
            await apply_batch(engine, TABLE, batch)
            given = asyncio.get_running_loop(), properties_of(cluster), engine.positions(TABLE)
            refill = Refill(engine, *given, b"", 1e9, distrusts_table=distrusts_table)
            await asyncio.wrap_future(refill.result)
            assert position(engine).needs_refill is not distrusts_table

    run(scene)
