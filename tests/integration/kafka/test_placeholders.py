"""Debezium's placeholder is replaced by the stored column, or stops a topic."""

import asyncio
import json
from base64 import b64encode
from random import Random

import pytest
from confluent_kafka import Message

from regatta.base.errors import FailedPrecondition
from regatta.kafka.decoder import NO_ROWS, Decoder
from regatta.kafka.previous_rows import limited_rows
from testing.serializing import avro_record, avro_writer, frame
from testing.waiting import wait_until_async
from tests.integration.kafka import confluent_schemas, connect_rows
from tests.integration.kafka.consuming import TOPIC
from tests.integration.kafka.decoded_topics import (
    JSON,
    TABLE,
    blocked,
    consuming,
    counts,
    record,
    wait_for,
)
from tests.integration.kafka.decoding import PLACEHOLDER, decoding, settings, stored
from tests.integration.kafka.mock_cluster import MockCluster
from tests.unit.cluster.replica.nodes import engine_in

BYTES = PLACEHOLDER.encode()
AS_UUID = "b68a35a7-17ad-35b3-af2a-ae46edb4545a"
# By the type of the column, as PostgreSQL's connector sends them. Those for MySQL, MariaDB, Oracle
# and SQL Server send text, or bytes in the form that binary.handling.mode selects.
FORMS = {
    "text": ("string", PLACEHOLDER),
    "bytea": ("bytes", BYTES),
    "base64": ("string", b64encode(BYTES).decode()),
    "hex": ("string", BYTES.hex()),
    "text[]": ({"type": "array", "items": "string"}, [PLACEHOLDER]),
    "bytea[]": ({"type": "array", "items": "bytes"}, [BYTES]),
    "bigint[]": ({"type": "array", "items": "long"}, list(BYTES)),
    "uuid[]": ({"type": "array", "items": "string"}, [AS_UUID]),
    "hstore": ({"type": "map", "values": "string"}, {PLACEHOLDER: PLACEHOLDER}),
    "hstore as JSON": ("string", f'{{"{PLACEHOLDER}":"{PLACEHOLDER}"}}'),
}
OLD = b'{"id":1,"big":[0.10000000000000000001]}'
NEW = b'{"id":2,"big":[0.10000000000000000001]}'


def as_json(content):
    return json.dumps(content, default=lambda data: b64encode(data).decode()).encode()


@pytest.mark.parametrize("is_debezium", [True, False])
@pytest.mark.parametrize("form", ["json", "avro"])
@pytest.mark.parametrize("column", FORMS)
def test_each_form_keeps_the_stored_column(registry, column, form, is_debezium):
    kind, value = FORMS[column]
    schema, content = avro_record("Row", id="int", big=kind), {"id": 2, "big": value}
    if is_debezium:
        schema = avro_record("Event", before=["null", schema], after="Row", op="string")
        content = {"before": content, "after": content, "op": "u"}
    data = avro_writer(registry, schema)(content) if form == "avro" else as_json(content)
    decode = decoding(settings(form, is_debezium=is_debezium), registry.url)
    assert decode(data, row=OLD).values == [NEW]
    for row in (None, b'{"id":1}', b"not JSON", as_json({"big": value}).replace(b" ", b"")):
        found = decode(data, row=row)
        assert (found.keys, found.cause) == ([], "record")
        assert "column 'big' has Debezium's placeholder" in found.problem


def test_hstore_in_protobuf_keeps_the_stored_column(registry):
    hstore = {"type": "map", "keys": {"type": "string"}, "values": {"type": "string"}}
    file = confluent_schemas.protobuf_file(
        connect_rows.struct_of("Row", id={"type": "int32"}, big=hstore)
    )
    schema = {"schema": b64encode(file.SerializeToString()).decode(), "schemaType": "PROTOBUF"}
    entry = b"\n\x1c" + BYTES + b"\x12\x1c" + BYTES
    data = frame(registry.register("t-value", schema)["id"]) + b"\0\x08\2\x12\x3c" + entry
    assert decoding(settings("protobuf"), registry.url)(data, row=OLD).values == [NEW]


def test_row_before_the_event_wins_unless_it_may_have_defaults():
    decode = decoding(settings(is_debezium=True))

    def column(before, row):
        event = {"op": "u", "after": {"n": 2, "big": PLACEHOLDER}, "before": before}
        found = decode(event, row=row)
        return found.cause or stored(found)["big"]

    assert column({"n": 1, "big": "logged"}, b'{"big":"stored"}') == "logged"
    assert column({"n": 0, "big": "default"}, b'{"big":null}') is None
    assert column({"n": 0, "big": "no default" * 30}, b'{"big":"stored"}') == "no default" * 30
    assert column({"n": 0, "big": "logged"}, None) == "logged"
    assert column({"n": 0, "big": ""}, None) == "record"


def test_other_placeholders_and_other_places():
    row = {"id": 2, "big": PLACEHOLDER}
    for content in ({"big": f"about {PLACEHOLDER}"}, {"after": row}):
        assert stored(decoding(settings())(content)) == content
    assert stored(decoding(settings(placeholder=b""))(row)) == row
    decode = decoding(settings(placeholder=b"?"))
    assert stored(decode(row)) == row
    assert decode({"id": 2, "big": "?"}, row=OLD).values == [NEW]
    assert decoding(settings())(PLACEHOLDER, row=b'"old"').values == [b'"old"']
    assert (
        "its key has Debezium's placeholder"
        in decoding(settings())(row, b"1/" + BYTES, OLD).problem
    )


def changes(chance, count, size):
    """Return records for ten rows, of which most have a placeholder, and the resulting table."""
    records, table = [], {}
    for number in range(count):
        key, turn = b"%d" % chance.randrange(10), chance.randrange(10)
        if turn == 0:
            records.append((key, None))
            table.pop(key, None)
            continue
        is_unchanged = turn > 2 and key in table
        table[key] = {"n": number, "big": table[key]["big"] if is_unchanged else f"{number:{size}}"}
        records.append((key, as_json(table[key] | ({"big": PLACEHOLDER} if is_unchanged else {}))))
    return records, {key: json.dumps(row, separators=",:").encode() for key, row in table.items()}


@pytest.mark.long
@pytest.mark.parametrize("size", [10, 300_000])
def test_rows_come_from_the_table_or_from_the_same_request(size):
    records, expected = changes(Random(size), 300, size)
    messages = [Message("t", 0, offset, *record) for offset, record in enumerate(records)]
    decoder, table = Decoder([settings()], {}), {}
    previous = NO_ROWS._replace(read=lambda keys: limited_rows(keys, table.get))
    try:
        for first in range(0, len(messages), 70):
            some = messages[first : first + 70]
            for part in decoder.parts("t", some, previous):
                assert part.end is None
                table.update({message.key(): message.value() for message in part.messages})
    finally:
        decoder.close()
    assert {key: row for key, row in table.items() if row} == expected


@pytest.mark.long
def test_consumer_and_refill_keep_columns_across_restarts(tmp_path):
    cluster, (records, expected) = MockCluster(), changes(Random(1), 5_000, 20)

    async def scene():
        async with engine_in(tmp_path) as engine:
            for end in (2_500, 5_000):
                cluster.produce(TOPIC, records[end - 2_500 : end])
                async with consuming(engine, cluster, JSON, group=str(end)) as consumer:
                    await wait_until_async(lambda end=end: counts(engine) == (end, 0))
                    if end == 5_000:
                        await wait_for(engine, expected)
                        assert await consumer.refill(TABLE) == (len(expected), len(expected), 0)
                        await wait_for(engine, expected)

    asyncio.run(scene())


@pytest.mark.long
def test_placeholder_without_row_stops_topic_and_refill(tmp_path):
    cluster = MockCluster()
    cluster.produce(TOPIC, [record(b"1", 1, "a"), record(b"2", 2), record(b"1", 3)])

    async def scene():
        async with engine_in(tmp_path) as engine, consuming(engine, cluster, JSON) as consumer:
            assert "offset 1, which cannot be decoded: column 'big'" in await blocked(
                consumer, "record"
            )
            with pytest.raises(FailedPrecondition, match="REPLICA IDENTITY FULL"):
                await consumer.refill(TABLE)
            await wait_for(engine, dict([record(b"1", 1, "a")]))

    asyncio.run(scene())


@pytest.mark.long
def test_repeated_update_of_a_deleted_row_is_passed(tmp_path):
    cluster, repeated = MockCluster(), [record(b"1", 2), record(b"2", 3, "b"), (b"1", None)]
    cluster.produce(TOPIC, [record(b"1", 1, "a"), *repeated, *repeated[:2]])

    async def scene():
        async with engine_in(tmp_path) as engine, consuming(engine, cluster, JSON) as consumer:
            assert "offset 4" in await blocked(consumer, "record")
            cluster.produce(TOPIC, [repeated[2], record(b"1", 4, "c")])
            await wait_for(engine, dict([record(b"1", 4, "c"), record(b"2", 3, "b")]))
            await wait_until_async(lambda: not consumer.notice)
            assert await consumer.refill(TABLE) == (2, 2, 0)
            await wait_for(engine, dict([record(b"1", 4, "c"), record(b"2", 3, "b")]))

    asyncio.run(scene())


@pytest.mark.long
def test_expired_records_need_no_row(tmp_path):
    cluster = MockCluster()
    cluster.produce(
        TOPIC, [record(b"%d" % (number % 700), number) for number in range(3_000)], time_ms=1_000
    )
    cluster.produce(TOPIC, [(b"-1", b"1")])

    async def scene():
        async with (
            engine_in(tmp_path) as engine,
            consuming(engine, cluster, JSON, ttl_ms=3_600_000) as consumer,
        ):
            await wait_for(engine, {b"-1": b"1"})
            assert await consumer.refill(TABLE) == (1, 1, 0)

    asyncio.run(scene())
