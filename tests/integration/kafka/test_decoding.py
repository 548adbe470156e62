"""Decodes keys and values in every format, with the real decoding process.

The schema registry is a local stand-in; test_debezium.py has a real one.
"""

import json
import os
import signal
import struct
from collections.abc import Callable, Iterator
from contextlib import suppress
from datetime import UTC, date, datetime
from decimal import Decimal
from io import BytesIO
from pathlib import Path
from random import Random
from typing import Any
from uuid import UUID

import fastavro
import pytest
from confluent_kafka import Message
from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufSerializer
from confluent_kafka.serialization import SerializationContext
from google.protobuf.json_format import ParseDict
from google.protobuf.message_factory import GetMessageClass
from hypothesis import given, strategies as st

from regatta.base.errors import StartError
from regatta.kafka import decoder as decoder_module
from regatta.kafka.decoder import DecodedPart, Decoder
from regatta.kafka.decoding import scalars
from regatta.kafka.decoding.avro_format import avro_reader
from regatta.kafka.decoding.errors import Unreadable
from regatta.kafka.decoding.keys import key_of
from regatta.kafka.decoding.protocol import Decoded
from regatta.kafka.hints import framing_hint
from regatta.kafka.obstacles import obstacle_at
from testing.daemon import Certificate
from testing.schema_registry import StandInRegistry
from testing.serializing import avro_record, avro_writer, compiled, frame
from testing.waiting import wait_until
from tests.integration.kafka.decoding import PLACEHOLDER, decoding, settings, stored

CONTEXT = SerializationContext("t", "value")


# JSON.


@pytest.mark.parametrize("head", [b"", frame(7), b"\1" + bytes(16), b"\xef\xbb\xbf"])
def test_json_keeps_all_digits(head: bytes) -> None:
    text = '{"a":0.10000000000000000001,"b":123456789012345678901234567890,"c":"é","d":1E400}'
    assert decoding(settings())(head + text.encode()).values == [text.encode()]


@pytest.mark.parametrize(
    "value", ["9" * 5000, "-" + "9" * 4300, r'"é \ud83d"', r'["\udc00 \\ud83d 😀\n"]'], ids=range(4)
)
def test_json_that_msgspec_rejects_is_kept(value: str) -> None:
    row = f'{{"a":{value},"b":0.10}}'
    wrapped = f'{{"schema":{{"type":"struct"}},"payload":{row}}}'
    event = f'{{"schemaId":1,"payload":{{"op":"c","after":{row}}}}}'
    for text, is_debezium in ((row, False), (wrapped, False), (event, True)):
        assert decoding(settings(is_debezium=is_debezium))(text.encode()).values == [row.encode()]
    update = decoding(settings())({"a": PLACEHOLDER, "b": 1}, row=row.encode())
    assert update.values == [row.replace("0.10", "1").encode()]


def test_wrapper_of_connect_is_removed_and_its_types_are_converted() -> None:
    connect = "org.apache.kafka.connect.data."
    price = {"type": "bytes", "name": f"{connect}Decimal", "parameters": {"scale": "2"}}
    fields = [
        {"field": "price", **price},
        {"field": "prices", "type": "array", "items": price},
        {"field": "day", "type": "int32", "name": f"{connect}Date"},
        {"field": "any", "type": "struct", "name": "io.debezium.data.VariableScaleDecimal"},
    ]
    payload = {
        "price": "z8c=",
        "prices": [None, "AQ=="],
        "day": 1,
        "any": {"scale": 1, "value": "Dw=="},
    }
    decode = decoding(settings())
    found = stored(decode({"schema": {"type": "struct", "fields": fields}, "payload": payload}))
    assert found == {
        "price": "-123.45",
        "prices": [None, "0.01"],
        "day": "1970-01-02",
        "any": "1.5",
    }
    assert stored(decode({"schema": None, "payload": None})) is None


@pytest.mark.parametrize(
    "content",
    [{"schema": "public", "payload": 1}, {"schema": None, "payload": 1, "id": 2}, ["payload"]],
)
def test_other_json_with_a_payload_is_kept(content: object) -> None:
    assert stored(decoding(settings())(content)) == content


# Keys.


@pytest.mark.parametrize(
    ("key", "fields", "expected"),
    [
        (b"42", (), b"42"),
        (b'"a/b"', (), b"a/b"),
        (b'{"id": 42}', (), b"42"),
        (b'{"shop": "a/b%", "id": 1.50, "new": true}', (), b"a%2Fb%25/1.50/true"),
        (b'{"shop": "a", "id": 42}', ("id", "shop"), b"42/a"),
        (b'{"a": {"b": 1}, "c.d": 2}', ("a.b", "c.d"), b"1/2"),
        (b'{"schema": {"type": "struct"}, "payload": {"id": 42}}', (), b"42"),
    ],
)
def test_key_is_made_of_fields(key: bytes, fields: tuple[str, ...], expected: bytes) -> None:
    found = decoding(settings("raw", key_format="json", key_fields=fields))(b"\xff", key)
    assert (found.keys, found.values) == ([expected], [b"\xff"])


@given(st.lists(st.tuples(*[st.text("/%2F5a", max_size=4)] * 2), unique=True))
def test_different_parts_give_different_keys(rows: list[tuple[str, str]]) -> None:
    assert len({key_of({"a": a, "b": b}, ()) for a, b in rows}) == len(rows)


@pytest.mark.parametrize(
    ("key", "value", "problem"),
    [
        (None, b"1", "its key is null"),
        (b'{"id": null}', b"1", "key field 'id' is null"),
        (b'{"ID": 1}', b"1", "key field 'id' is missing: the fields are 'ID'"),
        (b'{"id": ""}', b"1", "its key has 0 bytes"),
        (b"{", b"1", "its key cannot be read as json"),
        (b'{"id": 1}', b"", "its value cannot be read as json"),
        (b'{"id": 1}', b"[" * 100_000, "its value cannot be read as json"),
        (b'{"id": 1}', b'"%b"' % (b"x" * (2 << 20)), "its value has 2,097,154 bytes"),
        (rb'{"id": "\ud83d"}', b"1", "its key has an unpaired surrogate"),
        (b'{"id": 1}', rb'{"\ud83d": 1}', "its value cannot be read as json: the name of a member"),
        (b'{"id": 1}', rb'["\ud83d", NaN]', "its value cannot be read as json"),
    ],
    ids=range(11),
)
def test_bad_record_stops_or_is_skipped(key: bytes | None, value: bytes, problem: str) -> None:
    one = settings(key_format="json", key_fields=("id",))
    found = decoding(one)(value, key)
    assert (found.keys, found.cause) == ([], "record")
    assert found.problem.startswith(problem)
    assert decoding(one._replace(skips_errors=True))(value, key) == Decoded(
        [None], [None], {0: found.problem}
    )


def test_key_is_taken_from_value() -> None:
    decode = decoding(settings(key_fields=("id",), is_key_in_value=True))
    assert decode({"id": 42}, None).keys == [b"42"]
    assert "tombstone" in decode(None).problem


# Debezium.


def test_change_events() -> None:
    decode = decoding(settings(is_debezium=True))
    for operation in "cur":
        assert stored(decode({"op": operation, "before": None, "after": {"id": 1}})) == {"id": 1}
    assert stored(decode({"op": "d", "before": {"id": 1}, "after": None})) is None
    assert stored(decode(None)) is None
    assert decode({"op": "t"}, None).cause == "truncate"
    assert decode({"op": "m", "message": {}}).skips == {0: "it is a logical decoding message"}
    assert "not a Debezium change event" in decode({"id": 1}).problem
    skipping = decoding(settings(is_debezium=True, skips_errors=True))
    assert skipping({"op": "t"}, None).cause == "truncate"
    skipping = decoding(settings(is_debezium=True, skips_truncates=True))
    assert skipping({"op": "t"}, None).skips == {0: "it is a truncate"}


@pytest.mark.parametrize("mark", ["true", True])
def test_rewritten_delete_deletes_the_key(mark: object) -> None:
    decode = decoding(settings(key_fields=("id",), is_key_in_value=True))
    assert decode({"id": 1, "__deleted": mark})[:2] == ([b"1"], [None])
    assert stored(decoding(settings(keeps_deleted=True))({"__deleted": mark})) == {
        "__deleted": mark
    }
    assert stored(decode({"id": 1, "__deleted": "false"})) == {"id": 1, "__deleted": "false"}


def test_event_without_key_gets_a_remedy_that_a_node_accepts() -> None:
    problem = decoding(settings(is_debezium=True))({"op": "c", "after": {"id": 1}}, None).problem
    assert "message.key.columns" in problem
    assert "key-from" not in problem


# Avro and Protobuf.


def test_avro_types(registry: StandInRegistry) -> None:
    def logical(kind: str, name: str, **others: int) -> dict[str, object]:
        return {"type": kind, "logicalType": name, **others}

    cases = {
        "price": (
            logical("bytes", "decimal", precision=40, scale=8),
            Decimal("1E-8"),
            "0.00000001",
        ),
        "at": (
            logical("long", "timestamp-micros"),
            datetime(2024, 5, 6, tzinfo=UTC),
            "2024-05-06T00:00:00Z",
        ),
        "day": (logical("int", "date"), date(2024, 5, 6), "2024-05-06"),
        "uuid": (logical("string", "uuid"), UUID(int=1), str(UUID(int=1))),
        "data": ("bytes", b"\xff\0", "/wA="),
        "big": ("long", 2**63 - 1, 2**63 - 1),
        "short": (["null", "float"], 0.1, 0.1),
        "odd": ({"type": "array", "items": "double"}, [float("nan"), -1e999], ["NaN", "-Infinity"]),
        "either": (["null", "int", avro_record("Inner", a="int")], {"a": 1}, {"a": 1}),
        "again": ({"type": "map", "values": "Inner"}, {"k": {"a": 2}}, {"k": {"a": 2}}),
        "color": ({"type": "enum", "name": "Color", "symbols": ["RED"]}, "RED", "RED"),
        "any": (
            avro_record("io.debezium.data.VariableScaleDecimal", scale="int", value="bytes"),
            {"scale": 1, "value": b"\x0f"},
            "1.5",
        ),
    }
    write = avro_writer(
        registry, avro_record("Row", **{name: case[0] for name, case in cases.items()})
    )
    data = write({name: case[1] for name, case in cases.items()})
    decode = decoding(settings("avro"), registry.url)
    assert stored(decode(data)) == {name: case[2] for name, case in cases.items()}
    assert "1 bytes follow" in decode(data + b"x").problem
    assert "looks like JSON" in decode(b'{"id": 1}').problem
    assert stored(decode(avro_writer(registry, "string")("text"))) == "text"
    assert "schema for avro" in decoding(settings("protobuf"), registry.url)(data).problem


@given(st.floats(width=32, allow_nan=False, allow_infinity=False))
def test_float_keeps_its_value(number: float) -> None:
    assert struct.unpack("f", struct.pack("f", scalars.single(number))) == (number,)


NESTED = avro_record(
    "a.Node",
    number=["null", "long", "string"],
    flag="boolean",
    code={"type": "fixed", "name": "Code", "size": 2},
    codes={"type": "array", "items": "Code"},
    color={"type": "enum", "name": "b.Color", "symbols": ["RED", "BLUE"]},
    colors={"type": "map", "values": "b.Color"},
    day={"type": "int", "logicalType": "date"},
    other={"type": "long", "logicalType": "unknown"},
    next=["null", "Node"],
)
CODES, COLORS = st.binary(min_size=2, max_size=2), st.sampled_from(["RED", "BLUE"])
LONGS = st.integers(-(2**63), 2**63 - 1)
NODES: Any = st.fixed_dictionaries(
    {
        **{"number": st.none() | LONGS | st.text(), "flag": st.booleans(), "other": LONGS},
        **{"code": CODES, "codes": st.lists(CODES), "day": st.dates()},
        **{"color": COLORS, "colors": st.dictionaries(st.text(), COLORS)},
        "next": st.none() | st.deferred(lambda: NODES),
    }
)


@given(NODES)
def test_avro_reads_what_fastavro_writes(node: dict[str, Any]) -> None:
    schema, output = fastavro.parse_schema(NESTED), BytesIO()
    fastavro.schemaless_writer(output, schema, node)
    assert avro_reader([NESTED])(output.getvalue(), False) == node


@pytest.mark.long
def test_damaged_avro_is_rejected_or_read_as_by_fastavro() -> None:
    schema, output, chance = fastavro.parse_schema(NESTED), BytesIO(), Random(1)
    node = {"number": "text", "flag": True, "code": b"ab", "codes": [b"cd"], "color": "RED"}
    node |= {"colors": {"a": "BLUE"}, "day": 1, "other": -1, "next": None}
    fastavro.schemaless_writer(output, schema, node | {"next": node})
    read, read_count = avro_reader([NESTED]), 0
    for _ in range(20_000):
        data = bytearray(output.getvalue())
        at = chance.randrange(len(data))
        data[at : at + chance.randrange(3)] = chance.randbytes(chance.randrange(3))
        with suppress(Unreadable, OverflowError):
            found = read(bytes(data), False)
            assert found == fastavro.schemaless_reader(BytesIO(data), schema, None)
            read_count += 1
    assert 1_000 < read_count < 19_000


def test_avro_arrays_with_sized_blocks_and_too_many_entries() -> None:
    read = avro_reader([{"type": "array", "items": "int"}])
    assert read(b"\3\4\2\4" + b"\2\6" + b"\0", False) == [1, 2, 3]
    with pytest.raises(Unreadable, match="more than 2,097,152 values"):
        avro_reader([{"type": "array", "items": "null"}])(b"\xfe" * 7 + b"\1\0", False)


def test_avro_with_references_and_versions(registry: StandInRegistry) -> None:
    client, decode = (
        SchemaRegistryClient({"url": registry.url}),
        decoding(settings("avro"), registry.url),
    )
    client.register_schema("place", Schema(json.dumps(avro_record("geo.Place", x="float")), "AVRO"))
    references = [SchemaReference("geo.Place", "place", 1)]
    for row, fields in (
        ({"home": {"x": 0.1}}, {}),
        ({"home": {"x": 1.5}, "work": {"x": 0.2}}, {"work": "geo.Place"}),
    ):
        schema = Schema(
            json.dumps(avro_record("User", home="geo.Place", **fields)), "AVRO", references
        )
        assert stored(decode(AvroSerializer(client, schema)(row, CONTEXT))) == row


PROTOS = {
    "place.proto": 'syntax = "proto3"; package geo; message Place { float x = 1; }',
    "user.proto": """
        syntax = "proto3"; package shop;
        import "place.proto";
        import "google/protobuf/struct.proto";
        import "google/protobuf/timestamp.proto";
        import "google/protobuf/wrappers.proto";
        message Event { Key before = 1; Key after = 2; string source = 3; string op = 4; }
        message Key { int64 id = 1; }
        message Outer {
          message Unused {}
          message User {
            enum Color { NONE = 0; RED = 1; }
            int64 user_id = 1; string name = 2; bytes data = 3; Color color = 4; geo.Place home = 5;
            repeated double odd = 6; map<int32, geo.Place> places = 7; optional int32 age = 8;
            google.protobuf.Timestamp at = 9; google.protobuf.StringValue note = 10;
            google.protobuf.Struct extra = 11; User friend = 12; repeated string tags = 13;
          }
        }
    """,
}


def test_protobuf_with_references_and_nested_messages(
    tmp_path: Path, registry: StandInRegistry
) -> None:
    pool, client = compiled(tmp_path, PROTOS), SchemaRegistryClient({"url": registry.url})

    def serialized(name: str, content: dict[str, Any]) -> bytes:
        kind = GetMessageClass(pool.FindMessageTypeByName(name))
        return ProtobufSerializer(kind, client)(ParseDict(content, kind()), CONTEXT)

    empty = {
        "user_id": 0,
        "name": "",
        "data": "",
        "color": "NONE",
        "odd": [],
        "places": {},
        "tags": [],
    }
    empty |= dict.fromkeys(("home", "age", "at", "note", "extra", "friend"))
    user = {
        **{"user_id": 2**62, "name": "Zoë", "data": "/wA=", "color": "RED", "home": {"x": 0.1}},
        **{
            "odd": ["NaN", 1.5],
            "places": {"7": {"x": 2.0}},
            "age": 0,
            "at": "2024-05-06T00:00:00Z",
        },
        **{"note": "", "extra": {"a": [True]}, "friend": empty, "tags": ["a"]},
    }
    decode = decoding(settings("protobuf", key_format="protobuf"), registry.url)
    found = decode(serialized("shop.Outer.User", user), serialized("shop.Key", {}))
    assert (found.keys, stored(found)) == ([b"0"], user)
    key = serialized("shop.Key", {"id": 1})
    event = serialized("shop.Event", {"after": {"id": 1}, "op": "c"})
    assert stored(decoding(settings("protobuf", is_debezium=True), registry.url)(event)) == {
        "id": 1
    }
    assert "out of range" in decode(key[:5] + b"\2\x12", key).problem


@pytest.mark.parametrize("form", ["json", "avro"])
def test_damaged_records_give_json_or_a_reason(registry: StandInRegistry, form: str) -> None:
    row = {"op": "u", "after": {"name": "text", "x": [1.5, 2.5]}}
    after = avro_record("Row", name=["null", "string"], x={"type": "array", "items": "float"})
    write = avro_writer(registry, avro_record("Event", op="string", after=after))
    data = write(row) if form == "avro" else frame(1) + json.dumps(row).encode()
    decode, chance = decoding(settings(form, is_debezium=True), registry.url), Random(1)
    for _ in range(2_000):
        damaged = bytearray(data[: chance.choice([len(data), chance.randrange(6, len(data))])])
        damaged[chance.randrange(5, len(damaged))] = chance.randrange(256)
        found = decode(bytes(damaged))
        assert (
            found.cause in ("record", "truncate")
            or found.skips
            or isinstance(stored(found), dict | None)
        )


# The registry.


@pytest.mark.parametrize(
    ("response", "problem"),
    [
        ((500, {"error_code": 50001, "message": "store failed"}), "HTTP status 500: store failed"),
        ((401, b""), "check the credentials"),
        ((403, {"error_code": 40301, "message": "no"}), "allow the node's user"),
        ((404, b"<html>"), "check --kafka.registry-url"),
        ((200, b"<html>"), "JSONDecodeError"),
        ((200, {}), "the response has no schema"),
        (None, "ConnectError"),
    ],
)
def test_failing_registry_never_makes_a_record_skipped(
    registry: StandInRegistry, response: Any, problem: str
) -> None:
    data = avro_writer(registry, "int")(1)
    decode = decoding(settings("avro", skips_errors=True), registry.url)
    registry.failure = response
    if response is None:
        registry.stop()
    found = decode(data)
    assert (found.keys, found.cause) == ([], "registry")
    assert problem in found.problem
    registry.failure = None
    if response is None:
        registry.start()
    wait_until(lambda: decode(data).values == [b"1"])


def test_registry_with_tls_and_password(certificate: Certificate) -> None:
    trust = {"ssl.ca.location": str(certificate.certificate_path)}
    with StandInRegistry(certificate, "user:secret") as registry:
        data = avro_writer(registry, "int")(1)

        def decoded(password: str, **properties: str) -> Decoded:
            properties["basic.auth.user.info"] = f"user:{password}"
            return decoding(settings("avro"), registry.url, **properties)(data)

        assert decoded("secret", **trust).values == [b"1"]
        assert "HTTP status 401" in decoded("wrong", **trust).problem
        assert "CERTIFICATE_VERIFY_FAILED" in decoded("secret").problem


# The process.


def records(*values: bytes, headers: Any = None) -> list[Message]:
    return [
        Message("t", 0, offset, b"key", value, headers=headers)
        for offset, value in enumerate(values)
    ]


@pytest.fixture
def decoder(registry: StandInRegistry) -> Iterator[Decoder]:
    found = Decoder([settings("avro", skips_errors=True)], {"url": registry.url})
    yield found
    found.close()


def parts(decoder: Decoder, make: Callable[[], list[Message]]) -> list[DecodedPart]:
    """Decode records, and repeat that while the registry has not responded."""

    def attempt() -> list[DecodedPart] | None:
        found = list(decoder.parts("t", make()))
        return None if any(part.cause == "registry" for part in found) else found

    return wait_until(attempt)


def values(found: list[DecodedPart]) -> list[bytes | None]:
    return [message.value() for part in found for message in part.messages]


@pytest.mark.long
def test_last_header_names_the_schema(registry: StandInRegistry, decoder: Decoder) -> None:
    data = avro_writer(registry, "int")(0)[5:]
    passed_on = "__value_schema_id", b"\1" + UUID(int=2).bytes
    headers = [passed_on, ("other", None), ("__value_schema_id", b"\1" + UUID(int=1).bytes)]
    assert values(parts(decoder, lambda: records(data, headers=headers))) == [b"0"]


@pytest.mark.long
def test_records_that_grow_are_split_into_parts(
    registry: StandInRegistry, decoder: Decoder
) -> None:
    data = avro_writer(registry, {"type": "array", "items": "null"})([None] * 100_000)
    found = parts(decoder, lambda: records(*[data] * 10))
    assert [len(part.messages) for part in found] == [3, 3, 3, 1]


@pytest.mark.long
def test_record_that_exhausts_the_parser_is_skipped(
    registry: StandInRegistry, decoder: Decoder
) -> None:
    good = avro_writer(registry, avro_record("Link", next=["null", "Link"]))({"next": None})
    deep = good[:5] + b"\2" * 500_000 + b"\0"
    found = parts(decoder, lambda: records(good, deep, good))
    assert values(found) == [b'{"next":null}', None, b'{"next":null}']
    assert [place for part in found for place in part.skips] == [(0, 1)]


@pytest.mark.long
def test_killed_process_is_replaced_and_skips_nothing(
    registry: StandInRegistry, decoder: Decoder
) -> None:
    data = avro_writer(registry, "int")(1)
    parts(decoder, lambda: records(data))
    os.kill(decoder._process.pid, signal.SIGKILL)
    [part] = decoder.parts("t", records(data))
    assert (part.messages, part.cause, part.problem) == (
        [],
        "decoder",
        "the decoding process died (signal 9)",
    )
    assert values(parts(decoder, lambda: records(data))) == [b"1"]


@pytest.mark.long
@pytest.mark.parametrize(
    ("name", "problem"),
    [
        ("colour", "Unrecognized properties: colour"),
        ("timeout", "must be a number"),
        ("ssl.ca.location", "No such file"),
        ("basic.auth.user.info", "must be in the form"),
    ],
)
def test_invalid_registry_property_prevents_the_start(name: str, problem: str) -> None:
    with pytest.raises(StartError, match=f"--kafka.registry-property: .*{problem}"):
        Decoder([settings("avro")], {"url": "http://127.0.0.1:1", name: "wrong"}).check()


def test_missing_library_prevents_the_start(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(decoder_module, "JSON_MODULES", ("missing_library.part",))
    Decoder([settings("raw")], {}).check()
    with pytest.raises(StartError, match="not installed: missing_library"):
        Decoder([settings()], {}).check()


@pytest.mark.parametrize(
    ("form", "key", "value", "setting"),
    [
        ("raw", frame(1) + b"x", frame(100_001) + b"x", "t.format=avro"),
        ("raw", b"42", frame(1) + b"x", "t.value-format=avro"),
        ("avro", frame(1) + b"x", b"{}", "t.key-format=avro"),
        ("raw", (42).to_bytes(8), b"text", ""),
    ],
)
def test_hint_for_framed_records(form: str, key: bytes, value: bytes, setting: str) -> None:
    hint = framing_hint(settings(form), Message("t", 0, 0, key, value), has_registry=True)
    assert setting in hint if setting else not hint


def test_hint_for_json_schema_without_registry() -> None:
    record = Message("t", 0, 0, b"1", frame(1) + b"{}")
    assert "--kafka.registry-url" in framing_hint(settings(), record, has_registry=False)
    assert not framing_hint(settings(), record, has_registry=True)


@pytest.mark.parametrize(
    ("value", "headers", "remedy"),
    [
        (b"\0" + (7).to_bytes(8) + b"\2", None, "as-confluent=true"),
        (b"\2", [("apicurio.value.globalId", (7).to_bytes(8))], "headers.enabled=false"),
        (b"\3\0" + UUID(int=7).bytes + b"\2", None, "AWS Glue"),
    ],
)
def test_foreign_framing_is_named(value: bytes, headers: Any, remedy: str) -> None:
    record = Message("t", 0, 0, b"1", value, headers=headers)
    assert remedy in framing_hint(settings("avro"), record, has_registry=True)
    assert remedy in obstacle_at(DecodedPart([], {}, record, "record", "no schema")).text


@pytest.mark.parametrize(
    ("kind", "logical", "number", "expected"),
    [
        ("int", "time-millis", 1500, "00:00:01.500000"),
        ("int", "time-millis", -1000, -1000),
        ("int", "time-millis", 86_400_000, 86_400_000),
        ("int", "date", 2**31 - 1, 2**31 - 1),
        ("long", "timestamp-millis", 9223372036825200000, 9223372036825200000),
        ("long", "timestamp-nanos", -1, "1969-12-31T23:59:59.999999999Z"),
        ("long", "local-timestamp-micros", 0, "1970-01-01T00:00:00"),
    ],
)
def test_avro_time_is_exact_or_stays_a_number(registry, kind, logical, number, expected) -> None:
    field = {"name": "at", "type": {"type": kind, "logicalType": logical}, "default": None}
    schema = {"type": "record", "name": "Row", "fields": [field]}  # the default is invalid
    head = frame(registry.register("row", {"schema": json.dumps(schema)})["id"])
    fastavro.schemaless_writer(data := BytesIO(), "long", number)
    assert stored(decoding(settings("avro"), registry.url)(head + data.getvalue())) == {
        "at": expected
    }
