"""A truncate of one database table never deletes the rows of another that shares its topic."""

import asyncio
import json
from base64 import b64encode

import pytest

from regatta.base.errors import FailedPrecondition
from regatta.pb.members_pb2 import CHECKED_TOPICS
from testing.serializing import avro_record, avro_writer, frame
from testing.waiting import wait_until_async
from tests.integration.kafka import confluent_schemas, connect_rows
from tests.integration.kafka.decoded_topics import JSON, TABLE, blocked, consuming, rows, wait_for
from tests.integration.kafka.decoding import decoding, settings
from tests.unit.cluster.replica.nodes import engine_in

# As the connectors name a table. Those for other databases send no truncates.
SOURCES = {
    "postgresql": {"name": "shop", "db": "shop", "schema": "public", "table": "orders"},
    "mysql and mariadb": {"name": "shop", "db": "shop", "table": "orders"},
    "oracle": {"name": "shop", "db": "ORCLPDB1", "schema": "SHOP", "table": "ORDERS"},
}


def written(registry, form, source, operation):
    """Return an event whose source also has a field that changes with each event."""
    source = source | {"pos": operation}
    row = {"id": "1"} if operation == "c" else None
    event = {"after": row, "source": source, "op": operation}
    if form == "json":
        return event
    if form == "avro":
        kinds = {"after": ["null", avro_record("Row", id="string")], "op": "string"}
        origin = avro_record("Source", **dict.fromkeys(source, "string"))
        return avro_writer(registry, avro_record("Event", source=origin, **kinds))(event)
    text = {"type": "string"}
    parts = {
        name: connect_rows.struct_of(name.title(), **dict.fromkeys(one, text))
        for name, one in (("after", ["id"]), ("source", source))
    }
    file = confluent_schemas.protobuf_file(connect_rows.struct_of("Event", **parts, op=text))
    schema = {"schema": b64encode(file.SerializeToString()).decode(), "schemaType": "PROTOBUF"}
    return frame(registry.register("t-value", schema)["id"]) + b"\0" + message(event)


def message(fields):
    """Encode strings and messages of up to 127 bytes."""
    parts = [
        field and (field.encode() if isinstance(field, str) else message(field))
        for field in fields.values()
    ]
    return b"".join(bytes([8 * n + 2, len(part)]) + part for n, part in enumerate(parts, 1) if part)


@pytest.mark.parametrize("connector", SOURCES)
def test_source_table_is_the_same_in_all_formats(registry, connector):
    source, tables = SOURCES[connector], set()
    for form in ("json", "avro", "protobuf"):
        decode = decoding(settings(form, is_debezium=True), registry.url)
        truncate = decode(written(registry, form, source, "t"), None)
        assert truncate.cause == "truncate"
        tables |= {truncate.source_table, decode(written(registry, form, source, "c")).source_table}
        for name in source:
            other = decode(written(registry, form, source | {name: "other"}, "c"))
            assert other.source_table not in (0, 1, truncate.source_table)
    assert len(tables) == 1


def insert(number, table):
    event = {"op": "c", "after": {"id": number}, "source": {"table": table}}
    return b"%d" % number, json.dumps(event).encode()


def truncate(table):
    return None, json.dumps({"op": "t", "source": {"table": table}}).encode()


@pytest.mark.long
def test_truncate_of_one_shard_stops_the_topic(tmp_path, broker, topic, writer):
    broker.create_topic(topic)
    one = JSON._replace(topic=topic, is_debezium=True, skips_errors=True)

    async def scene():
        async with engine_in(tmp_path) as engine:
            writer.send_all(
                topic, 0, [insert(1, "a"), truncate("a"), insert(2, "a"), insert(3, "b")]
            )
            async with consuming(engine, broker, one):
                await wait_for(engine, rows(2, 3))
            writer.send_all(topic, 0, [truncate("b"), insert(4, "b")])
            async with consuming(engine, broker, one) as consumer:
                assert "several database tables" in await blocked(consumer, "truncate")
                with pytest.raises(FailedPrecondition, match="several database tables"):
                    await consumer.refill(TABLE)
                await wait_for(engine, rows(2, 3))
            async with consuming(engine, broker, one._replace(truncates_all=True)):
                await wait_for(engine, rows(4))

    asyncio.run(scene())


@pytest.mark.long
@pytest.mark.parametrize("first", ["a", "b"])
def test_truncate_waits_until_an_older_table_is_checked(
    tmp_path, broker, topic, writer, monkeypatch, first
):
    broker.create_topic(topic)
    writer.send_all(topic, 0, [insert(1, first), insert(2, "b")])
    one = JSON._replace(topic=topic, is_debezium=True)

    async def scene():
        async with engine_in(tmp_path) as engine:
            monkeypatch.setattr(engine.peers, "all_have", lambda wanted: wanted != CHECKED_TOPICS)
            async with consuming(engine, broker, one) as consumer:
                await wait_for(engine, rows(1, 2))
                writer.send_all(topic, 0, [truncate("b"), insert(3, "b")])
                assert "until all nodes are upgraded" in await blocked(consumer, "truncate")
                assert not any(problem.is_blocked for problem in consumer.problems())
                monkeypatch.undo()
                if first == "a":
                    await wait_until_async(lambda: "several" in consumer.metrics.topics[0].problem)
                await wait_for(engine, rows(1, 2) if first == "a" else rows(3))
                assert "refill" not in consumer.notice

    asyncio.run(scene())
