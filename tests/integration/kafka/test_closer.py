"""A commit that never gets a response delays neither a new client nor the node's shutdown."""

import asyncio
import math
import threading
from contextlib import asynccontextmanager

import pytest

import regatta.kafka.closer
import regatta.kafka.consumer
from regatta.base.errors import Unavailable
from testing.waiting import TIMEOUT_S, wait_until_async
from tests.integration.kafka.consuming import PROPERTIES, consuming, numbered, position, run
from tests.integration.kafka.mock_cluster import MockCluster
from tests.unit.cluster.replica.nodes import engine_in

pytestmark = pytest.mark.long


def is_closing():
    return any(thread.name == "regatta-kafka-close" for thread in threading.enumerate())


@pytest.fixture
def with_paused_broker(tmp_path, broker, writer, topic, monkeypatch):
    """Return a context with an engine and a consumer that has not committed its ten records."""
    monkeypatch.setattr(regatta.kafka.closer, "close_s_max", 0.1)
    monkeypatch.setattr(regatta.kafka.consumer, "upkeep_s", math.inf)
    # No request times out before the test does.
    monkeypatch.setitem(PROPERTIES, "session.timeout.ms", 300_000)
    monkeypatch.setitem(PROPERTIES, "socket.timeout.ms", 300_000)
    monkeypatch.setattr("tests.integration.kafka.consuming.TOPIC", topic)
    monkeypatch.setattr("tests.integration.kafka.consuming.TABLE", topic.encode())
    broker.create_topic(topic)
    for key, value in numbered(0, 10):
        writer.send(topic, 0, key, value)
    writer.flush()

    @asynccontextmanager
    async def context():
        async with engine_in(tmp_path) as engine, consuming(engine, broker.address, topic) as one:
            await wait_until_async(lambda: one._topics[topic].uncommitted() == {0: 10})
            broker.pause()
            try:
                yield engine, one
                assert is_closing()
            finally:
                broker.resume()
            await wait_until_async(lambda: not is_closing(), "the old client is closed")
        assert broker.committed(topic, topic) == {0: 10}

    return context


def test_consumer_stops_while_its_commit_gets_no_response(with_paused_broker):
    async def scene():
        async with with_paused_broker() as (_, consumer):
            await asyncio.wait_for(consumer.stop(), TIMEOUT_S)

    run(scene)


def test_client_is_replaced_while_its_commit_gets_no_response(
    with_paused_broker, topic, monkeypatch
):
    cluster = MockCluster()
    cluster.produce(topic, numbered(0, 20))

    async def scene():
        async with with_paused_broker() as (engine, consumer):
            consumer._upkeep_at_s = 0.0
            await wait_until_async(lambda: not consumer._topics[topic].uncommitted())
            # Only a new client can pick up the changed address.
            consumer._properties = {**consumer._properties, "bootstrap.servers": cluster.address}
            losses = [Unavailable("the client has lost all brokers")]

            def check_brokers(_):
                if losses:
                    raise losses.pop()

            monkeypatch.setattr(regatta.kafka.consumer, "check_brokers", check_brokers)
            await wait_until_async(lambda: position(engine).next == 20)

    run(scene)
