"""Reads Avro with the schema that it was written with.

confluent-kafka's deserializer resolves a schema and its references once. For every record it would
then have fastavro interpret that schema, which takes most of the time. So the schema is turned into
a tree of functions once, whose leaves are fastavro's readers of primitive and logical types.
"""

from collections.abc import Callable, Iterator
from io import BytesIO
from typing import Any

from confluent_kafka.schema_registry import Schema, SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer
from fastavro import _read
from fastavro.read import LOGICAL_READERS

from regatta.base import limits
from regatta.kafka.decoding import scalars
from regatta.kafka.decoding.errors import Unreadable
from regatta.kafka.decoding.framing import Reader

Read = Callable[[BytesIO], Any]

avro: Any = _read  # its stub lacks these functions
read_long: Callable[[BytesIO], int] = avro.read_long
PRIMITIVES: dict[str, Read] = {
    "null": lambda _: None,
    "boolean": avro.read_boolean,
    "int": read_long,
    "long": read_long,
    "float": lambda source: scalars.single(avro.read_float(source)),
    "double": lambda source: scalars.double(avro.read_double(source)),
    "bytes": avro.read_bytes,
    "string": avro.read_utf8,
}
items_max = limits.value_bytes_max // 2  # no array with more fits into a value


def avro_reader(client: SchemaRegistryClient, schema: Schema) -> Reader:
    """Return a function that reads what follows the framing. This may ask the registry."""
    return reader_of(AvroDeserializer(client)._get_parsed_schema(schema))


def reader_of(schema: Any) -> Reader:
    """Return the reader for a schema that fastavro has parsed."""
    if schema in ("bytes", {"type": "bytes"}):  # the serializers write them without a length
        return lambda data, _: data
    types = AvroTypes()
    read_all = types.of(schema)
    names = [one["name"] for one in schema.get("fields", ())] if isinstance(schema, dict) else []
    is_envelope = names[:2] == ["before", "after"] and "op" in names
    rows = [read for _, read in types.fields[schema["name"]]] if is_envelope else []

    def read(data: bytes, is_event: bool) -> Any:
        if is_event and rows:
            source = BytesIO(data)
            before, after = rows[0](source), rows[1](source)
            if after:  # then the operation does not matter
                return {"before": before, "after": after, "op": "u"}
        source = BytesIO(data)
        content = read_all(source)
        if left := len(data) - source.tell():
            raise Unreadable(f"{left:,} bytes follow the last field of its schema")
        return content

    return read


class AvroTypes:
    """Builds the functions that read the types of one schema."""

    def __init__(self) -> None:
        self._named = dict(PRIMITIVES)
        self.fields: dict[str, list[tuple[str, Read]]] = {}  # of records, by their names

    def of(self, schema: Any) -> Read:
        """Return the function that reads a type."""
        if isinstance(schema, str):
            return self._named[schema]
        if isinstance(schema, list):
            return union_reader([self.of(one) for one in schema])
        kind = schema["type"]
        if kind in ("record", "error"):
            return self._of_record(schema)
        if kind == "array":
            item = self.of(schema["items"])
            return lambda source: [item(source) for _ in entries(source)]
        if kind == "map":
            value = self.of(schema["values"])
            return lambda source: {avro.read_utf8(source): value(source) for _ in entries(source)}
        if kind == "enum":
            self._named[schema["name"]] = union_reader([constant(one) for one in schema["symbols"]])
        elif kind == "fixed":
            read = with_logical_type(lambda source: avro.read_fixed(source, schema), schema)
            self._named[schema["name"]] = read
        else:
            return with_logical_type(self.of(kind), schema)
        return self._named[schema["name"]]

    def _of_record(self, schema: dict[str, Any]) -> Read:
        fields = self.fields[schema["name"]] = []

        def read_record(source: BytesIO) -> dict[str, Any]:
            record = {}
            for name, read in fields:  # faster than a comprehension in Python 3.11
                record[name] = read(source)
            return record

        def read_decimal(source: BytesIO) -> str:
            parts = read_record(source)
            return scalars.decimal(parts["value"], parts["scale"])

        is_decimal = schema["name"] == scalars.VARIABLE_DECIMAL
        # First, since a record may contain itself.
        found = self._named[schema["name"]] = read_decimal if is_decimal else read_record
        fields += [(one["name"], self.of(one["type"])) for one in schema["fields"]]
        return found


def with_logical_type(read: Read, schema: dict[str, Any]) -> Read:
    """Return a function that also converts the value to its logical type, if it has a known one."""
    name = f"{schema['type']}-{schema.get('logicalType')}"
    if name in ("bytes-decimal", "fixed-decimal"):
        return lambda source: scalars.decimal(read(source), schema.get("scale", 0))
    convert: Any = None if name == "string-uuid" else LOGICAL_READERS.get(name)
    return (lambda source: convert(read(source), schema, None)) if convert else read


def union_reader(branches: list[Read]) -> Read:
    """Return a function that reads an index, and then that branch."""

    def read(source: BytesIO) -> Any:
        index = read_long(source)
        if not 0 <= index < len(branches):
            raise Unreadable(f"a union or an enum has no member {index}")
        return branches[index](source)

    return read


def constant(symbol: str) -> Read:
    """Return a function that reads nothing, and returns a symbol."""
    return lambda _: symbol


def entries(source: BytesIO) -> Iterator[int]:
    """Yield once for each entry of an array or a map, which the caller then reads."""
    total = 0
    while count := read_long(source):
        if count < 0:
            read_long(source)  # the size of the block
        if (total := total + abs(count)) > items_max:
            raise Unreadable(f"an array or a map has more than {items_max:,} entries")
        yield from range(abs(count))
