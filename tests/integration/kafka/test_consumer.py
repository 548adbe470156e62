"""Tests the consumer thread with a real engine and librdkafka's mock broker."""

import asyncio
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka import OFFSET_BEGINNING, Message, TopicPartition

import regatta.kafka.consumer
from regatta.base import limits
from regatta.base.errors import TABLE_READ_ONLY, InvalidArgument, RegattaError
from regatta.kafka.consumer import Consumer
from regatta.kafka.partitions import next_position
from regatta.pb.regatta_pb2 import ChangesRequest, HistoryChange, RollbackRequest
from regatta.server.api.call_context import Context
from regatta.server.api.history import HistoryService
from regatta.tables.engine import Engine
from testing.daemon import free_port
from testing.waiting import wait_until_async
from tests.integration.kafka.consuming import (
    GROUP,
    PROPERTIES,
    TABLE,
    TOPIC,
    consuming,
    foreign_batch,
    numbered,
    position,
    run,
)
from tests.integration.kafka.mock_cluster import MockCluster
from tests.unit.cluster.replica.nodes import apply_batch, engine_in, pairs


@pytest.fixture
def cluster() -> MockCluster:
    return MockCluster()


def test_history_names_topic_as_author(tmp_path: Path, cluster: MockCluster) -> None:
    async def scene() -> None:
        async with engine_in(tmp_path) as engine, consuming(engine, cluster.address):
            for count, value in enumerate((b"1", None), 1):
                cluster.produce(TOPIC, [(b"key", value)])
                await wait_until_async(lambda count=count: position(engine).next == count)
            service, caller = HistoryService(engine, frozenset([TABLE])), Context([], "", None)
            found = await service.changes(ChangesRequest(table=TABLE, key=b"key"), caller)
            changes = [(change.kind, change.author) for change in found.changes if change.key]
            author = f"kafka:{TOPIC}"
            assert changes == [(HistoryChange.DELETE, author), (HistoryChange.PUT, author)]
            with pytest.raises(InvalidArgument, match=TABLE_READ_ONLY):
                await service.rollback(RollbackRequest(table=TABLE, to_revision=1), caller)

    run(scene)


def test_topic_is_consumed_into_table(tmp_path: Path, cluster: MockCluster) -> None:
    cluster.produce(TOPIC, [(b"gone", b"1"), (b"kept", b"1"), (b"gone", None), (b"empty", b"")])
    cluster.produce(TOPIC, [(None, b"no key"), (b"", b"no key"), (b"k" * 1025, b"long")])
    cluster.produce(TOPIC, numbered(0, 5000), partition=1)

    async def scene() -> None:
        async with engine_in(tmp_path) as engine, consuming(engine, cluster.address) as consumer:
            await wait_until_async(
                lambda: position(engine).next == 7 and position(engine, 1).next == 5000
            )
            expected = {b"kept": b"1", b"empty": b""} | dict(numbered(0, 5000))
            assert pairs(engine, TABLE) == expected
            assert position(engine)[3:5] == (4, 3)
            assert position(engine, 1)[3:5] == (5000, 0)
            await wait_until_async(
                lambda: bool(consumer.metrics.topics and consumer.metrics.topics[0].lag == 0)
            )
            [reading] = consumer.metrics.topics
            assert (reading.record_count, reading.skipped_count) == (5007, 3)
            assert reading.offset == 5007
            await wait_until_async(
                lambda: consumer.metrics.dial_count > 0 and consumer.metrics.fetch_count > 0
            )
        assert cluster.committed(GROUP, TOPIC) == 7
        assert cluster.committed(GROUP, TOPIC, 1) == 5000

    run(scene)


@pytest.mark.long
def test_notice_reports_unreachable_brokers(
    tmp_path: Path, cluster: MockCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(regatta.kafka.consumer, "unreached_s_max", 2.0)
    cluster.produce(TOPIC, numbered(0, 1))

    async def scene() -> None:
        async with engine_in(tmp_path) as engine:
            async with consuming(engine, cluster.address) as consumer:
                await wait_until_async(lambda: consumer.metrics.broker_count > 0)
                await asyncio.sleep(2.5)
                assert consumer.notice == ""
            async with consuming(engine, f"127.0.0.1:{free_port()}") as consumer:
                assert consumer.notice == ""
                await wait_until_async(lambda: "no Kafka broker can be reached" in consumer.notice)
                assert consumer.metrics.broker_count == 0

    run(scene)


@pytest.mark.long
def test_consumer_resumes_from_stored_position_not_committed_offset(
    tmp_path: Path, cluster: MockCluster
) -> None:
    cluster.produce(TOPIC, numbered(0, 100))
    cluster.commit("first", TOPIC, 50)

    async def consume_to(end: int, group: str) -> None:
        async with engine_in(tmp_path) as engine, consuming(engine, cluster.address, group):
            await wait_until_async(lambda: position(engine).next == end)
            assert pairs(engine, TABLE) == dict(numbered(0, end))
            assert position(engine).applied == end

    run(lambda: consume_to(100, "first"))
    cluster.produce(TOPIC, numbered(100, 200))
    cluster.commit("second", TOPIC, 200)
    run(lambda: consume_to(200, "second"))


@pytest.mark.long
def test_consumer_adopts_position_moved_by_another_node(
    tmp_path: Path, cluster: MockCluster
) -> None:
    cluster.produce(TOPIC, numbered(0, 10))

    async def scene() -> None:
        async with engine_in(tmp_path) as engine, consuming(engine, cluster.address):
            await wait_until_async(lambda: position(engine).next == 10)
            await apply_batch(engine, TABLE, foreign_batch(10, 12))
            cluster.produce(TOPIC, numbered(10, 14))
            await wait_until_async(lambda: position(engine).next == 14)
            assert position(engine).applied == 10 + 1 + 2
            expected = dict(numbered(0, 10) + numbered(12, 14)) | {b"foreign": b"10"}
            assert pairs(engine, TABLE) == expected

    run(scene)


@pytest.mark.long
def test_emptied_table_is_refilled(tmp_path: Path, cluster: MockCluster) -> None:
    cluster.produce(TOPIC, numbered(0, 2500))

    async def scene() -> None:
        async with engine_in(tmp_path) as engine, consuming(engine, cluster.address):
            await wait_until_async(lambda: position(engine).next == 2500)
            await engine.empty_all_tables()
            assert pairs(engine, TABLE) == {}
            await wait_until_async(lambda: position(engine).next == 2500)
            assert pairs(engine, TABLE) == dict(numbered(0, 2500))
            assert position(engine).applied == 2500

    run(scene)


@pytest.mark.long
def test_rejected_writes_are_retried_until_they_succeed(
    tmp_path: Path, cluster: MockCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster.produce(TOPIC, numbered(0, 25_000))
    propose_batch, refusals = Engine.propose_batch, []

    async def record_refusals(*arguments: Any, **options: Any) -> Any:
        try:
            return await propose_batch(*arguments, **options)
        except RegattaError as error:
            refusals.append(error)
            raise

    async def scene() -> None:
        async with engine_in(tmp_path) as engine, consuming(engine, cluster.address):
            await wait_until_async(lambda: position(engine).next > 0)
            backlog = engine._driver.backlog
            backlog.add(0, limits.queue_bytes_max, 0)  # the write queue is full
            cluster.produce(TOPIC, numbered(25_000, 50_000))
            await wait_until_async(lambda: len(refusals) >= 2, "a rejected retry")
            assert position(engine).next <= 25_000
            backlog.add(0, -limits.queue_bytes_max, 0)
            await wait_until_async(lambda: position(engine).next == 50_000)
            assert pairs(engine, TABLE) == dict(numbered(0, 50_000))
            assert position(engine).applied == 50_000

    monkeypatch.setattr(Engine, "propose_batch", record_refusals)
    run(scene)


def test_client_without_coordinator_is_recreated(
    tmp_path: Path, cluster: MockCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster.produce(TOPIC, numbered(0, 10))
    monkeypatch.setattr("regatta.kafka.client.coordinator_wait_s_max", 0.5)
    nobody = f"127.0.0.1:{free_port()}"

    async def scene() -> None:
        async with engine_in(tmp_path) as engine, consuming(engine, nobody) as consumer:
            await wait_until_async(lambda: bool(consumer.metrics.topics))  # the client exists
            # Only a new client can pick up the changed address.
            consumer._properties = {**consumer._properties, "bootstrap.servers": cluster.address}
            await wait_until_async(lambda: position(engine).next == 10)

    run(scene)


class Rebalancing:
    """A fake client whose partition is revoked and reassigned between two records.

    librdkafka cannot be forced to do that at a specific moment.
    """

    def __init__(self, consumer: Consumer, stored: int) -> None:
        self.consumer = consumer
        self.assigned: list[TopicPartition] = []
        self.consumer._assignment.on_assign(self, [TopicPartition(TOPIC, 0)])  # type: ignore[arg-type]
        self.consumer._topics[TOPIC].cursors[0].position = stored + 5  # records that are in flight

    def poll(self, timeout: float) -> Message:
        return Message(topic=TOPIC, partition=0, offset=5, key=b"from before", value=b"")

    def consume(self, count: int, timeout: float) -> list[Message]:
        self.consumer._assignment.on_lost(self, [])  # type: ignore[arg-type]
        self.consumer._assignment.on_assign(self, [TopicPartition(TOPIC, 0)])  # type: ignore[arg-type]
        self.assigned = []
        return []

    def assign(self, partitions: list[TopicPartition]) -> None:
        self.assigned = partitions

    def unassign(self) -> None:
        pass

    def resume(self, partitions: list[TopicPartition]) -> None:
        pass


def test_record_fetched_before_rebalance_is_discarded(tmp_path: Path) -> None:
    async def scene() -> None:
        async with engine_in(tmp_path) as engine:
            properties = {**PROPERTIES, "group.id": GROUP}
            loop = asyncio.get_running_loop()
            consumer = Consumer(properties, [TOPIC], engine, loop, lambda *_: {})
            client = Rebalancing(consumer, stored=0)
            assert not consumer._poll(client)  # type: ignore[arg-type]
            assert consumer._flows.feed.is_empty
            assert [place.offset for place in client.assigned] == [OFFSET_BEGINNING]

    run(scene)


TRUNCATED = (
    "Partition log truncation detected at offset 100 (leader epoch 2): broker end offset is {} "
    "(offset leader epoch 2). Reset to INVALID.: Local: Log truncation detected (broker 1)"
)


@pytest.mark.parametrize(
    ("problem", "oldest", "end", "position", "text"),
    [
        (TRUNCATED.format(40), 0, 300, 40, "the brokers lost records 40 to 99"),
        (TRUNCATED.format(40), 60, 300, 60, "the brokers lost records 60 to 99"),
        (TRUNCATED.format(100), 0, 300, 100, ""),  # the position was already moved back
        (TRUNCATED.format(-1), 7, 300, 7, "read from its oldest record"),
        ("Log truncation detected", 7, 300, 7, "read from its oldest record"),
        ("out of range", 0, 300, 100, ""),
        ("out of range", 120, 300, 120, "records 100 to 119 were removed"),
        ("out of range", 7, 50, 7, "ends at 50, but was read up to 100"),
    ],
)
def test_out_of_range_position_moves_to_available_offset(
    problem: str, oldest: int, end: int, position: int, text: str
) -> None:
    found, reported = next_position(problem, 100, oldest, end)
    assert found == position
    assert text in reported
    assert bool(text) == bool(reported)
