"""Finds the right schema for a record, and never blames a record for the faults of others."""

import json
from base64 import b64encode

import pytest
from confluent_kafka.schema_registry.confluent.type.variant_utils import parse_json
from google.protobuf import any_pb2, duration_pb2, struct_pb2, timestamp_pb2, wrappers_pb2
from google.protobuf.descriptor_pb2 import FileDescriptorProto
from google.type import date_pb2, decimal_pb2, timeofday_pb2

from regatta.kafka.decoding import records, registry as registry_module, scalars
from regatta.kafka.decoding.process import TopicDecoders
from regatta.kafka.decoding.protobuf_files import BUILT_IN
from testing.schema_registry import APICURIO_PATH
from testing.serializing import avro_record, avro_writer, compiled, frame
from testing.waiting import wait_until
from tests.integration.kafka.decoding import PLACEHOLDER, decoding, settings, stored
from tests.unit.base.wire.encodings import bytes_field

DECIMAL = {"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 0}
CONNECT = "org.apache.kafka.connect.data."


def avro(registry, schema, subject="t-value", **others):
    return frame(registry.register(subject, {"schema": json.dumps(schema), **others})["id"])


def protobuf(registry, file, subject="t-value", **others):
    text = b64encode(file.SerializeToString()).decode()
    return frame(
        registry.register(subject, {"schema": text, "schemaType": "PROTOBUF", **others})["id"]
    )


def file_with(type_name, *imports, name="Row"):
    """Return a file whose message has one field, `a`."""
    field = {"name": "a", "number": 1, "label": "LABEL_OPTIONAL", "type_name": type_name}
    message = {"name": name, "field": [field]}
    return FileDescriptorProto(
        name="default", syntax="proto3", dependency=imports, message_type=[message]
    )


def field_a(data):
    return b"\0\n" + bytes([len(data)]) + data


def reference(name, subject):
    return [{"name": name, "subject": subject, "version": 1}]


# Contexts.


def test_key_and_value_are_read_in_the_contexts_of_their_subjects(registry):
    head = avro(registry, avro_record("Person", age="int"), "other-value")
    assert avro(registry, avro_record("Offer", price="int"), ":.eu:t-value") == head
    assert avro(registry, "string", ":.us:t-key") == head
    found = decoding(settings("avro", key_format="avro"), registry.url)(head + b"\2", head + b"\2k")
    assert (found.keys, stored(found)) == ([b"k"], {"price": 1})
    other = decoding(settings("avro", topic="other"), registry.url)
    assert stored(other(head + b"\2")) == {"age": 1}


def test_references_are_read_in_the_context_of_their_schema(registry):
    for context, name in ("", "wrong"), (":.eu:", "right"):
        avro(registry, avro_record("Inner", **{name: "int"}), f"{context}inner")
        avro(
            registry,
            avro_record("Middle", b="Inner"),
            f"{context}middle",
            references=reference("Inner", "inner"),
        )
    head = avro(
        registry,
        avro_record("Row", a="Middle"),
        ":.eu:t-value",
        references=reference("Middle", "middle"),
    )
    assert stored(decoding(settings("avro"), registry.url)(head + b"\2")) == {
        "a": {"b": {"right": 1}}
    }


def test_schema_of_another_subject_is_found_in_a_strict_registry(registry):
    registry.is_strict = True
    data = avro(registry, "int", "shop.Order") + b"\2"
    assert stored(decoding(settings("avro"), registry.url)(data)) == 1


# Faults.


@pytest.fixture
def no_grace(monkeypatch):
    monkeypatch.setattr(registry_module, "grace_s", 0.0)


def test_unknown_schema_is_a_fault_of_the_record(registry, no_grace):
    found = decoding(settings("avro"), registry.url)(frame(9) + b"\2")
    assert found.cause == "record"
    assert "schema 9: the registry does not have it" in found.problem


def test_registry_gets_time_to_replicate_one_new_schema(registry, monkeypatch):
    monkeypatch.setattr(registry_module, "grace_s", 3600.0)
    monkeypatch.setattr(registry_module, "grace_interval_s", 3600.0)
    decode = decoding(settings("avro", skips_errors=True), registry.url)
    assert decode(frame(1) + b"\2").cause == "registry"
    assert list(decode(frame(9) + b"\2").skips) == [0]
    data = avro_writer(registry, "int")(1)
    wait_until(lambda: decode(data).cause != "registry")
    assert stored(decode(data)) == 1


@pytest.mark.parametrize(
    ("form", "schema", "problem"),
    [
        ("avro", {"schema": "{"}, "this node cannot use it: JSONDecodeError"),
        ("avro", {"schema": '"Missing"'}, "the type Missing is not defined"),
        ("avro", {"schema": '"A"', "references": reference("A", "gone")}, "the subject gone"),
        ("protobuf", {"schema": "message Row {}"}, "does not support format=serialized"),
        ("protobuf", {"schema": "////"}, "this node cannot use it: DecodeError"),
        (
            "protobuf",
            {"schema": b64encode(file_with("Missing").SerializeToString()).decode()},
            "Missing",
        ),
        ("json", {"schema": CONNECT}, "this node cannot use it"),
    ],
)
def test_unusable_schema_never_makes_a_record_skipped(registry, no_grace, form, schema, problem):
    head = frame(registry.register("t-value", schema | {"schemaType": form.upper()})["id"])
    found = decoding(settings(form, skips_errors=True), registry.url)(head + b"0")
    assert (found.keys, found.cause) == ([], "registry")
    assert problem in found.problem


@pytest.mark.parametrize("fault", [AttributeError, ValueError, TypeError, KeyError])
def test_fault_of_the_decoder_never_makes_a_record_skipped(registry, monkeypatch, capsys, fault):
    def fail(*_):
        raise fault("bug")

    good, bad = avro(registry, "int") + b"\2", avro(registry, DECIMAL) + b"\2"
    monkeypatch.setattr(scalars, "decimal", fail)
    decoders = TopicDecoders([settings("avro", skips_errors=True)], {"url": registry.url})
    wait_until(lambda: decoders.decode("t", [b"a", b"b"], [good, bad], {}).cause != "registry")
    found = decoders.decode("t", [b"a", b"b"], [good, bad], {})
    assert (found.keys, found.skips, found.cause) == ([b"a"], {}, "decoder")
    assert found.problem.startswith(fault.__name__)
    assert capsys.readouterr().err.count("Traceback") == 1


def test_record_is_blamed_for_memory_only_if_memory_is_free_without_it(monkeypatch):
    def exhaust(*_):
        raise MemoryError

    decoder = records.RecordDecoder(settings(), None, exhaust, is_inspecting=False)
    assert "it needs too much memory" in decoder.decode([b"a"], [b"1"], {}).problem
    monkeypatch.setattr(records.limits, "decoder_bytes_max", 2**62)
    with pytest.raises(MemoryError):
        decoder.decode([b"a"], [b"1"], {})


# Avro.


@pytest.mark.parametrize(
    ("schema", "key"),
    [(DECIMAL, b"517"), ("bytes", b"AgU="), ({"type": "bytes", "connect.name": "Bits"}, b"AgU=")],
)
def test_whole_bytes_have_a_length_only_from_apicurio(registry, schema, key):
    def decode(data, url=registry.url, **others):
        one = settings("raw", key_format="avro", skips_errors=True, **others)
        return decoding(one, url)(b"", avro(registry, schema, "t-key") + data)

    apicurio = registry.url + APICURIO_PATH
    assert decode(b"\2\5").keys == [key]
    assert decode(b"\4\2\5", serializer="apicurio").keys == [key]
    assert decode(b"\4\2\5", apicurio).keys == [key]
    assert decode(b"\2\5", apicurio, serializer="confluent").keys == [key]
    assert decode(b"\7", apicurio)[:4] == ([], [], {}, "serializer")
    assert list(decode(b"\7", apicurio, serializer="apicurio").skips) == [0]


@pytest.mark.parametrize(
    ("kind", "data", "value"),
    [
        (DECIMAL | {"scale": "2"}, b"\2\5", "BQ=="),
        (
            {
                "type": "bytes",
                "connect.name": f"{CONNECT}Decimal",
                "connect.parameters": {"scale": "2"},
            },
            b"\2\5",
            "0.05",
        ),
        ({"type": "int", "connect.name": f"{CONNECT}Date"}, b"\2", "1970-01-02"),
        (
            {"type": "fixed", "name": "Term", "size": 12, "logicalType": "duration"},
            b"\1\0\0\0\2\0\0\0\xeb\3\0\0",
            "P1M2DT1.003S",
        ),
        (
            avro_record("Outer", early="Late", late=avro_record("Late", b="int")),
            b"\2\4",
            {"early": {"b": 1}, "late": {"b": 2}},
        ),
    ],
)
def test_unusual_avro_types(registry, kind, data, value):
    head = avro(registry, avro_record("Row", a=kind))
    assert stored(decoding(settings("avro"), registry.url)(head + data)) == {"a": value}


def test_huge_decimal_is_rejected(registry):
    data = avro(registry, DECIMAL) + b"\1" * 100_000
    assert "a decimal has 100,000 bytes" in decoding(settings("avro"), registry.url)(data).problem


def test_variant_becomes_json_in_all_formats(registry):
    content = {"a": [1, "é", None], "b": {"c": True}}
    variant = parse_json(json.dumps(content))
    parts = {"metadata": variant.metadata, "value": variant.value}
    schema = avro_record("Variant", metadata="bytes", value="bytes") | {"logicalType": "variant"}
    data = avro(registry, schema) + b"".join(
        bytes([2 * len(part)]) + part for part in parts.values()
    )
    assert stored(decoding(settings("avro"), registry.url)(data)) == content
    head = protobuf(registry, file_with("confluent.type.Variant", "confluent/type/variant.proto"))
    data = b"".join(
        bytes([tag, len(part)]) + part for tag, part in zip(b"\n\x12", parts.values(), strict=True)
    )
    assert stored(decoding(settings("protobuf"), registry.url)(head + field_a(data))) == {
        "a": content
    }
    payload = {name: b64encode(part).decode() for name, part in parts.items()}
    wrapper = {"schema": {"type": "struct", "name": f"{CONNECT}Variant"}, "payload": payload}
    assert stored(decoding(settings())(wrapper)) == content


# Protobuf.


def test_all_built_in_files_can_be_imported(registry):
    assert {
        f"google/type/{name}.proto" for name in ("decimal", "interval", "phone_number")
    } < BUILT_IN.keys()
    head = protobuf(registry, file_with("google.type.Decimal", *BUILT_IN, "unused.proto"))
    data = head + field_a(decimal_pb2.Decimal(value="1.5").SerializeToString())
    assert stored(decoding(settings("protobuf"), registry.url)(data)) == {"a": {"value": "1.5"}}


@pytest.mark.parametrize(
    ("message", "value"),
    [
        (date_pb2.Date(year=2024, month=5, day=6), "2024-05-06"),
        (date_pb2.Date(month=5, day=6), {"year": 0, "month": 5, "day": 6}),
        (timeofday_pb2.TimeOfDay(hours=7, nanos=1), "07:00:00.000000001"),
        (timeofday_pb2.TimeOfDay(hours=24), {"hours": 24, "minutes": 0, "seconds": 0, "nanos": 0}),
        (timestamp_pb2.Timestamp(seconds=2**62), {"seconds": 2**62, "nanos": 0}),
        (duration_pb2.Duration(seconds=1, nanos=-1), {"seconds": 1, "nanos": -1}),
        (
            any_pb2.Any(type_url="x/shop.Detail", value=b"\x08\1"),
            {"@type": "x/shop.Detail", "value": "CAE="},
        ),
        (
            any_pb2.Any(type_url="x/google.type.Date", value=b"\x08\1"),
            {"@type": "x/google.type.Date", "year": 1},
        ),
        (wrappers_pb2.Int64Value(value=7), 7),
    ],
)
def test_well_known_type_as_field_and_as_whole_schema(registry, message, value):
    kind, data = message.DESCRIPTOR, message.SerializeToString()
    decode = decoding(settings("protobuf"), registry.url)
    head = protobuf(registry, file_with(kind.full_name, kind.file.name))
    assert stored(decode(head + field_a(data))) == {"a": value}
    file = FileDescriptorProto.FromString(kind.file.serialized_pb)
    file.name, index = "default", list(kind.file.message_types_by_name).index(kind.name)
    assert stored(decode(protobuf(registry, file) + bytes([2, 2 * index]) + data)) == value


def test_struct_gives_same_key_in_each_process(registry):
    members = dict.fromkeys("abcdefgh", "x")
    labels, packed = struct_pb2.Struct(), any_pb2.Any()
    labels.update(members | {"i": [members]})
    packed.Pack(labels, "")
    text = json.dumps(members | {"i": [members]}, separators=",:")
    expected = text, f'{{"@type":"/google.protobuf.Struct","value":{text}}}'
    for message, key in zip((labels, packed), expected, strict=True):
        kind, data = message.DESCRIPTOR, message.SerializeToString()
        head = protobuf(registry, file_with(kind.full_name, kind.file.name))
        record = head + b"\0" + bytes_field(1, data, 0)
        as_value = decoding(settings("protobuf"), registry.url)(record)
        assert (stored(as_value), as_value.corrections) == ({"a": json.loads(key)}, ())
        for one in (
            settings("raw", key_format="protobuf"),
            settings("protobuf", key_fields=("a",), is_key_in_value=True),
        ):
            found = decoding(one, registry.url)(record, record)
            assert (found.keys, len(found.corrections)) == ([key.encode()], 1)


def test_struct_is_whole_key_and_whole_row(registry):
    file = FileDescriptorProto.FromString(struct_pb2.DESCRIPTOR.serialized_pb)
    key, row, head = struct_pb2.Struct(), struct_pb2.Struct(), protobuf(registry, file) + b"\0"
    key.update({name: name for name in "hgfedcba"})
    row.update({"big": PLACEHOLDER})
    decode = decoding(settings("protobuf", key_format="protobuf"), registry.url)
    found = decode(head + row.SerializeToString(), head + key.SerializeToString(), b'{"big":1}')
    assert (found.keys, stored(found)) == ([b"a/b/c/d/e/f/g/h"], {"big": 1})


@pytest.mark.parametrize(
    ("fields", "row", "correction_count"),
    [
        ("optional int32 a = 1 [default = 4]; optional int32 b = 2;", {"a": 4, "b": 1}, 0),
        ("oneof one { int32 a = 1 [default = 4]; int32 b = 2; }", {"a": None, "b": 1}, 1),
        ("optional int32 a = 1; optional int32 HasField = 2;", {"a": None, "HasField": 1}, 0),
    ],
)
def test_unset_field(registry, tmp_path, fields, row, correction_count):
    pool = compiled(tmp_path, {"row.proto": f'syntax = "proto2"; message Row {{ {fields} }}'})
    file = FileDescriptorProto.FromString(pool.FindFileByName("row.proto").serialized_pb)
    found = decoding(settings("protobuf"), registry.url)(protobuf(registry, file) + b"\0\x10\1")
    assert (stored(found), len(found.corrections)) == (row, correction_count)


def test_wrapper_with_the_fields_of_another_type_is_rejected(registry):
    head = protobuf(registry, FileDescriptorProto.FromString(wrappers_pb2.DESCRIPTOR.serialized_pb))
    data = head + b"\0" + date_pb2.Date(year=2024).SerializeToString()
    assert (
        "other fields than a DoubleValue"
        in decoding(settings("protobuf"), registry.url)(data).problem
    )


def test_reference_that_comes_as_text_is_requested_by_id(registry):
    size = file_with("google.protobuf.Empty", "google/protobuf/empty.proto", name="Size")
    number = int.from_bytes(protobuf(registry, size, "size"))
    as_text = {
        "subject": "size",
        "version": 1,
        "id": number,
        "schemaType": "PROTOBUF",
        "schema": "message Size {}",
    }
    registry.responses["/subjects/size/versions/1"] = 200, as_text
    head = protobuf(
        registry, file_with("Size", "size.proto"), references=reference("size.proto", "size")
    )
    assert stored(decoding(settings("protobuf"), registry.url)(head + field_a(b""))) == {
        "a": {"a": None}
    }
    wrapper = FileDescriptorProto(syntax="proto3", dependency=["size.proto"], public_dependency=[0])
    head = protobuf(registry, wrapper, references=reference("size.proto", "size"))
    assert stored(decoding(settings("protobuf"), registry.url)(head + b"\0")) == {"a": None}


def test_file_that_only_java_accepts(registry):
    fields = [
        {
            "name": name,
            "number": number,
            "label": "LABEL_OPTIONAL",
            "type": "TYPE_INT32",
            "default_value": "0",
        }
        for number, name in enumerate(("user_id", "userId"), 1)
    ]
    head = protobuf(
        registry,
        FileDescriptorProto(syntax="proto3", message_type=[{"name": "Row", "field": fields}]),
    )
    assert stored(decoding(settings("protobuf"), registry.url)(head + b"\0\x10\7")) == {
        "user_id": 0,
        "userId": 7,
    }


# JSON.


def test_json_schema_with_references_and_unions(registry):
    price = {"type": "string", "title": f"{CONNECT}Decimal", "connect.parameters": {"scale": "2"}}
    properties = {"price": {"$ref": "#/definitions/price"}, "next": {"$ref": "#"}}
    properties["either"] = {"oneOf": [{"type": "integer"}, price, {"type": "null"}]}
    schema = {"type": "object", "properties": properties, "definitions": {"price": price}}
    row = {
        "price": "BOI=",
        "either": 7,
        "next": {"price": "not base64", "either": "AQ==", "next": None},
    }
    data = avro(registry, schema, schemaType="JSON") + json.dumps(row).encode()
    assert stored(decoding(settings(), registry.url)(data)) == {
        "price": "12.50",
        "either": 7,
        "next": {"price": "not base64", "either": "0.01", "next": None},
    }
    assert stored(decoding(settings())(data)) == row


def test_json_needs_no_registered_schema_but_waits_for_the_registry(registry, no_grace):
    decode = decoding(settings(skips_errors=True), registry.url)
    assert stored(decode(frame(9) + b"1")) == 1
    assert stored(decode(avro(registry, "int") + b"1")) == 1
    registry.stop()
    assert decode(frame(8) + b"1").cause == "registry"
    assert stored(decode(b"1")) == 1


@pytest.mark.parametrize("fields", [(), ("id",), ("payload.id",)])
def test_key_in_wrapper_of_apicurio_lacks_the_schema_id(fields):
    decode = decoding(settings(key_format="json", key_fields=fields))
    assert decode(1, b'{"schemaId":12,"payload":{"id":42}}').keys == [b"42"]
