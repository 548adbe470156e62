"""Reads Avro with the schema that it was written with.

A schema becomes a tree of compiled readers, which is several times faster than fastavro. Names are
resolved as by Avro's Java library, with which the registry has accepted the schema. Defaults and
other attributes that reading does not need are not checked.
"""

from collections.abc import Sequence
from typing import Any
from uuid import UUID

from regatta.config.topic_settings import APICURIO, CONFLUENT
from regatta.kafka.decoding import connect_types, corrections, scalars, times
from regatta.kafka.decoding._avro import AvroType
from regatta.kafka.decoding.errors import OtherSerializer, Unreadable
from regatta.kafka.decoding.framing import EVENT_FIELDS, SOURCE_FIELDS, Convert, Reader
from regatta.kafka.decoding.variants import variant

PRIMITIVES = ("null", "boolean", "int", "long", "float", "double", "bytes", "string")
NAMED = ("record", "error", "enum", "fixed")
SIZED_BYTES = AvroType("bytes")
BIG_DECIMAL = AvroType("record", ("unscaled", "scale"), (SIZED_BYTES, AvroType("int")))
LOGICAL: dict[str, Convert] = {
    "int-date": times.day,
    "int-time-millis": times.time_of_day(1000),
    "long-time-micros": times.time_of_day(1),
    "long-timestamp-millis": times.timestamp(1000),
    "long-timestamp-micros": times.timestamp(1),
    "long-timestamp-nanos": times.nanosecond_timestamp("Z"),
    "long-local-timestamp-millis": times.timestamp(1000, times.LOCAL_EPOCH),
    "long-local-timestamp-micros": times.timestamp(1, times.LOCAL_EPOCH),
    "long-local-timestamp-nanos": times.nanosecond_timestamp(""),
    "bytes-big-decimal": corrections.noting(
        "Avro's big-decimal", lambda data: scalars.decimal(**BIG_DECIMAL.read(data))
    ),
}
# By logical type and size.
FIXED: dict[tuple[str, int], Convert] = {
    ("uuid", 16): lambda data: UUID(bytes=data),
    ("duration", 12): corrections.noting("Avro durations", times.duration),
}


def avro_reader(
    schemas: Sequence[Any], serializer: str = CONFLUENT, *, is_assumed: bool = False
) -> Reader:
    """Return the reader for the last of the *schemas*, which may use the types of the others.

    If the *serializer* *is_assumed*, a record that contradicts it raises OtherSerializer.
    """
    schema = schemas[-1]
    if kind_of(schema) == "bytes":
        return bytes_reader(schema, serializer, is_assumed=is_assumed)
    whole = Types(schemas).of(schema, "")
    event = event_type(whole) if "op" in whole.names and "after" in whole.names else whole
    return lambda data, is_event: (event if is_event else whole).read(data)


def bytes_reader(schema: Any, serializer: str, *, is_assumed: bool) -> Reader:
    """Return the reader for bytes that are a whole key or value: only Apicurio adds a length."""
    convert = (converter(schema, "") if isinstance(schema, dict) else None) or bytes
    if (schema in ("bytes", {"type": "bytes"})) == (serializer == APICURIO):
        convert = corrections.noting("Avro keys or values of the type bytes", convert)

    def read(data: bytes, is_event: bool) -> Any:
        try:
            content = SIZED_BYTES.read(data) if serializer == APICURIO else data
        except Unreadable:
            if is_assumed:
                raise OtherSerializer from None
            raise
        return convert(content)

    return read


def event_type(whole: AvroType) -> AvroType:
    """Return a reader for only the fields of a change event that are used."""
    event = only(whole, EVENT_FIELDS)
    if "source" in event.names:
        index = event.names.index("source")
        if "table" in event.parts[index].names:
            event.parts[index] = only(event.parts[index], SOURCE_FIELDS)
    return event


def only(record: AvroType, names: Sequence[str]) -> AvroType:
    """Return a reader that skips all but some fields of a record."""
    if not record.parts:  # an enum
        return record
    return AvroType(
        "record", [name if name in names else None for name in record.names], record.parts
    )


class Types:
    """Builds the readers for the types of several schemas."""

    def __init__(self, schemas: Sequence[Any]) -> None:
        self._definitions: dict[str, dict[str, Any]] = {}  # by full name
        self._built: dict[int, AvroType] = {}  # by the id of the definition
        for schema in schemas:
            self._define(schema, "")

    def _define(self, schema: Any, namespace: str) -> None:
        """Collect the named types, since a type may be used before its definition."""
        if isinstance(schema, list):
            for member in schema:
                self._define(member, namespace)
        elif isinstance(schema, dict):
            if schema["type"] in NAMED:
                name = full_name(schema, namespace)
                self._definitions[name], namespace = schema, name.rpartition(".")[0]
            for part in parts_of(schema):
                self._define(part, namespace)

    def of(self, schema: Any, namespace: str) -> AvroType:
        """Return the reader of a type that occurs in *namespace*."""
        if isinstance(schema, str):
            return AvroType(schema) if schema in PRIMITIVES else self._named(schema, namespace)
        if isinstance(schema, list):
            return AvroType("union", parts=[self.of(branch, namespace) for branch in schema])
        kind = schema["type"]
        if kind in PRIMITIVES:
            return AvroType(kind, convert=converter(schema, ""))
        if kind in ("array", "map"):
            return AvroType(kind, parts=[self.of(part, namespace) for part in parts_of(schema)])
        if kind in NAMED:
            return self._defined(schema, full_name(schema, namespace))
        return self.of(kind, namespace)

    def _named(self, name: str, namespace: str) -> AvroType:
        for full in (name.lstrip("."),) if "." in name else (f"{namespace}.{name}", name):
            if full in self._definitions:
                return self._defined(self._definitions[full], full)
        raise ValueError(f"the type {name} is not defined")

    def _defined(self, schema: dict[str, Any], name: str) -> AvroType:
        if id(schema) not in self._built:
            kind, convert = schema["type"], converter(schema, name)
            names = schema["symbols"] if kind == "enum" else field_names(schema)
            found = AvroType(kind, names, (), schema["size"] if kind == "fixed" else 0, convert)
            self._built[id(schema)] = found  # first, since a record may contain itself
            namespace = name.rpartition(".")[0]
            found.parts.extend([self.of(part, namespace) for part in parts_of(schema)])
        return self._built[id(schema)]


def kind_of(schema: Any) -> Any:
    """Return the name of a type, or the members of a union."""
    return schema["type"] if isinstance(schema, dict) else schema


def parts_of(schema: dict[str, Any]) -> list[Any]:
    """Return the schemas that a schema contains."""
    kind = schema["type"]
    if kind in ("record", "error"):
        return [field["type"] for field in schema["fields"]]
    if kind in ("array", "map"):
        return [schema["items" if kind == "array" else "values"]]
    return [] if isinstance(kind, str) else [kind]


def field_names(schema: dict[str, Any]) -> list[str]:
    """Return the names of a record's fields, and none for other types."""
    is_record = schema["type"] in ("record", "error")
    return [field["name"] for field in schema["fields"]] if is_record else []


def full_name(schema: dict[str, Any], namespace: str) -> str:
    """Return the full name of a type that is defined in *namespace*."""
    name: str = schema["name"]
    if "." not in name:
        own = schema.get("namespace")
        name = f"{namespace if own is None else own}.{name}"
    return name.lstrip(".")


def converter(schema: dict[str, Any], name: str) -> Convert | None:
    """Return the function that converts a value to its logical type, if it has a valid one."""
    kind, logical = schema["type"], str(schema.get("logicalType"))
    fields = dict(zip(field_names(schema), map(kind_of, parts_of(schema)), strict=False))
    if name == scalars.VARIABLE_DECIMAL and fields == {"scale": "int", "value": "bytes"}:
        return lambda parts: scalars.decimal(parts["value"], parts["scale"])
    if logical == "variant" and fields == {"metadata": "bytes", "value": "bytes"}:
        return lambda parts: variant(**parts)
    # Connect writes scales that the specification forbids, such as negative ones.
    scale = schema.get("scale", 0)
    if logical == "decimal" and kind in ("bytes", "fixed") and isinstance(scale, int):
        return lambda data: scalars.decimal(data, scale)
    if kind == "fixed":
        return FIXED.get((logical, schema["size"]))
    return LOGICAL.get(f"{kind}-{logical}") or connect_converter(schema)


def connect_converter(schema: dict[str, Any]) -> Convert | None:
    """Return the converter for a type that has only Connect's name for its logical type."""
    kind, name = schema["type"], str(schema.get("connect.name"))
    scale = connect_types.scale_of(schema.get("connect.parameters"))
    what = "Connect's types without an Avro logicalType"
    if kind == "bytes" and name == connect_types.DECIMAL and scale is not None:
        return corrections.noting(what, lambda data: scalars.decimal(data, scale))
    if kind in ("int", "long") and name in connect_types.TIMES:
        return corrections.noting(what, connect_types.TIMES[name])
    return None
