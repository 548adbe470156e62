"""Runs a Kafka consumer and an engine in the test's process."""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager

from regatta.config.kafka_properties import TlsFiles
from regatta.kafka.client import client_properties
from regatta.kafka.consumer import Consumer
from regatta.pb.mvcc_pb2 import Command, KeyValue
from regatta.tables.engine import Engine, Position
from tests.integration.kafka.mock_cluster import MockCluster

NOBODY = "127.0.0.1:1"


def properties(
    broker: str = NOBODY, tls: TlsFiles | None = None, timeout_s: float = 10.0, **given: str
) -> dict[str, str]:
    """Return a consumer's properties; an underscore in a name stands for a dot."""
    return client_properties([broker], "group", timeout_s, tls, dotted(given))


def dotted(given: dict[str, str]) -> dict[str, str]:
    return {name.replace("_", "."): value for name, value in given.items()}


TOPIC, TABLE, GROUP = "orders", b"orders", "regatta-test"
PROPERTIES = {
    "enable.auto.commit": False,
    "auto.offset.reset": "error",
    "enable.partition.eof": True,
    "session.timeout.ms": 6000,
    "topic.metadata.refresh.interval.ms": 500,
    "statistics.interval.ms": 500,
}


@asynccontextmanager
async def consuming(
    engine: Engine, address: str, group: str = GROUP, ttl_ms: int = 0
) -> AsyncIterator[Consumer]:
    properties = {**PROPERTIES, "bootstrap.servers": address, "group.id": group}
    loop = asyncio.get_running_loop()
    consumer = Consumer(properties, [TOPIC], engine, loop, lambda *_: {}, {TOPIC: ttl_ms})
    consumer.start()
    try:
        yield consumer
    finally:
        await consumer.stop()


def position(engine: Engine, partition: int = 0) -> Position:
    found = {stored.partition: stored for stored in engine.positions(TABLE)}
    return found.get(partition, Position(TOPIC, partition, 0, 0, 0, b""))


def numbered(begin: int, end: int) -> list[tuple[bytes, bytes]]:
    return [(b"key_%d" % i, b"value_%d" % i) for i in range(begin, end)]


def run(scene: Callable[[], object]) -> None:
    asyncio.run(scene())  # type: ignore[arg-type]


def foreign_batch(previous: int, following: int) -> bytes:
    """Return a batch with one extra key, as another node might propose it."""
    source = Command.Source(topic=TOPIC, partition=0, previous=previous, next=following)
    pair = KeyValue(key=b"foreign", value=b"%d" % previous)
    batch = Command(type=Command.PUT_BATCH, batch=[pair])
    part = Command(type=Command.SEQUENCE, source=source, sequence=[batch])
    return Command(type=Command.SEQUENCE, sequence=[part]).SerializeToString()


def properties_of(cluster: MockCluster) -> dict[str, object]:
    return {**PROPERTIES, "bootstrap.servers": cluster.address, "group.id": GROUP}


NODES = (1, 2, 3)
RECORD_COUNT = 500  # per partition


def pairs_of(partition: int) -> dict[bytes, bytes]:
    return {b"%d/%d" % (partition, number): b"value" for number in range(RECORD_COUNT)}
