"""Records of a topic expire by their timestamps, however they come into the table."""

import asyncio
import time
from collections.abc import Callable
from pathlib import Path

import pytest
from confluent_kafka import Producer

from regatta.kafka.refill import Refill
from testing.broker import Broker
from testing.nodes import wait_until
from tests.kafka.faults import TopicDaemon
from tests.kafka.mock_cluster import MockCluster
from tests.kafka.test_consumer import TABLE
from tests.kafka.test_consumer import TOPIC
from tests.kafka.test_consumer import consuming
from tests.kafka.test_consumer import position
from tests.kafka.test_consumer import run
from tests.kafka.test_consumer import until
from tests.kafka.test_refill import properties_of
from tests.replica.deadlines import content_of
from tests.replica.nodes import engine_in
from tests.replica.nodes import pairs

HOUR_MS = 3_600_000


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
    ):
        cluster.produce(TOPIC, [(key, value)], time_ms=now_ms - age_ms)
    expected = [(now_ms + HOUR_MS // 2, b"renewed"), (now_ms + HOUR_MS, b"new")]

    async def scene() -> None:
        async with (
            engine_in(tmp_path) as engine,
            consuming(engine, cluster.address, ttl_ms=HOUR_MS),
        ):
            await until(lambda: position(engine).next == 6)
            if is_refilled:
                loop, stored = asyncio.get_running_loop(), engine.positions(TABLE)
                properties = properties_of(cluster)
                refill = Refill(engine, loop, properties, stored, b"", 1e9, ttl_ms=HOUR_MS)
                await until(lambda: refill.is_over)
            await until(lambda: b"old" not in pairs(engine, TABLE))
            assert content_of(engine, TABLE).deadlines == expected

    run(scene)


def test_a_daemon_forgets_the_old_records_of_a_real_broker(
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


def test_records_without_a_time_to_live_have_no_end(tmp_path: Path) -> None:
    cluster = MockCluster()
    cluster.produce(TOPIC, [(b"old", b"1")], time_ms=1)

    async def scene() -> None:
        async with engine_in(tmp_path) as engine, consuming(engine, cluster.address):
            await until(lambda: position(engine).next == 1)
            assert content_of(engine, TABLE).deadlines == []
            assert pairs(engine, TABLE) == {b"old": b"1"}

    run(scene)
