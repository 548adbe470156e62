"""Consumes topics that have settings, and inspects the outcome."""

import asyncio
import subprocess
import urllib.request
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from regatta.config.topic_settings import TopicSettings
from regatta.kafka.consumer import Consumer
from regatta.kafka.descriptions import Describe, Description
from regatta.tables.engine import Engine
from testing.broker import Broker
from testing.daemon import Daemon
from testing.waiting import TIMEOUT_S, wait_until_async
from tests.integration.kafka.consuming import TOPIC, properties_of
from tests.integration.kafka.decoding import PLACEHOLDER
from tests.integration.kafka.faults import TopicDaemon
from tests.integration.kafka.mock_cluster import MockCluster
from tests.unit.cluster.replica.nodes import pairs

TABLE = b"table"
JSON = TopicSettings(TOPIC, "table", "json", "json")
TRUNCATE = (None, b'{"op": "t"}')


@asynccontextmanager
async def consuming(
    engine: Engine,
    cluster: MockCluster | Broker,
    *topics: TopicSettings,
    url: str = "",
    ttl_ms: int = 0,
    group: str = "",
    description: Description | None = None,
    describe: Describe | None = None,
) -> AsyncIterator[Consumer]:
    """Run a consumer, by default in a new group, which the mock broker joins sooner."""
    properties = properties_of(cluster) | {"group.id": group or repr((topics, ttl_ms))}
    names, loop = [topic.topic for topic in topics], asyncio.get_running_loop()
    described = dict.fromkeys(names, description) if description else {}
    describe = describe or (lambda *_, **__: described)
    consumer = Consumer(
        properties, names, engine, loop, describe, {TOPIC: ttl_ms}, topics, {"url": url}
    )
    consumer.start()
    try:
        yield consumer
    finally:
        await consumer.stop()


async def wait_for(engine: Engine, expected: dict[bytes, bytes], table: bytes = TABLE) -> None:
    await wait_until_async(
        lambda: table in engine.tables and pairs(engine, table) == expected,
        lambda: pairs(engine, table),
    )


async def blocked(consumer: Consumer, cause: str) -> str:
    """Wait until the first topic reports an obstacle, and return its description."""
    await wait_until_async(lambda: consumer.metrics.topics[0].obstacle == cause)
    return consumer.metrics.topics[0].problem


def counts(engine: Engine) -> tuple[int, int]:
    stored = engine.positions(TABLE)
    return sum(one.applied for one in stored), sum(one.skipped for one in stored)


def row(number: int) -> tuple[bytes, bytes]:
    return b'{"id": %d}' % number, b'{"op": "c", "after": {"id": %d}}' % number


def rows(*numbers: int) -> dict[bytes, bytes]:
    return {b"%d" % number: b'{"id":%d}' % number for number in numbers}


def record(key: bytes, number: int, big: str = PLACEHOLDER) -> tuple[bytes, bytes]:
    return key, b'{"n":%d,"big":"%b"}' % (number, big.encode())


def run(node: TopicDaemon, *words: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        node.asking(*words),
        capture_output=True,
        text=True,
        timeout=TIMEOUT_S,
        stdin=subprocess.DEVNULL,
    )


def page(node: Daemon, path: str) -> str:
    with urllib.request.urlopen(f"http://127.0.0.1:{node.rest_port}{path}") as response:
        return response.read().decode()
