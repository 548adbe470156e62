"""A table at its quota still receives the deletes that come later in its topic."""

import asyncio
from random import Random

import pytest

from regatta.cluster.replica.table_commands import quota_command
from regatta.config.topic_settings import TopicSettings
from regatta.kafka import lookahead
from testing.waiting import wait_until_async
from tests.integration.kafka.consuming import TOPIC
from tests.integration.kafka.decoded_topics import JSON, TABLE, blocked, consuming, wait_for
from tests.integration.kafka.decoding import PLACEHOLDER
from tests.integration.kafka.mock_cluster import MockCluster
from tests.unit.cluster.replica.nodes import engine_in, pairs

pytestmark = pytest.mark.long

RAW = TopicSettings(TOPIC, "table")


def puts(keys, value=b"1"):
    return [(b"%d" % key, value) for key in keys]


def deletes(keys):
    return puts(keys, None)


def at_quota(tmp_path, settings, key_count, scene, value=b"1"):
    """Run a scene with a table that has as many keys as its quota allows."""
    cluster = MockCluster()
    cluster.produce(TOPIC, puts(range(key_count), value))

    async def run():
        async with engine_in(tmp_path) as engine, consuming(engine, cluster, settings) as consumer:
            await wait_for(engine, dict(puts(range(key_count), value)))
            await engine.propose(
                await engine.tables.for_write(TABLE),
                quota_command(0, key_count).SerializeToString(),
                adds_data=False,
            )
            await scene(engine, cluster, consumer)

    asyncio.run(run())


@pytest.mark.parametrize("settings", [RAW, JSON], ids=["raw", "json"])
def test_later_deletes_make_space(tmp_path, settings):
    async def scene(engine, cluster, consumer):
        cluster.produce(TOPIC, puts([10, 11]))
        await blocked(consumer, "space")
        cluster.produce(TOPIC, [*puts([0], b"2"), *deletes([0])])
        await wait_for(engine, dict(puts([1, 2])))  # too few, but they are applied
        cluster.produce(TOPIC, deletes([1]), partition=1)
        await wait_for(engine, dict(puts([2, 10, 11])))
        await wait_until_async(lambda: not consumer.notice)
        cluster.produce(TOPIC, [*deletes([2]), *puts([0], b"3")])
        await wait_for(engine, dict(puts([10, 11]) + puts([0], b"3")))

    at_quota(tmp_path, settings, 3, scene)


def test_placeholder_of_a_row_that_was_deleted_early_stops_nothing(tmp_path):
    row, unchanged = b'{"big":1}', b'{"big":"%b"}' % PLACEHOLDER.encode()

    async def scene(engine, cluster, consumer):
        cluster.produce(TOPIC, puts([10], row))
        await blocked(consumer, "space")
        cluster.produce(TOPIC, [*puts([0, 1], unchanged), *deletes([0]), *puts([1], b"2")])
        await wait_for(engine, dict(puts([10], row) + puts([1], b"2")))

    at_quota(tmp_path, JSON, 2, scene, row)


@pytest.mark.parametrize("nearest_bytes", [10**7, 2])
def test_table_reaches_any_state_that_fits(tmp_path, monkeypatch, nearest_bytes):
    monkeypatch.setattr(lookahead, "found_bytes_max", 200_000)
    monkeypatch.setattr(lookahead, "nearest_bytes_max", nearest_bytes)
    chance = Random(1)
    keys = [chance.randrange(5_000) for _ in range(8_000)]
    records = [(b"%d" % key, b"%d" % n if n % 4 else None) for n, key in enumerate(keys)]
    records += deletes(range(100, 5_000))
    expected = {key: value for key, value in dict(puts(range(100)) + records).items() if value}

    async def scene(engine, cluster, consumer):
        cluster.produce(TOPIC, records)

        def is_applied():
            assert len(pairs(engine, TABLE)) <= 100
            return engine.positions(TABLE)[0].next == 100 + len(records)

        await wait_until_async(is_applied, lambda: engine.positions(TABLE))
        assert pairs(engine, TABLE) == expected

    at_quota(tmp_path, RAW, 100, scene)


def test_key_that_is_deleted_and_written_again_needs_space_only_then(tmp_path):
    async def scene(engine, cluster, consumer):
        cluster.produce(
            TOPIC, [*puts([10]), *puts([0], b"2") * 1_500, *deletes([10, 1]), *puts([10], b"3")]
        )
        await wait_for(engine, dict(puts([0], b"2") + puts([10], b"3")))

    at_quota(tmp_path, RAW, 2, scene)


def test_topic_is_no_longer_blocked_after_a_refill(tmp_path):
    async def scene(engine, cluster, consumer):
        cluster.produce(TOPIC, puts([10]))
        await blocked(consumer, "space")
        await consumer.refill(TABLE)
        await wait_until_async(lambda: not consumer.problems())

    at_quota(tmp_path, JSON, 1, scene)
