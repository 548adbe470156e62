"""Reads Avro with the schema that it was written with.

confluent-kafka's deserializer resolves a schema and its references once. Records are then read with
fastavro, as the deserializer does, but without its look-ups and copies for every record.
"""

from collections.abc import Callable
from io import BytesIO
from typing import Any

from confluent_kafka.schema_registry import Schema, SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer
from fastavro import parse_schema, schemaless_reader
from fastavro.read import LOGICAL_READERS

from regatta.kafka.decoding import scalars
from regatta.kafka.decoding.errors import Unreadable

OWN = "regatta"  # a logical type for values that need a conversion to become JSON
VARIABLE_DECIMAL = "io.debezium.data.VariableScaleDecimal"


def read_decimal(data: bytes, schema: dict[str, Any], _: object) -> str:
    """Return a decimal as text, with all its digits."""
    return scalars.decimal(data, schema.get("scale", 0))


READERS: dict[str, Any] = {
    f"double-{OWN}": lambda number, *_: scalars.double(number),
    f"float-{OWN}": lambda number, *_: scalars.single(number),
    f"record-{OWN}": lambda parts, *_: scalars.decimal(parts["value"], parts["scale"]),
    "bytes-decimal": read_decimal,
    "fixed-decimal": read_decimal,
    "string-uuid": lambda text, *_: text,
}
LOGICAL_READERS.update(READERS)


def avro_reader(client: SchemaRegistryClient, schema: Schema) -> Callable[[bytes], Any]:
    """Return a function that reads what follows the framing. This may ask the registry."""
    resolved = AvroDeserializer(client)._get_parsed_schema(schema)
    parsed = parse_schema(marked(resolved))
    if parsed in ("bytes", {"type": "bytes"}):  # the serializers write them without a length
        return lambda data: data

    def read(data: bytes) -> Any:
        source = BytesIO(data)
        content = schemaless_reader(source, parsed, None)
        if left := len(data) - source.tell():
            raise Unreadable(f"{left:,} bytes follow the last field of its schema")
        return content

    return read


def marked(schema: Any) -> Any:
    """Return a copy of a schema in which the types that need a conversion are logical types."""
    if isinstance(schema, list):
        return [marked(one) for one in schema]
    if schema in ("float", "double"):
        return {"type": schema, "logicalType": OWN}
    if not isinstance(schema, dict):
        return schema
    found = {name: value for name, value in schema.items() if not name.startswith("__")}
    if found["type"] in ("float", "double") or found.get("name") == VARIABLE_DECIMAL:
        found["logicalType"] = OWN
    for name in found.keys() & {"items", "values"}:
        found[name] = marked(found[name])
    if "fields" in found:  # without defaults, which only apply to another reader's schema
        found["fields"] = [
            {"name": one["name"], "type": marked(one["type"])} for one in found["fields"]
        ]
    return found
