"""A node asks for a refill if, and only if, version 0.8 has stored a table's records differently.

tests/integration/upgrade/test_topics.py runs that version itself.
"""

import asyncio
import json

import pytest

from regatta.kafka.decoding.process import TopicDecoders
from regatta.pb.members_pb2 import CHECKED_TOPICS
from regatta.pb.mvcc_pb2 import Command
from testing.serializing import avro_record, frame
from testing.waiting import wait_until, wait_until_async
from tests.integration.kafka.decoded_topics import JSON, TABLE, consuming, wait_for
from tests.integration.kafka.decoding import PLACEHOLDER, settings
from tests.unit.cluster.replica.nodes import engine_in

DATE = "org.apache.kafka.connect.data.Date"
DECIMAL = {"type": "bytes", "logicalType": "decimal", "precision": 9}


@pytest.mark.parametrize(
    ("form", "subject", "schema", "data", "correction"),
    [
        ("avro", "t-value", avro_record("Row", a=DECIMAL), b"\2\5", ""),
        ("avro", "t-value", "bytes", b"\5", ""),
        ("avro", "t-value", DECIMAL, b"\5", "type bytes"),
        ("avro", ":.eu:t-value", "int", b"\2", "another context"),
        ("avro", "t-value", {"type": "int", "connect.name": DATE}, b"\2", "Connect's types"),
        ("json", "t-value", {"type": "integer"}, b"1", ""),
        ("json", "t-value", {"type": "integer", "title": DATE}, b"null", ""),
        ("json", "t-value", {"type": "integer", "title": DATE}, b"1", "JSON Schema"),
        ("json", "t-value", {}, b'{"schemaId":1,"payload":1}', "Apicurio"),
        ("json", "t-value", {}, b'{"a":"%b"}' % PLACEHOLDER.encode(), "placeholders"),
        ("json", "t-value", {}, b'{"__deleted":"false"}', ""),
        ("json", "t-value", {}, b'{"__deleted":"true"}', "__deleted"),
    ],
)
def test_inspection_names_corrections(registry, form, subject, schema, data, correction):
    head = frame(registry.register(subject, {"schema": json.dumps(schema)})["id"])
    decoders = TopicDecoders([settings(form)], {"url": registry.url}, is_inspecting=True)
    wait_until(lambda: not decoders.decode("t", [b"key"], [head + data], {}).cause)
    found = decoders.decode("t", [b"key"], [head + data], {})
    assert (found.keys, len(found.corrections)) == ([b"key"], bool(correction))
    assert correction in "".join(found.corrections)


@pytest.mark.long
@pytest.mark.parametrize("is_dropped", [False, True], ids=["retained", "dropped"])
@pytest.mark.parametrize("is_affected", [False, True], ids=["unaffected", "affected"])
def test_verdict_is_stored_until_a_refill(
    tmp_path, broker, topic, writer, monkeypatch, is_affected, is_dropped
):
    broker.create_topic(topic, 2)
    value, one = b'{"schemaId":1,"payload":1}' if is_affected else b"1", JSON._replace(topic=topic)
    verdict = Command.Source.OUTDATED if is_affected else Command.Source.CURRENT

    async def scene():
        async with engine_in(tmp_path) as engine:

            def decodings():
                return {position.decoding for position in engine.positions(TABLE)}

            writer.send_all(topic, 1, [(b"1", value)])
            monkeypatch.setattr(engine.peers, "all_have", lambda wanted: wanted != CHECKED_TOPICS)
            async with consuming(engine, broker, one):
                await wait_for(engine, {b"1": b"1"})
            assert decodings() == {Command.Source.UNCHECKED}
            monkeypatch.undo()
            if is_dropped:
                broker.delete_records(topic, 1, 1)
                writer.send_all(topic, 1, [(b"1", value)])
            async with consuming(engine, broker, one):
                await wait_until_async(lambda: decodings() == {verdict})
            writer.send_all(topic, 1, [(b"2", value)])
            async with consuming(engine, broker, one) as consumer:
                await wait_for(engine, {b"1": b"1", b"2": b"1"})
                assert decodings() == {verdict}
                await wait_until_async(lambda: ("needs a refill" in consumer.notice) == is_affected)
                assert [problem.reason for problem in consumer.problems()] == [
                    "outdated"
                ] * is_affected
                await consumer.refill(TABLE)
                writer.send_all(topic, 1, [(b"3", value)])
                await wait_for(engine, {b"1": b"1", b"2": b"1", b"3": b"1"})
                await wait_until_async(lambda: not consumer.notice)
                assert decodings() == {Command.Source.CURRENT}

    asyncio.run(scene())
