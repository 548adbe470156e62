"""Reads Avro with the schema that it was written with.

confluent-kafka's deserializer resolves a schema and its references once. For every record it would
then have fastavro interpret that schema, which is several times too slow. So the schema is turned
into a tree of compiled readers, which leave only logical types to fastavro.
"""

from collections.abc import Callable
from typing import Any

from confluent_kafka.schema_registry import Schema, SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer
from fastavro.read import LOGICAL_READERS

from regatta.kafka.decoding import scalars
from regatta.kafka.decoding._avro import AvroType
from regatta.kafka.decoding.framing import Reader

ROWS = ["before", "after"]  # the first fields of a change event


def avro_reader(client: SchemaRegistryClient, schema: Schema) -> Reader:
    """Return a function that reads what follows the framing. This may ask the registry."""
    return reader_of(AvroDeserializer(client)._get_parsed_schema(schema))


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
    convert: Any = None if name == "string-uuid" else LOGICAL_READERS.get(name)
    return (lambda value: convert(value, schema, None)) if convert else None
