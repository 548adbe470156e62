"""A stored row that may have missed a change never replaces a placeholder."""

import asyncio
import math
import threading
from contextlib import closing
from functools import partial

import pytest
from confluent_kafka import OFFSET_BEGINNING, Consumer, TopicPartition

from regatta.base.errors import Aborted, FailedPrecondition, Unavailable
from regatta.config.topic_settings import TopicSettings
from regatta.kafka.consumer import Consumer as TopicConsumer
from regatta.kafka.descriptions import Description, Descriptions
from regatta.kafka.polling import poll
from regatta.kafka.refill import Refill
from regatta.tables.engine import Position
from testing.broker import COMPACTED
from testing.waiting import TIMEOUT_S, wait_until, wait_until_async
from tests.integration.kafka.consuming import properties_of
from tests.integration.kafka.decoded_topics import (
    JSON,
    TABLE,
    blocked,
    consuming,
    counts,
    record,
    wait_for,
)
from tests.integration.kafka.decoding import PLACEHOLDER
from tests.integration.kafka.records import Writer
from tests.unit.cluster.replica.nodes import engine_in, pairs, put, write

pytestmark = pytest.mark.long

EAGER = COMPACTED | {"delete.retention.ms": "86400000"}
LAZY = EAGER | {"min.compaction.lag.ms": "86400000", "max.compaction.lag.ms": "86400000"}
DESCRIBED = Description(is_compacted=True)


def compact(broker, topic, writer, *records):
    """Produce records, and wait until only the last one of each key is left."""
    writer.send_all(topic, 0, records)
    broker.configure_topic(topic, EAGER)

    def is_compacted():
        writer.send_all(topic, 0, [(b"0", None)])  # closes the segment
        return len(keys := offered_keys(broker, topic)) == len(set(keys))

    wait_until(is_compacted)


def test_compaction_of_the_row_before_a_placeholder(tmp_path, broker, topic, writer):
    """The table may have a column's value from before a record that it never gets to see."""
    broker.create_topic(topic, 1, EAGER)
    one, described = JSON._replace(topic=topic), DESCRIBED
    compact_now = partial(compact, broker, topic, writer)

    async def scene():
        async with engine_in(tmp_path) as engine:
            async with consuming(engine, broker, one, description=described) as consumer:
                for number, big in enumerate(["a", PLACEHOLDER]):
                    writer.send_all(topic, 0, [record(b"1", number, big)])
                    await wait_for(engine, dict([record(b"1", number, "a")]))
                await asyncio.to_thread(compact_now)
                assert await consumer.refill(TABLE) == (1, 1, 0)
                await wait_for(engine, dict([record(b"1", 1, "a")]))
            await asyncio.to_thread(
                compact_now, record(b"1", 2, "b"), (b"2", b"2"), record(b"1", 3)
            )
            for _ in range(2):  # the second consumer starts behind the gap
                async with consuming(engine, broker, one, description=described) as consumer:
                    assert "may have missed a change" in await blocked(consumer, "record")
                    with pytest.raises(FailedPrecondition, match="placeholder"):
                        await consumer.refill(TABLE)
                    await wait_for(engine, dict([record(b"1", 1, "a"), (b"2", b"2")]))

    asyncio.run(scene())


def offered_keys(broker, topic):
    """Return the keys of the records with values that a topic has."""
    client, keys = Consumer(properties_of(broker)), []
    client.assign([TopicPartition(topic, 0, OFFSET_BEGINNING)])
    with closing(client):
        while (message := client.poll(TIMEOUT_S)).error() is None:
            keys += [message.key()] if message.value() else []
    return keys


def test_markers_of_transactions_are_no_gaps(tmp_path, broker, topic, account):
    broker.create_topic(topic, 1, {"cleanup.policy": "compact"})
    one, described = JSON._replace(topic=topic), Description(is_compacted=True)
    writer = Writer(broker.address, account, {"transactional.id": topic})

    async def scene():
        async with engine_in(tmp_path) as engine:
            for number, big in enumerate(["a", PLACEHOLDER]):
                with writer.transaction():
                    writer.send(topic, 0, *record(b"1", number, big))
                async with consuming(engine, broker, one, description=described):
                    await wait_for(engine, dict([record(b"1", number, "a")]))

    asyncio.run(scene())


def test_rows_from_before_lost_records_are_distrusted(tmp_path, broker, topic, writer):
    broker.create_topic(topic)
    one = JSON._replace(topic=topic)

    async def scene():
        async with engine_in(tmp_path) as engine:
            writer.send_all(topic, 0, [record(b"1", 1, "a"), record(b"2", 1, "a")])
            async with consuming(engine, broker, one):
                await wait_until_async(lambda: counts(engine) == (2, 0))
            writer.send_all(topic, 0, [record(b"1", 2, "b"), record(b"2", 2, "b")])
            broker.delete_records(topic, 0, 3)
            async with consuming(engine, broker, one):
                await wait_until_async(lambda: counts(engine) == (3, 0))
            writer.send_all(topic, 0, [record(b"2", 3), record(b"1", 3)])
            async with consuming(engine, broker, one) as consumer:
                assert "offset 5" in await blocked(consumer, "record")
                await wait_for(engine, dict([record(b"1", 1, "a"), record(b"2", 3, "b")]))

    asyncio.run(scene())


@pytest.mark.parametrize("is_lost", [False, True])
def test_rows_from_elsewhere_need_the_whole_topic(tmp_path, broker, topic, writer, is_lost):
    """A restored or promoted table has keys, but no positions."""
    broker.create_topic(topic, 2)
    writer.send_all(topic, 0, [record(b"1", 2)])
    if is_lost:
        writer.send_all(topic, 1, [record(b"1", 1, "b")])
        broker.delete_records(topic, 1, 1)

    async def scene():
        async with engine_in(tmp_path) as engine:
            await write(engine, put(*record(b"1", 0, "a")), table=TABLE)
            async with consuming(engine, broker, JSON._replace(topic=topic)) as consumer:
                if is_lost:
                    assert "may have missed a change" in await blocked(consumer, "record")
                await wait_for(engine, dict([record(b"1", 0 if is_lost else 2, "a")]))

    asyncio.run(scene())


@pytest.mark.parametrize("event", ["recreated", "moved key"])
def test_loss_concerns_all_later_records(tmp_path, broker, topic, writer, event):
    broker.create_topic(topic, 2)
    one = JSON._replace(topic=topic)

    async def scene():
        async with engine_in(tmp_path) as engine:
            writer.send_all(topic, 0, [record(b"1", 1, "a")])
            async with consuming(engine, broker, one, description=Description(b"first")):
                await wait_until_async(lambda: counts(engine) == (1, 0))
            writer.send_all(topic, 0, [record(b"1", 2, "b")])
            if event == "recreated":
                broker.delete_topic(topic)
                broker.create_topic(topic, 2)
            else:
                broker.delete_records(topic, 0, 2)
            described = Description(b"second" if event == "recreated" else b"first")
            async with consuming(engine, broker, one, description=described):
                await wait_until_async(lambda: engine.positions(TABLE)[0].next != 1)
            writer.send_all(topic, 1, [record(b"1", 3)])
            async with consuming(engine, broker, one, description=described) as consumer:
                assert "may have missed a change" in await blocked(consumer, "record")
                assert pairs(engine, TABLE) == dict([record(b"1", 1, "a")])

    asyncio.run(scene())


def test_recreation_without_the_partition_of_a_row(tmp_path, broker, topic, writer):
    broker.create_topic(topic, 2)
    one = JSON._replace(topic=topic)

    async def scene():
        async with engine_in(tmp_path) as engine:
            writer.send_all(topic, 1, [record(b"1", 1, "a")])
            async with consuming(engine, broker, one, description=Description(b"first")):
                await wait_until_async(lambda: counts(engine) == (1, 0))
            broker.delete_topic(topic)
            broker.create_topic(topic)
            restarted = partial(consuming, engine, broker, one, description=Description(b"second"))
            writer.send_all(topic, 0, [record(b"2", 1, "b")])
            async with restarted():
                await wait_until_async(lambda: counts(engine) == (2, 0))
            writer.send_all(topic, 0, [record(b"2", 2), record(b"1", 3)])
            async with restarted() as consumer:
                await wait_until_async(lambda: counts(engine)[0] > 3 or consumer.problems())
                await wait_until_async(lambda: counts(engine)[0] > 2)
                assert pairs(engine, TABLE) == dict([record(b"1", 1, "a"), record(b"2", 2, "b")])
                assert "may have missed a change" in await blocked(consumer, "record")

    asyncio.run(scene())


def test_restored_table_of_an_idle_topic_causes_no_requests(
    tmp_path, broker, topic, writer, monkeypatch
):
    """Each request waits for the pending fetch, and thereby delays all other topics."""
    other, asked = f"{topic}-other", []
    broker.create_topic(topic, 3)
    broker.create_topic(other)
    monkeypatch.setattr("regatta.kafka.gaps.has_dropped_records", lambda *_: asked.append(True))

    async def scene():
        async with engine_in(tmp_path) as engine:
            await write(engine, put(*record(b"1", 0, "a")), table=TABLE)
            topics = JSON._replace(topic=topic), TopicSettings(other, "other")
            async with consuming(engine, broker, *topics) as consumer:
                await wait_until_async(lambda: len(consumer._topics[topic].ends) == 3)
                writer.send_all(other, 0, [(b"key", b"value")])
                await wait_until_async(lambda: consumer._topics[other].record_count)
                assert not asked
                writer.send_all(topic, 0, [record(b"1", 2)])
                await wait_for(engine, dict([record(b"1", 2, "a")]))
                assert len(asked) == 1

    asyncio.run(scene())


@pytest.mark.parametrize(
    ("event", "kind", "text"),
    [
        ("deleted", Unavailable, "cannot be read"),
        ("fewer partitions", Aborted, "was recreated during"),
        ("another id", Aborted, "was recreated during"),
    ],
)
def test_refill_ends_with_its_topic(
    tmp_path, broker, topic, writer, monkeypatch, event, kind, text
):
    """The refill gets no records, and so never reaches the ends that it has requested."""
    broker.create_topic(topic, 2)
    writer.send_all(topic, 1, [record(b"1", 1, "a")])
    described, is_polling = {topic: Description(b"first")}, threading.Event()
    monkeypatch.setattr("regatta.kafka.refill.poll", lambda _: is_polling.set() or [])
    monkeypatch.setattr("regatta.kafka.refill.topic_check_s", math.inf)

    async def scene():
        async with engine_in(tmp_path) as engine:
            refill = Refill(
                *(engine, asyncio.get_running_loop(), properties_of(broker)),
                *([Position(topic, one, 0, 0, 0, b"") for one in (0, 1)], b"first", 1e9),
                descriptions=Descriptions(lambda *_, **__: described, [topic], print),
            )
            await wait_until_async(is_polling.is_set)
            if event == "another id":
                described[topic] = Description(b"second")
            else:
                broker.delete_topic(topic)
            if event == "fewer partitions":
                broker.create_topic(topic)
            monkeypatch.setattr("regatta.kafka.refill.topic_check_s", 0.0)
            with pytest.raises(kind, match=text):
                await asyncio.wrap_future(refill.result)

    asyncio.run(scene())


def test_recreation_under_a_running_consumer(tmp_path, broker, topic, writer, monkeypatch):
    """Only the id changes, since a real recreation is often noticed by a rebalance instead."""
    broker.create_topic(topic)
    writer.send_all(topic, 0, [record(b"1", 1, "a")])
    one, described = JSON._replace(topic=topic), {topic: Description(b"first")}
    monkeypatch.setattr("regatta.kafka.descriptions.interval_s", math.inf)

    async def scene():
        async with (
            engine_in(tmp_path) as engine,
            consuming(engine, broker, one, describe=lambda *_, **__: dict(described)) as consumer,
        ):
            await wait_until_async(lambda: broker.committed(consumer.group_id, topic) == {0: 1})
            described[topic] = Description(b"second")
            broker.delete_records(topic, 0, 1)
            writer.send_all(topic, 0, [record(b"1", 3)])
            await wait_until_async(lambda: counts(engine)[0] > 1 or consumer.problems())
            assert pairs(engine, TABLE) == dict([record(b"1", 1, "a")])
            assert "may have missed a change" in await blocked(consumer, "record")

    asyncio.run(scene())


def test_placeholder_waits_for_the_id_of_its_topic(tmp_path, broker, topic, writer):
    broker.create_topic(topic)
    writer.send_all(topic, 0, [record(b"1", 1, "a"), record(b"1", 2)])
    responds = threading.Event()

    def ask(*_, only_ids=False):
        return {topic: Description(b"id" if responds.is_set() or not only_ids else b"")}

    async def scene():
        async with (
            engine_in(tmp_path) as engine,
            consuming(engine, broker, JSON._replace(topic=topic), describe=ask) as consumer,
        ):
            await wait_until_async(
                lambda: consumer._topics[topic].failures > 1 or any(counts(engine))
            )
            assert counts(engine) == (0, 0)
            responds.set()
            await wait_for(engine, dict([record(b"1", 2, "a")]))

    asyncio.run(scene())


def test_partitions_notice_a_loss_one_after_another(tmp_path, broker, topic, writer):
    broker.create_topic(topic, 2)
    one, keys = JSON._replace(topic=topic), [b"0", b"1"]

    async def scene():
        async with engine_in(tmp_path) as engine:
            for partition, key in enumerate(keys):
                writer.send_all(topic, partition, [record(key, 1, "a")])
            async with consuming(engine, broker, one):
                await wait_until_async(lambda: counts(engine) == (2, 0))
            for partition, key in enumerate(keys):
                writer.send_all(topic, partition, [record(key, 2, "b"), record(key, 3, "c")])
                broker.delete_records(topic, partition, 2)
                async with consuming(engine, broker, one):
                    await wait_until_async(lambda count=3 + partition: counts(engine)[0] == count)
            for partition, key in enumerate(keys):
                writer.send_all(topic, partition, [record(key, 4)])
            async with consuming(engine, broker, one):
                await wait_for(engine, dict(record(key, 4, "c") for key in keys))

    asyncio.run(scene())


def test_key_that_has_moved_past_removed_records(tmp_path, broker, topic, writer):
    broker.create_topic(topic, 2)
    one = JSON._replace(topic=topic)

    async def scene():
        async with (
            engine_in(tmp_path / "early") as engine,
            consuming(engine, broker, one) as consumer,
        ):
            for number, (partition, big) in enumerate([(0, "a"), (1, "b"), (1, PLACEHOLDER)]):
                writer.send_all(topic, partition, [record(b"1", number, big)])
                await wait_until_async(lambda count=number + 1: counts(engine)[0] == count)
            broker.delete_records(topic, 1, 1)
            assert await consumer.refill(TABLE) == (1, 1, 0)
            assert pairs(engine, TABLE) == dict([record(b"1", 2, "b")])
        async with (
            engine_in(tmp_path / "late") as engine,
            consuming(engine, broker, one) as consumer,
        ):
            assert "may have missed a change" in await blocked(consumer, "record")
            with pytest.raises(FailedPrecondition, match="placeholder"):
                await consumer.refill(TABLE)
            assert pairs(engine, TABLE) == dict([record(b"1", 0, "a")])

    asyncio.run(scene())


def test_compaction_overtakes_a_node_that_had_caught_up(
    tmp_path, broker, topic, writer, monkeypatch
):
    broker.create_topic(topic, 1, EAGER)
    writer.send_all(topic, 0, [record(b"1", 1, "a")])
    is_due, poll_records = threading.Event(), TopicConsumer._poll

    def poll_after_pause(consumer, client):
        if is_due.is_set():
            is_due.clear()
            client.pause(client.assignment())
            compact(broker, topic, writer, record(b"1", 2, "b"), record(b"1", 3))
            client.resume(client.assignment())
        return poll_records(consumer, client)

    monkeypatch.setattr(TopicConsumer, "_poll", poll_after_pause)

    async def scene():
        async with (
            engine_in(tmp_path) as engine,
            consuming(
                engine, broker, JSON._replace(topic=topic), description=DESCRIBED
            ) as consumer,
        ):
            await wait_until_async(lambda: broker.committed(consumer.group_id, topic) == {0: 1})
            is_due.set()
            assert "may have missed a change" in await blocked(consumer, "record")
            assert pairs(engine, TABLE) == dict([record(b"1", 1, "a")])

    asyncio.run(scene())


def test_removed_marker_is_no_loss(tmp_path, broker, topic, account):
    broker.create_topic(topic)
    one = JSON._replace(topic=topic)
    writer = Writer(broker.address, account, {"transactional.id": topic})

    async def scene():
        async with engine_in(tmp_path) as engine:
            for number, big in enumerate(["a", PLACEHOLDER]):
                with writer.transaction():
                    writer.send(topic, 0, *record(b"1", number, big))
                async with consuming(engine, broker, one) as consumer:
                    await wait_for(engine, dict([record(b"1", number, "a")]))
                    end = 2 * number + 2
                    await wait_until_async(
                        lambda end=end: broker.committed(consumer.group_id, topic) == {0: end}
                    )
                    broker.delete_records(topic, 0, end)
                    await wait_until_async(lambda end=end: engine.positions(TABLE)[0].next == end)

    asyncio.run(scene())


def test_second_compaction_within_a_gap(tmp_path, broker, topic, writer):
    """The topic stops within a first gap, after it has stored a row."""
    broker.create_topic(topic, 1, LAZY)
    one = JSON._replace(topic=topic)
    first = [record(b"2", 0, "x"), record(b"2", 1, "x"), record(b"1", 1, "a"), (b"3", b"{")]

    async def scene():
        async with engine_in(tmp_path) as engine:
            await asyncio.to_thread(compact, broker, topic, writer, *first)
            async with consuming(engine, broker, one, description=DESCRIBED) as consumer:
                assert "offset 3" in await blocked(consumer, "record")
            later = (b"3", None), record(b"1", 2, "b"), record(b"1", 3)
            await asyncio.to_thread(compact, broker, topic, writer, *later)
            async with consuming(engine, broker, one, description=DESCRIBED) as consumer:
                assert "may have missed a change" in await blocked(consumer, "record")
                assert pairs(engine, TABLE) == dict(first[1:3])

    asyncio.run(scene())


def test_refill_keeps_no_row_whose_record_was_skipped(tmp_path, broker, topic, writer):
    broker.create_topic(topic)
    one = JSON._replace(topic=topic, skips_errors=True)

    async def scene():
        async with engine_in(tmp_path) as engine:
            writer.send_all(topic, 0, [record(b"1", 1, "a")])
            async with consuming(engine, broker, one):
                await wait_until_async(lambda: counts(engine) == (1, 0))
            writer.send_all(topic, 0, [record(b"1", 2, "b"), record(b"1", 3), (b"2", b"2")])
            broker.delete_records(topic, 0, 2)
            async with consuming(engine, broker, one) as consumer:
                await wait_until_async(lambda: counts(engine) == (2, 1))
                assert await consumer.refill(TABLE) == (2, 1, 1)
                assert pairs(engine, TABLE) == {b"2": b"2"}

    asyncio.run(scene())


def test_automatic_refill_keeps_rows_from_before_a_gap(tmp_path, broker, topic, writer):
    broker.create_topic(topic, 1, LAZY)
    one = JSON._replace(topic=topic, skips_errors=True)
    expected = dict([record(b"1", 2, "a"), (b"2", b"3")])

    async def scene():
        async with engine_in(tmp_path) as engine:
            writer.send_all(topic, 0, [record(b"1", 1, "a"), record(b"1", 2), (b"3", b"{")])
            async with consuming(engine, broker, one, description=DESCRIBED):
                await wait_until_async(lambda: counts(engine) == (2, 1))
            await asyncio.to_thread(compact, broker, topic, writer, (b"2", b"2"), (b"2", b"3"))
            async with consuming(engine, broker, one, description=DESCRIBED):
                await wait_for(engine, expected)
            stored, loop = engine.positions(TABLE), asyncio.get_running_loop()
            assert stored[0].gap_revision
            refill = Refill(engine, loop, properties_of(broker), stored, b"", 1e9, settings=one)
            await asyncio.wrap_future(refill.result)
            assert pairs(engine, TABLE) == expected

    asyncio.run(scene())


@pytest.mark.parametrize("is_overtaken", [False, True])
def test_compaction_during_a_refill(tmp_path, broker, topic, writer, monkeypatch, is_overtaken):
    """The refill reads a gap and a row, and fetches the row's later records after a pause."""
    broker.create_topic(topic, 1, LAZY)
    compact(broker, topic, writer, (b"2", b"1"), (b"2", b"2"), record(b"1", 1, "a"))
    broker.configure_topic(topic, LAZY)
    writer.send_all(topic, 0, [record(b"1", 2, "b")] * is_overtaken + [record(b"1", 3)])

    def poll_with_pause(client):
        messages = poll(client)
        if 2 not in (offsets := [message.offset() for message in messages]):
            return messages
        client.unassign()
        if is_overtaken:
            compact(broker, topic, writer)
        client.assign([TopicPartition(topic, 0, 3)])
        return messages[: offsets.index(2) + 1]

    monkeypatch.setattr("regatta.kafka.refill.poll", poll_with_pause)

    async def scene():
        async with engine_in(tmp_path) as engine:
            refill = Refill(
                *(engine, asyncio.get_running_loop(), properties_of(broker)),
                *([Position(topic, 0, 0, 0, 0, b"")], b"", 1e9),
                distrusts_table=True,
                is_compacted=True,
                settings=JSON._replace(topic=topic),
            )
            await asyncio.wrap_future(refill.result)
            return pairs(engine, TABLE)

    if is_overtaken:
        with pytest.raises(Aborted, match="compacted the topic during the refill"):
            asyncio.run(scene())
    else:
        assert asyncio.run(scene()) == dict([record(b"1", 3, "a"), (b"2", b"2")])
