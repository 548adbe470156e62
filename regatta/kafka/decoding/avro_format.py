"""Reads Avro with the schema that it was written with.

confluent-kafka's deserializer resolves a schema and its references once. For every record it would
then have fastavro interpret that schema, which is several times too slow. So the schema is turned
into a tree of compiled readers.
"""

import json
from collections.abc import Callable
from typing import Any
from uuid import UUID

from confluent_kafka.schema_registry import Schema, SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer

from regatta.kafka.decoding import scalars, times
from regatta.kafka.decoding._avro import AvroType
from regatta.kafka.decoding.framing import Reader

ROWS = ["before", "after"]  # the first fields of a change event
LOGICAL: dict[str, Callable[[Any], Any]] = {
    "int-date": times.day,
    "int-time-millis": times.time_of_day(1000),
    "long-time-micros": times.time_of_day(1),
    "long-timestamp-millis": times.timestamp(1000),
    "long-timestamp-micros": times.timestamp(1),
    "long-timestamp-nanos": times.nanosecond_timestamp("Z"),
    "long-local-timestamp-millis": times.timestamp(1000, times.LOCAL_EPOCH),
    "long-local-timestamp-micros": times.timestamp(1, times.LOCAL_EPOCH),
    "long-local-timestamp-nanos": times.nanosecond_timestamp(""),
    "fixed-uuid": lambda data: UUID(bytes=data) if len(data) == 16 else data,
}


def avro_reader(client: SchemaRegistryClient, schema: Schema) -> Reader:
    """Return a function that reads what follows the framing. This may ask the registry."""
    text = json.dumps(json.loads(schema.schema_str or "", object_hook=without_default))
    lenient = Schema(text, schema.schema_type, schema.references)
    return reader_of(AvroDeserializer(client)._get_parsed_schema(lenient))


def without_default(part: dict[str, Any]) -> dict[str, Any]:
    """Drop a field's default. Reading does not use it, and many a schema has an invalid one."""
    part.pop("default", None)
    return part


def reader_of(schema: Any) -> Reader:
    """Return the reader for a schema that fastavro has parsed."""
    if schema in ("bytes", {"type": "bytes"}):  # the serializers write them without a length
        return lambda data, _: data
    whole = type_of(schema, {})
    is_envelope = whole.names[:2] == ROWS and "op" in whole.names
    rows = AvroType("record", ROWS, whole.parts[:2]) if is_envelope else None

    def read(data: bytes, is_event: bool) -> Any:
        if is_event and rows and (event := rows.read(data, True)).get("after"):
            event["op"] = "u"  # all operations that have this row store it
            return event
        return whole.read(data)

    return read


def type_of(schema: Any, named: dict[str, AvroType]) -> AvroType:
    """Return the reader of a type. *named* collects the types that later ones may refer to."""
    if isinstance(schema, str):
        return named.get(schema) or AvroType(schema)
    if isinstance(schema, list):
        return AvroType("union", parts=[type_of(one, named) for one in schema])
    kind = schema["type"]
    if kind in ("array", "map"):
        return AvroType(
            kind, parts=[type_of(schema["items" if kind == "array" else "values"], named)]
        )
    if kind not in ("record", "error", "enum", "fixed"):
        return named.get(kind) or AvroType(kind, convert=converter(schema))
    found = AvroType(kind, schema.get("symbols", ()), (), schema.get("size", 0), converter(schema))
    named[schema["name"]] = found  # first, since a record may contain itself
    for field in schema.get("fields", ()):
        found.names.append(field["name"])
        found.parts.append(type_of(field["type"], named))
    return found


def converter(schema: dict[str, Any]) -> Callable[[Any], Any] | None:
    """Return the function that converts a value to its logical type, if it has a known one."""
    if schema.get("name") == scalars.VARIABLE_DECIMAL:
        return lambda parts: scalars.decimal(parts["value"], parts["scale"])
    name = f"{schema['type']}-{schema.get('logicalType')}"
    if name in ("bytes-decimal", "fixed-decimal"):
        return lambda data: scalars.decimal(data, schema.get("scale", 0))
    return LOGICAL.get(name)
