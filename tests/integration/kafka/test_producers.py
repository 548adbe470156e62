"""Java's libraries write generated schemas and rows, and the decoder must store those rows.

REGATTA_KAFKA_FAULTS=all generates ten times as many.
"""

import json
from base64 import b64encode
from decimal import Decimal
from random import Random

import pytest

from testing import change_capture
from testing.producers import producers_class_path, running_producers
from testing.program import ProgramError
from testing.serializing import avro_record, frame
from testing.toolchains import missing_tools
from tests.integration.kafka import confluent_schemas, connect_rows
from tests.integration.kafka.avro_rows import AvroGenerator
from tests.integration.kafka.connect_rows import as_object, as_pair, expected
from tests.integration.kafka.decoding import decoding, settings, stored
from tests.integration.kafka.faults import is_long
from tests.integration.kafka.protobuf_rows import ProtobufGenerator

pytestmark = [pytest.mark.long, pytest.mark.timeout(900), pytest.mark.xdist_group("producers")]

COUNT = 500 if is_long else 50
JSON_CONVERTER = {"class": "org.apache.kafka.connect.json.JsonConverter"}
APICURIO = "io.apicurio.registry.utils.converter"


@pytest.fixture(scope="module")
def producers():
    if missing := missing_tools("javac", "mvn"):
        pytest.skip(f"needs {missing}")
    try:
        producers_class_path()
    except ProgramError as error:
        pytest.skip(f"cannot get the producers' libraries: {error}")
    with running_producers() as found:
        yield found


@pytest.fixture(scope="module")
def apicurio(producers, tmp_path_factory):
    try:
        change_capture.apicurio_jar()
    except ProgramError as error:
        pytest.skip(f"cannot get the schema registry: {error}")
    with change_capture.running_apicurio(tmp_path_factory.mktemp("apicurio") / "registry") as url:
        yield url


@pytest.fixture(scope="module")
def cases(producers):
    logical_types = producers.logical_types()
    names = {kind["name"] for kind in logical_types}
    assert {
        connect_rows.DECIMAL,
        connect_rows.VARIABLE_DECIMAL,
        "io.debezium.time.MicroTime",
    } < names
    return list(connect_rows.cases(1, logical_types, COUNT))


def apicurio_converter(url, name):
    options = {"url": f"{url}/registry/v2", "auto-register": "true", "as-confluent": "true"}
    options |= {"headers.enabled": "false", "use-id": "contentId"}
    return {"class": f"{APICURIO}.{name}"} | {
        f"apicurio.registry.{one}": value for one, value in options.items()
    }


def checker(form, url=""):
    """Return a function that checks how data is stored: as a value, and if possible as a key."""
    as_value, as_both = (
        decoding(settings(form), url),
        decoding(settings(form, key_format=form), url),
    )

    def check(data, row):
        assert stored(as_value(data)) == row
        if type(row) in (int, str) and row != "":
            assert as_both(data, data).keys == [str(row).encode()]

    return check


def framed(registry, subject, schema, **others):
    return frame(registry.register(subject, {"schema": schema, **others})["id"])


def serialized(file):
    return b64encode(file.SerializeToString()).decode()


def test_json_converter(producers, cases):
    check = checker("json")
    for schema, row in cases:
        data, _ = producers.connect(JSON_CONVERTER, "t", schema, row)
        check(data, expected(schema, row, as_pair))


def test_json_converter_with_numeric_decimals(producers):
    schema = {"type": "bytes", "name": connect_rows.DECIMAL, "parameters": {"scale": "20"}}
    digits = b64encode((10**25 + 1).to_bytes(11)).decode()
    data, _ = producers.connect(JSON_CONVERTER | {"decimal.format": "NUMERIC"}, "t", schema, digits)
    [value] = decoding(settings())(data).values
    assert Decimal(value.decode()) == Decimal("100000.00000000000000000001")


def test_json_converters_without_schemas(producers, apicurio, cases):
    check = checker("json")
    for number, (schema, row) in enumerate(cases):
        for converter in (
            JSON_CONVERTER | {"schemas.enable": "false"},
            apicurio_converter(apicurio, "ExtJsonConverter"),
        ):
            check(producers.connect(converter, f"json-{number}", schema, row)[0], row)


def test_avro_converter_of_apicurio(producers, apicurio, cases):
    check, converter = (
        checker("avro", f"{apicurio}/ccompat/v6"),
        apicurio_converter(apicurio, "AvroConverter"),
    )
    for number, (schema, row) in enumerate(cases):
        data, _ = producers.connect(converter, f"avro-{number}", schema, row)
        check(data, expected(schema, row, as_object))


def test_json_schema_converter_of_confluent(registry, cases):
    check = checker("json", registry.url)
    for schema, row in cases:
        text = json.dumps(confluent_schemas.json_schema(schema))
        data = json.dumps(confluent_schemas.json_row(schema, row)).encode()
        check(
            framed(registry, "t-value", text, schemaType="JSON") + data,
            expected(schema, row, as_object),
        )


def test_protobuf_converter_of_confluent(producers, registry, cases):
    check = checker("protobuf", registry.url)
    for schema, row in cases:
        outer = connect_rows.struct_of("shop.Value", column=schema)
        file = confluent_schemas.protobuf_file(outer)
        row = confluent_schemas.row_with_lists(outer, {"column": row})
        outer = confluent_schemas.with_lists(outer)
        message = confluent_schemas.protobuf_row(outer, row)
        data = producers.protobuf([*confluent_schemas.IMPORTS, file], [0], message)
        head = framed(registry, "t-value", serialized(file), schemaType="PROTOBUF")
        check(head + b"\0" + data, expected(outer, row, as_object))


def test_avro_name_may_be_wrapped_in_an_object(registry):
    """The Java library accepted this form before 1.12.2, so registries have such schemas."""
    size = {"type": "enum", "name": "Size", "symbols": ["S", "L"]}
    schema = avro_record("Row", first=size, second={"type": "Size"})
    head = framed(registry, "t-value", json.dumps(schema))
    checker("avro", registry.url)(head + b"\0\2", {"first": "S", "second": "L"})


def test_avro_library(producers, registry):
    check = checker("avro", registry.url)
    for seed in range(COUNT):
        chance = Random(seed)
        generator, schemas, references = AvroGenerator(chance), [], []
        for number in range(chance.randrange(3)):
            kinds = [generator.record() for _ in range(chance.randint(1, 2))]
            schemas.append(kinds[0].schema if len(kinds) == 1 else [kind.schema for kind in kinds])
            subject = f"{seed}/{number}"
            framed(registry, subject, json.dumps(schemas[-1]), references=references)
            references = [{"name": kinds[0].label, "subject": subject, "version": 1}]
        kind = generator.record()
        head = framed(registry, "t-value", json.dumps(kind.schema), references=references)
        for sizes_blocks in (False, True):
            written, row = kind.value()
            check(
                head + producers.avro([*schemas, kind.schema], written, sizes_blocks=sizes_blocks),
                row,
            )


@pytest.mark.parametrize("number", ["0", "-12.50", "0.000000000000000000000000000001", "1E+3"])
def test_big_decimal_of_avro_library(producers, registry, number):
    schema = avro_record("Row", price={"type": "bytes", "logicalType": "big-decimal"})
    data = producers.avro([schema], {"price": producers.big_decimal(number).decode("latin-1")})
    head = framed(registry, "t-value", json.dumps(schema))
    checker("avro", registry.url)(head + data, {"price": f"{Decimal(number):f}"})


def test_protobuf_library(producers, registry):
    check = checker("protobuf", registry.url)
    for seed in range(COUNT):
        chance = Random(seed)
        generator, references = ProtobufGenerator(chance), []
        for number in range(chance.randint(1, 3)):
            messages, subject = generator.file(), f"{seed}/{number}"
            text = serialized(generator.files[-1])
            head = framed(registry, subject, text, schemaType="PROTOBUF", references=references)
            references = [
                *references,
                {"name": generator.files[-1].name, "subject": subject, "version": 1},
            ]
        for kind in (messages[0], messages[-1], chance.choice(messages)):
            written, row = kind.value()
            numbers = [0] if kind.indexes == (0,) else [len(kind.indexes), *kind.indexes]
            indexes = b"".join(producers.avro(["int"], number) for number in numbers)
            check(head + indexes + producers.protobuf(generator.files, kind.indexes, written), row)
