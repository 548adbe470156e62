"""Tests with a real broker whose topic loses or removes records between a node's reads."""

import asyncio
import signal
import time
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path

import pytest

import regatta.kafka.descriptions
import regatta.kafka.topic
from regatta.base.errors import Outcome, Unavailable
from regatta.cluster.replica.table_commands import quota_command
from regatta.config.topic_settings import TopicSettings
from regatta.kafka.client import BrokerAdmin, client_properties
from regatta.kafka.consumer import Consumer
from regatta.kafka.descriptions import describe
from regatta.kafka.refill import Refill, needs_refill
from regatta.kafka.refills import Refills
from regatta.pb.members_pb2 import PENDING_REFILLS
from regatta.tables.engine import Engine, Position
from testing.broker import COMPACTED, Broker
from testing.waiting import wait_until, wait_until_async
from tests.integration.kafka.decoded_topics import consuming
from tests.integration.kafka.faults import Scene, TopicDaemon
from tests.integration.kafka.reading import read
from tests.integration.kafka.records import Account, Pair, Writer
from tests.unit.cluster.replica.neighbours import Neighbours
from tests.unit.cluster.replica.nodes import engine_in, pairs

pytestmark = pytest.mark.long

SMALL_BATCHES = {"batch.num.messages": 50}
MARKERS_S = 5.0  # the minimum tombstone retention that consumers assume in these tests


def numbered(name: str, count: int) -> list[Pair]:
    return [(b"%s %d" % (name.encode(), number), b"value") for number in range(count)]


@pytest.mark.parametrize("is_running", [True, False], ids=["running", "stopped"])
def test_consumer_recovers_when_broker_loses_newest_records(
    broker: Broker,
    daemon_of: Callable[..., TopicDaemon],
    topic: str,
    account: Account,
    is_running: bool,
) -> None:
    broker.create_topic(topic)
    Writer(broker.address, account, SMALL_BATCHES).send_all(topic, 0, numbered("old", 1_000))
    daemon = daemon_of([topic])
    daemon.start()
    Scene(broker, daemon, account).wait_until_consumed(topic)
    if is_running:  # otherwise it could find the new log while that is still shorter
        daemon.process.send_signal(signal.SIGSTOP)
    else:
        assert daemon.stop() == 0
    lose_half(broker, topic)
    # Write more than were lost, so that the stored position is also valid in the new log.
    Writer(broker.address, account, SMALL_BATCHES).send_all(topic, 0, numbered("new", 2_000))
    if is_running:
        daemon.process.send_signal(signal.SIGCONT)
    else:
        daemon.start()
    expected = dict(numbered("old", 1_000) + numbered("new", 2_000))
    wait_until(lambda: daemon.table(topic) == expected, lambda: daemon.stderr)
    daemon.wait_for_line("partition 0: the brokers lost records ")
    daemon.wait_for_line("to 999 after they were read")
    assert daemon.stop() == 0


@asynccontextmanager
async def member_in(directory: Path) -> AsyncIterator[Engine]:
    """Run a cluster of two nodes, and yield the first."""
    nodes = Neighbours(directory, (1, 2))
    await nodes.start(1, 2)
    try:
        yield nodes.engines[1]
    finally:
        await nodes.close()


class Node:
    """A node that consumes one compacted topic, in this process."""

    def __init__(
        self, directory: Path, broker: Broker, topic: str, missing_features: int = 0
    ) -> None:
        self.refill_count = 0  # refills during the last run
        self.needs_refill = False  # as stored after the last run
        self.table, self.engine_in = topic.encode(), engine_in
        self._directory, self._topic, self._missing_features = directory, topic, missing_features
        self.properties = client_properties([broker.address], f"of-{topic}", 10.0, None, {})

    def run_until(self, is_done: Callable[[Engine], bool]) -> None:
        asyncio.run(self._run_until(is_done))

    def set_quota(self, key_count: int) -> None:
        async def propose() -> None:
            async with self.engine_in(self._directory) as engine:
                replica = await engine.tables.for_write(self.table)
                command = quota_command(0, key_count).SerializeToString()
                await engine.propose(replica, command, adds_data=False)

        asyncio.run(propose())

    async def _run_until(self, is_done: Callable[[Engine], bool]) -> None:
        async with self.engine_in(self._directory) as engine:
            engine.peers.all_have = lambda wanted: not wanted & self._missing_features
            admin = BrokerAdmin(self.properties)
            consumer = Consumer(
                *(self.properties, [self._topic], engine, asyncio.get_running_loop()),
                partial(describe, admin),
            )
            consumer.start()
            try:
                await wait_until_async(lambda: is_done(engine), 60.0)
            finally:
                await consumer.stop()
            self.refill_count = consumer._topics[self._topic].refill_count
            self.needs_refill = needs_refill(engine.positions(self.table))


def lose_half(broker: Broker, topic: str) -> None:
    broker.kill_9()
    broker.lose_records(topic)
    broker.start()


def lose_applied_records(node, broker, topic, account, new_count=1_000) -> dict:
    """Make the broker replace records that the node has applied; return the topic's pairs."""
    Writer(broker.address, account, SMALL_BATCHES).send_all(topic, 0, numbered("old", 1_000))
    node.run_until(
        lambda engine: any(position.next == 1_000 for position in engine.positions(node.table))
    )
    lose_half(broker, topic)
    Writer(broker.address, account).send_all(topic, 0, numbered("new", new_count))
    kept = {record.key: record.value for record in read(broker.address, topic, 2_000, timeout_s=2)}
    assert new_count < len(kept) < 990 + new_count
    return kept


@pytest.mark.parametrize("start", [engine_in, member_in])
@pytest.mark.parametrize("restarts", [False, True], ids=["running", "restarted"])
def test_compacted_topic_table_drops_records_lost_by_broker(
    tmp_path, monkeypatch, broker, topic, account, restarts, start
) -> None:
    monkeypatch.setattr(regatta.kafka.descriptions, "interval_s", 0.3)
    node = Node(tmp_path, broker, topic)
    node.engine_in = start
    broker.create_topic(topic, config={"cleanup.policy": "compact"})
    kept = lose_applied_records(node, broker, topic, account)
    if restarts:
        with monkeypatch.context() as patched:
            patched.setattr(Refills, "start_if_incomplete", lambda *_: None)
            node.run_until(lambda engine: len(pairs(engine, node.table)) == 2_000)
    node.run_until(lambda engine: pairs(engine, node.table) == kept)
    assert node.refill_count == 1
    assert not node.needs_refill


@pytest.mark.parametrize(
    ("policy", "features"),
    [("delete", 0), ("compact,delete", 0), ("compact", PENDING_REFILLS)],
    ids=["delete", "compact,delete", "older member"],
)
def test_loss_is_stored_only_for_a_refill_and_with_all_members(
    tmp_path, monkeypatch, broker, topic, account, policy, features
) -> None:
    monkeypatch.setattr(Refills, "start_if_incomplete", lambda *_: None)
    node = Node(tmp_path, broker, topic, missing_features=features)
    broker.create_topic(topic, config={"cleanup.policy": policy})
    lose_applied_records(node, broker, topic, account)
    node.run_until(lambda engine: len(pairs(engine, node.table)) == 2_000)
    assert not node.needs_refill


def test_second_loss_before_any_new_record_is_noticed(
    tmp_path, monkeypatch, broker, topic, account
) -> None:
    monkeypatch.setattr(Refills, "start_if_incomplete", lambda *_: None)
    node = Node(tmp_path, broker, topic)
    broker.create_topic(topic, config={"cleanup.policy": "compact"})
    lose_applied_records(node, broker, topic, account)
    node.set_quota(1_000)  # holds back the new records
    node.run_until(lambda engine: 0 < engine.positions(node.table)[0].next < 1_000)
    node.set_quota(0)
    broker.kill_9()
    for _ in range(2):
        broker.lose_records(topic)
    broker.start()
    Writer(broker.address, account).send_all(topic, 0, numbered("last", 1_000))
    node.run_until(lambda engine: len(pairs(engine, node.table)) == 2_000)


def test_loss_after_a_refill_with_transactions_is_noticed(tmp_path, broker, topic, account) -> None:
    node = Node(tmp_path, broker, topic)
    broker.create_topic(topic)
    writer = Writer(broker.address, account, {"transactional.id": topic})
    for name, count in ("kept", 1), ("lost", 100):
        with writer.transaction():
            writer.send_all(topic, 0, numbered(name, count))

    async def refill() -> None:
        async with engine_in(tmp_path) as engine:
            start = [Position(topic, 0, 0, 0, 0, b"")]
            given = asyncio.get_running_loop(), node.properties, start, b"", 1e9
            running = Refill(engine, *given, distrusts_table=True)
            assert (await asyncio.wrap_future(running.result)).key_count == 101

    assert len(read(broker.address, topic, 101)) == 101  # the last marker is written
    asyncio.run(refill())
    lose_half(broker, topic)
    Writer(broker.address, account).send_all(topic, 0, numbered("new", 200))
    node.run_until(lambda engine: len(pairs(engine, node.table)) == 301)


def test_table_is_refilled_if_lost_records_fill_its_quota(
    tmp_path, monkeypatch, broker, topic, account
) -> None:
    monkeypatch.setattr(regatta.kafka.descriptions, "interval_s", 0.3)
    node, start = Node(tmp_path, broker, topic), Refills.start_if_incomplete
    broker.create_topic(topic, config={"cleanup.policy": "compact"})
    kept = lose_applied_records(node, broker, topic, account, new_count=10)

    def start_once_blocked(refills, blocked, stored) -> None:
        if blocked.lacks_space:
            start(refills, blocked, stored)

    node.set_quota(1_000)
    monkeypatch.setattr(Refills, "start_if_incomplete", start_once_blocked)
    node.run_until(lambda engine: pairs(engine, node.table) == kept)


def test_refill_without_brokers_is_not_in_doubt(tmp_path, broker, topic) -> None:
    async def refill() -> None:
        settings = TopicSettings(topic, topic)
        async with engine_in(tmp_path) as engine, consuming(engine, broker, settings) as consumer:
            await consumer.refill(topic.encode())

    broker.kill_9()
    with pytest.raises(Unavailable, match="no Kafka broker responds") as raised:
        asyncio.run(refill())
    assert raised.value.outcome is Outcome.NOT_APPLIED


def drop_markers(broker: Broker, writer: Writer, topic: str) -> None:
    """Write records until the broker's log cleaner has removed all tombstones."""

    def have_gone() -> bool:
        for _ in range(2):  # rolls the segment; only closed segments are cleaned
            writer.send_all(topic, 0, [(b"last", b"value")])
        oldest = {"auto.offset.reset": "earliest"}
        found = read(broker.address, topic, 10_000, properties=oldest, timeout_s=1.0)
        return not any(record.value is None for record in found)

    wait_until(have_gone, "the tombstones are removed")


def test_table_is_refilled_if_tombstones_are_removed_while_node_is_down(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, broker: Broker, topic: str, writer: Writer
) -> None:
    monkeypatch.setattr(regatta.kafka.topic, "markers_s_min", MARKERS_S)
    monkeypatch.setattr(regatta.kafka.descriptions, "interval_s", 0.3)
    table, node = topic.encode(), Node(tmp_path, broker, topic)
    broker.create_topic(topic, config=COMPACTED | {"delete.retention.ms": "1000"})
    writer.send_all(topic, 0, numbered("kept", 100) + numbered("gone", 100))
    node.run_until(lambda engine: any(position.complete_ms for position in engine.positions(table)))
    stopped_s = time.monotonic()
    writer.send_all(topic, 0, [(key, None) for key, _ in numbered("gone", 100)])
    drop_markers(broker, writer, topic)
    time.sleep(max(0.0, stopped_s + MARKERS_S + 1 - time.monotonic()))

    expected = dict([*numbered("kept", 100), (b"last", b"value")])
    counts: list[int] = []  # key counts as seen by readers

    def is_filled_anew(engine: Engine) -> bool:
        found = pairs(engine, table)
        counts.append(len(found))
        return found == expected

    node.run_until(is_filled_anew)
    assert node.refill_count == 1
    # Until it is replaced, the old table applies new records and keeps the deleted keys.
    assert counts[-2] == 201
    assert set(counts) <= {200, 201, 101}

    complete_ms = regatta.kafka.descriptions.unix_ms()
    node.run_until(lambda engine: engine.positions(table)[0].complete_ms > complete_ms)
    assert node.refill_count == 0
