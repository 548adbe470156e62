"""Nodes consume topics that have settings, with a stand-in for the schema registry."""

import asyncio
import json
from collections.abc import Iterator
from pathlib import Path

import pytest
from confluent_kafka import Producer

from regatta.base.errors import FailedPrecondition
from regatta.config.topic_settings import TopicSettings
from regatta.pb.members_pb2 import DECODED_TOPICS
from regatta.tables.engine import Engine
from regatta_client import InvalidArgument
from testing.broker import Broker
from testing.daemon import Certificate
from testing.schema_registry import StandInRegistry
from testing.serializing import avro_record, avro_writer
from testing.waiting import TIMEOUT_S, wait_until, wait_until_async
from tests.integration.kafka.consuming import NODES, TOPIC
from tests.integration.kafka.decoded_topics import (
    JSON,
    TABLE,
    TRUNCATE,
    blocked,
    consuming,
    counts,
    page,
    row,
    rows,
    run,
    wait_for,
)
from tests.integration.kafka.faults import TopicDaemon
from tests.integration.kafka.mock_cluster import MockCluster
from tests.integration.replication.clusters import Site, sites
from tests.unit.cluster.replica.neighbours import Neighbours
from tests.unit.cluster.replica.nodes import engine_in, pairs

pytestmark = pytest.mark.long

SESSION = "--kafka.property=session.timeout.ms=6000"  # the mock broker is slow to join


@pytest.fixture
def cluster() -> MockCluster:
    return MockCluster()


def test_raw_table_is_decoded_by_a_confirmed_refill(
    tmp_path: Path, certificate: Certificate, cluster: MockCluster
) -> None:
    with StandInRegistry(credentials="user:hunter2") as registry:
        key = avro_writer(registry, avro_record("Key", id="int"))
        value = avro_writer(registry, avro_record("Row", name="string"))
        raw = {key({"id": 42}): value({"name": "Ada"}), key({"id": 43}): value({"name": "Bo"})}
        cluster.produce(TOPIC, list(raw.items()))
        with TopicDaemon(tmp_path, certificate, cluster.address, [TOPIC], SESSION) as node:
            wait_until(lambda: node.table(TOPIC) == raw)
            assert node.stop() == 0
            assert node.stderr.count("seem to be in Schema Registry framing") == 1
            node.flags += (
                "--kafka.group-id=another",
                f"--kafka.topic-setting={TOPIC}.format=avro",
                f"--kafka.registry-url={registry.url}",
                "--kafka.registry-property=basic.auth.user.info=user:hunter2",
            )
            cluster.produce(TOPIC, [(key({"id": 43}), None)])
            node.start()
            wait_until(lambda: "regatta tables refill" in page(node, "/readyz"))
            metric = f'regatta_kafka_blocked{{reason="settings",topic="{TOPIC}"}} 1.0'
            wait_until(lambda: metric in page(node, "/metrics"))
            assert f"BLOCKED: topic {TOPIC}: stopped, since table" in run(node, "status").stdout
            [problem] = json.loads(run(node, "status", "-o=json").stdout)["topic_problems"]
            assert (problem["table"], problem["reason"]) == (TOPIC, "settings")
            health = run(node, "status", "--all")
            assert (health.returncode, "tables refill" in health.stdout) == (1, True)
            assert "Add --yes" in run(node, "tables", "refill", TOPIC).stderr
            assert node.table(TOPIC) == raw
            [done] = json.loads(run(node, "tables", "refill", TOPIC, "--yes", "-o=json").stdout)
            assert done == {
                "name": TOPIC,
                "previous_key_count": 2,
                "key_count": 1,
                "skipped_count": 0,
            }
            assert json.loads(run(node, "get", TOPIC, "42").stdout) == {"name": "Ada"}
            cluster.produce(TOPIC, [(key({"id": 44}), value({"name": "Cy"}))])
            wait_until(lambda: node.table(TOPIC).keys() == {b"42", b"44"})
            assert "refill" not in page(node, "/readyz")
            assert run(node, "status", "--all").returncode == 0
            assert "hunter2" not in node.stderr + run(node, "status", "-o=json").stdout


@pytest.mark.parametrize("outage", ["down", "silent"])
def test_topic_waits_for_registry_while_others_continue(
    tmp_path: Path, cluster: MockCluster, registry: StandInRegistry, outage: str
) -> None:
    old, new = avro_writer(registry, "int"), avro_writer(registry, "string")
    topics = (
        TopicSettings(TOPIC, "table", "raw", "avro", skips_errors=True),
        TopicSettings("b", "b", "raw", "avro"),
    )
    cluster.produce(TOPIC, [(b"a", old(1))])
    cluster.produce("b", [(b"a", old(1))])

    async def scene() -> None:
        async with (
            engine_in(tmp_path) as engine,
            consuming(engine, cluster, *topics, url=registry.url) as consumer,
        ):
            await wait_for(engine, {b"a": b"1"})
            await wait_for(engine, {b"a": b"1"}, b"b")
            registry.stop() if outage == "down" else registry.is_responding.clear()
            cluster.produce(TOPIC, [(b"b", old(2)), (b"c", new("3")), (b"d", old(4))])
            assert "partition 0, offset 2: schema 2" in await blocked(consumer, "registry")
            assert consumer.notice == "1 topic is waiting for the Schema Registry: see the log"
            cluster.produce("b", [(b"a", old(2))])
            await wait_for(engine, {b"a": b"2"}, b"b")
            await wait_for(engine, {b"a": b"1", b"b": b"2"})
            registry.start() if outage == "down" else registry.is_responding.set()
            await wait_for(engine, {b"a": b"1", b"b": b"2", b"c": b'"3"', b"d": b"4"})
            await wait_until_async(lambda: not consumer.notice)
            assert counts(engine) == (4, 0)

    asyncio.run(scene())


def test_refill_that_fails_before_the_swap_is_not_in_doubt(
    tmp_path: Path, certificate: Certificate, cluster: MockCluster, registry: StandInRegistry
) -> None:
    cluster.produce(TOPIC, [(b"a", avro_writer(registry, "int")(1))])
    flags = (
        f"--kafka.topic-setting={TOPIC}.value-format=avro",
        f"--kafka.registry-url={registry.url}",
    )
    with TopicDaemon(tmp_path, certificate, cluster.address, [TOPIC], SESSION, *flags) as node:
        wait_until(lambda: node.table(TOPIC) == {b"a": b"1"})
        registry.stop()
        problem = run(node, "tables", "refill", TOPIC, "--yes").stderr
        assert "gave up waiting for the Schema Registry" in problem
        assert problem.endswith("nothing was written\n")
        assert node.table(TOPIC) == {b"a": b"1"}


def test_bad_record_stops_topic_until_it_may_be_skipped(
    tmp_path: Path, cluster: MockCluster, caplog: pytest.LogCaptureFixture
) -> None:
    cluster.produce(TOPIC, [(b"1", b"1"), (b"2", b"{"), (b"3", b"3")])

    async def scene() -> None:
        async with engine_in(tmp_path) as engine:
            async with consuming(engine, cluster, JSON) as consumer:
                assert "offset 1, which cannot be decoded" in await blocked(consumer, "record")
                with pytest.raises(FailedPrecondition, match="the refill stopped at partition 0"):
                    await consumer.refill(TABLE)
                with engine.snapshot() as snapshot:
                    assert snapshot.restoring(snapshot.find(TABLE).group) is None
                await wait_for(engine, {b"1": b"1"})
            async with consuming(engine, cluster, JSON._replace(skips_errors=True)) as consumer:
                await wait_for(engine, {b"1": b"1", b"3": b"3"})
                assert counts(engine) == (2, 1)
                assert "offset 1: its value cannot be read as json" in caplog.text
                assert await consumer.refill(TABLE) == (2, 2, 1)

    asyncio.run(scene())


@pytest.mark.smoke
def test_partitions_are_merged_by_decoded_key(tmp_path: Path, cluster: MockCluster) -> None:
    # The later record is in another partition, and its key has other bytes.
    for number, (old, new) in enumerate([(0, 3), (3, 0)]):
        cluster.produce(TOPIC, [(b'{"id":%d}' % number, b'"old"')], old, 1_000 + number)
        cluster.produce(TOPIC, [(b'{ "id": %d }' % number, b'"new"')], new, 5_000 - 4_500 * number)

    async def scene() -> None:
        async with engine_in(tmp_path) as engine, consuming(engine, cluster, JSON) as consumer:
            await wait_until_async(
                lambda: sum(position.next for position in engine.positions(TABLE)) == 4
            )
            expected = {b"0": b'"new"', b"1": b'"old"'}
            assert pairs(engine, TABLE) == expected
            await consumer.refill(TABLE)
            assert pairs(engine, TABLE) == expected

    asyncio.run(scene())


def test_truncate_stops_topic_with_several_partitions(tmp_path: Path, cluster: MockCluster) -> None:
    cluster.produce(TOPIC, [row(1), TRUNCATE, row(2)])
    settings = JSON._replace(is_debezium=True, skips_errors=True)

    async def scene() -> None:
        async with engine_in(tmp_path) as engine:
            async with consuming(engine, cluster, settings) as consumer:
                assert "several partitions" in await blocked(consumer, "truncate")
                await wait_for(engine, rows(1))
            async with consuming(engine, cluster, settings._replace(skips_truncates=True)):
                await wait_for(engine, rows(1, 2))

    asyncio.run(scene())


def test_refill_applies_changed_ttl(tmp_path: Path, cluster: MockCluster) -> None:
    cluster.produce(TOPIC, [(b"1", b"1")], time_ms=1_000)
    cluster.produce(TOPIC, [(b"2", b"2")])

    async def scene() -> None:
        async with engine_in(tmp_path) as engine:
            async with consuming(engine, cluster, JSON):
                await wait_for(engine, {b"1": b"1", b"2": b"2"})
            async with consuming(engine, cluster, JSON, ttl_ms=3_600_000) as consumer:
                await wait_until_async(lambda: consumer.metrics.topics[0].lag == 0)
                assert "TTL" in consumer.notice
                assert await consumer.refill(TABLE) == (2, 1, 0)
                cluster.produce(TOPIC, [(b"3", b"3")])
                await wait_for(engine, {b"2": b"2", b"3": b"3"})
                assert engine.positions(TABLE)[0].ttl_ms == 3_600_000
                await wait_until_async(lambda: not consumer.notice)

    asyncio.run(scene())


def test_settings_wait_for_all_members(
    tmp_path: Path, cluster: MockCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster.produce(TOPIC, [(b"1", b"1")])

    async def scene() -> None:
        async with engine_in(tmp_path) as engine:
            monkeypatch.setattr(
                engine.peers, "all_have", lambda wanted: not wanted & DECODED_TOPICS
            )
            async with consuming(engine, cluster, JSON) as consumer:
                await blocked(consumer, "upgrade")
                with pytest.raises(FailedPrecondition, match="upgrade all nodes"):
                    await consumer.refill(TABLE)
                assert TABLE not in engine.tables
                monkeypatch.undo()
                await wait_for(engine, {b"1": b"1"})

    asyncio.run(scene())


@pytest.fixture
def site(tmp_path: Path, certificate: Certificate) -> Iterator[Site]:
    yield from sites(tmp_path, certificate)


def test_renamed_table_with_quota_and_truncate(site: Site, broker: Broker, topic: str) -> None:
    broker.create_topic(topic)
    producer = Producer({"bootstrap.servers": broker.address})

    def produce(*records: tuple[bytes | None, bytes]) -> None:
        for key, value in records:
            producer.produce(topic, value, key)
        assert producer.flush(TIMEOUT_S) == 0

    flags = [f"--kafka.brokers={broker.address}", f"--kafka.topics={topic}"]
    flags += [f"--kafka.group-id={topic}"]
    flags += [f"--kafka.topic-setting=*.{one}" for one in ("table=t", "format=json", "debezium=1")]
    core = site.node("core", *flags)
    follower = site.node("follower", leaders=(core,))
    site.start(core, follower)
    there, here = site.client(core), site.client(follower)
    with pytest.raises(InvalidArgument, match="table is read-only"):
        there.table("t").put("key", "value")
    there.table(topic).put("key", "value")
    produce(row(1), row(2))
    wait_until(lambda: "t" in [one.name for one in here.tables.list()])
    with there.table("t").mirror() as near, here.table("t").mirror() as far:

        def wait_for_mirrors(*numbers: int) -> None:
            for mirror in (near, far):
                wait_until(lambda mirror=mirror: dict(mirror) == rows(*numbers))

        wait_for_mirrors(1, 2)
        there.tables.set_quota("t", max_keys=2)
        produce(row(3))
        wait_until(lambda: "waiting for disk space or a higher quota" in page(core, "/readyz"))
        assert there.table("t").get("3") is None
        produce(TRUNCATE, row(4))
        wait_for_mirrors(4)
        wait_until(lambda: "quota" not in page(core, "/readyz"))
    truncated = there.table("t").get("4").mod_revision - 1
    for table in (there.table("t"), here.table("t")):
        assert table.get("2", at=truncated - 1).value == b'{"id":2}'
        assert table.get("2", at=truncated) is None


def test_node_with_old_settings_stops_after_refill(tmp_path: Path, cluster: MockCluster) -> None:
    cluster.produce(TOPIC, [(b'{"id": 1}', b"1")])
    before = JSON._replace(key_format="raw")

    async def change(one: Engine, other: Engine) -> None:
        async with consuming(one, cluster, before) as old:
            await wait_for(other, {b'{"id": 1}': b"1"})
            async with consuming(other, cluster, JSON) as new:
                await blocked(new, "settings")
                await new.refill(TABLE)
                cluster.produce(TOPIC, [(b'{"id": 2}', b"2")])
                await blocked(old, "settings")
                await wait_for(one, {b"1": b"1", b"2": b"2"})

    async def scene() -> None:
        nodes = Neighbours(tmp_path, NODES)
        await nodes.start(*NODES)
        try:
            await change(nodes.engines[1], nodes.engines[2])
        finally:
            await nodes.close()
        assert not nodes.failures

    asyncio.run(scene())


def test_refill_that_skips_most_records_must_be_forced(
    tmp_path: Path, cluster: MockCluster
) -> None:
    rows = {b"1": b"1", b"2": b"{", b"3": b"{"}
    cluster.produce(TOPIC, list(rows.items()))

    async def scene() -> None:
        async with engine_in(tmp_path) as engine:
            async with consuming(engine, cluster, JSON._replace(value_format="raw")):
                await wait_for(engine, rows)
            async with consuming(engine, cluster, JSON._replace(skips_errors=True)) as consumer:
                with pytest.raises(FailedPrecondition, match="would leave 1 of 3 keys"):
                    await consumer.refill(TABLE)
                await wait_for(engine, rows)
                assert await consumer.refill(TABLE, force=True) == (3, 1, 2)

    asyncio.run(scene())
