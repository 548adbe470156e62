"""Records expire by their timestamps, whether they are consumed or refilled."""

import asyncio
import time
from collections.abc import Callable
from pathlib import Path

import pytest
from confluent_kafka import Producer

from regatta.base import limits
from regatta.kafka._topic_batch import Cursor, encode
from regatta.kafka.contents import TopicContents
from regatta.kafka.refill import Refill
from regatta.kafka.ttl import NO_TTL, SEVERAL, UNKNOWN, StoredTtls
from regatta.tables.engine import Position
from testing.broker import Broker
from testing.waiting import wait_until, wait_until_async
from tests.integration.kafka.batch_model import UNBOUNDED, command_of, cursors_of, record
from tests.integration.kafka.consuming import TABLE, TOPIC, consuming, position, properties_of, run
from tests.integration.kafka.faults import TopicDaemon
from tests.integration.kafka.mock_cluster import MockCluster
from tests.unit.cluster.replica.nodes import engine_in, pairs
from tests.unit.cluster.replica.ttls import content_of

HOUR_MS = 3_600_000


@pytest.mark.long
@pytest.mark.parametrize("is_refilled", [False, True])
def test_records_expire_by_their_timestamps(tmp_path: Path, *, is_refilled: bool) -> None:
    cluster, now_ms = MockCluster(), int(time.time() * 1000)
    for key, value, age_ms in (
        (b"old", b"1", 2 * HOUR_MS),
        (b"renewed", b"1", 2 * HOUR_MS),
        (b"renewed", b"2", HOUR_MS // 2),
        (b"new", b"1", 0),
        (b"gone", b"1", 0),
        (b"gone", None, 0),
        (b"replaced", b"1", 0),
        (b"replaced", b"2", 2 * HOUR_MS),
        (b"no timestamp", b"1", now_ms + 1),
    ):
        cluster.produce(TOPIC, [(key, value)], time_ms=now_ms - age_ms)
    expected = [(now_ms + HOUR_MS // 2, b"renewed"), (now_ms + HOUR_MS, b"new")]

    async def scene() -> None:
        async with (
            engine_in(tmp_path) as engine,
            consuming(engine, cluster.address, ttl_ms=HOUR_MS),
        ):
            await wait_until_async(lambda: position(engine).next == 9)
            if is_refilled:
                loop, stored = asyncio.get_running_loop(), engine.positions(TABLE)
                properties = properties_of(cluster)
                refill = Refill(engine, loop, properties, stored, b"", 1e9, ttl_ms=HOUR_MS)
                await wait_until_async(lambda: refill.is_over)
            assert pairs(engine, TABLE).keys() == {b"renewed", b"new", b"no timestamp"}
            assert position(engine).ttl_ms == HOUR_MS
            assert content_of(engine, TABLE).deadlines == expected

    run(scene)


def test_microsecond_timestamp_gets_valid_ttl() -> None:
    now_ms = 1_800_000_000_000
    messages, cursor = [record(b"a", time_ms=now_ms * 1000)], Cursor(TOPIC, 0)
    cursor.ttl_ms = HOUR_MS
    [batch] = encode(messages, cursors_of(cursor), UNBOUNDED, now_ms=now_ms).batches
    [refilled] = TopicContents(TOPIC, [0], b"", HOUR_MS).add(messages, now_ms)
    for put in command_of(batch).sequence[0].sequence[0], refilled:
        assert put.batch[0].deadline_ms - now_ms == limits.ttl_ms_max - 24 * HOUR_MS


def test_daemon_expires_old_records_from_real_broker(
    broker: Broker, daemon_of: Callable[..., TopicDaemon], topic: str
) -> None:
    broker.create_topic(topic)
    producer, now_ms = Producer({"bootstrap.servers": broker.address}), int(time.time() * 1000)
    for key, age_ms in (b"old", 2 * HOUR_MS), (b"new", 0):
        producer.produce(topic, b"1", key, timestamp=now_ms - age_ms)
    assert producer.flush(60) == 0
    daemon = daemon_of([topic], f"--kafka.ttl={topic}=1h")
    daemon.start()
    wait_until(lambda: daemon.table(topic) == {b"new": b"1"}, "the old record is gone")


def test_records_without_ttl_do_not_expire(tmp_path: Path) -> None:
    cluster = MockCluster()
    cluster.produce(TOPIC, [(b"old", b"1")], time_ms=1)

    async def scene() -> None:
        async with engine_in(tmp_path) as engine, consuming(engine, cluster.address):
            await wait_until_async(lambda: position(engine).next == 1)
            assert content_of(engine, TABLE).deadlines == []
            assert pairs(engine, TABLE) == {b"old": b"1"}

    run(scene)


@pytest.mark.long
@pytest.mark.parametrize(
    ("before_ms", "after_ms"), [(0, HOUR_MS), (HOUR_MS, 2 * HOUR_MS), (HOUR_MS, 0)]
)
def test_changed_ttl_is_reported_until_table_is_reloaded(
    tmp_path: Path, caplog: pytest.LogCaptureFixture, before_ms: int, after_ms: int
) -> None:
    cluster, now_ms = MockCluster(), int(time.time() * 1000)
    cluster.produce(TOPIC, [(b"first", b"1")], time_ms=now_ms)

    async def scene() -> None:
        async with engine_in(tmp_path) as engine:
            async with consuming(engine, cluster.address, "a", before_ms) as consumer:
                await wait_until_async(lambda: position(engine).next == 1)
                consumer._stored.compare_ttls()
                assert "--kafka.ttl" not in consumer.notice + caplog.text
            cluster.produce(TOPIC, [(b"second", b"1")], time_ms=now_ms)
            async with consuming(engine, cluster.address, "b", after_ms):
                await wait_until_async(lambda: position(engine).next == 2)
        caplog.clear()
        async with (
            engine_in(tmp_path) as engine,
            consuming(engine, cluster.address, "c", after_ms) as consumer,
        ):
            await wait_until_async(
                lambda: any(topic.ttl_differs for topic in consumer.metrics.topics)
            )
            assert "--kafka.ttl" in consumer.notice
            assert f"regatta tables refill {TOPIC}" in caplog.text
            assert pairs(engine, TABLE).keys() == {b"first", b"second"}
            await engine.tables.delete(TABLE)
            await wait_until_async(lambda: position(engine).next == 2 and not consumer.notice)
            expiring = [(now_ms + after_ms, key) for key in (b"first", b"second") if after_ms]
            assert content_of(engine, TABLE).deadlines == expiring

    run(scene)


@pytest.mark.parametrize(
    ("stored_ms", "has_expiries", "ttl_ms", "differs"),
    [
        (5, True, 5, False),
        (NO_TTL, False, 0, False),
        (SEVERAL, True, 5, True),
        # Positions stored by an older version:
        (UNKNOWN, False, 0, False),
        (UNKNOWN, False, 5, True),
        (UNKNOWN, True, 0, True),
        (UNKNOWN, True, 5, False),
        (UNKNOWN, None, 5, False),
    ],
)
def test_stored_ttl_is_compared_with_flag(
    stored_ms: int, has_expiries: bool | None, ttl_ms: int, differs: bool
) -> None:
    positions = [Position(TOPIC, 0, 9, 9, 0, b"", ttl_ms=stored_ms)]
    ttls = StoredTtls(positions, ttl_ms, has_expiries=has_expiries)
    assert ttls.differs == differs
    assert ttls.after_records(0) == (SEVERAL if differs else ttl_ms or NO_TTL)
    assert ttls.after_records(1) == (ttl_ms or NO_TTL)
