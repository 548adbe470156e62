"""Reads JSON: plain, in the registry's framing, or in the wrapper of a converter."""

from functools import lru_cache
from typing import Any, TypedDict

import msgspec

from regatta.kafka.decoding import corrections
from regatta.kafka.decoding.connect_types import (
    array_converter,
    logical_converter,
    object_converter,
)
from regatta.kafka.decoding.errors import Unreadable
from regatta.kafka.decoding.framing import FRAME_BYTES, Convert
from regatta.kafka.decoding.keys import from_json
from regatta.kafka.decoding.unusual_json import read_unusual, without_surrogates

BYTE_ORDER_MARK = b"\xef\xbb\xbf"
TYPES = (
    *("int8", "int16", "int32", "int64", "float", "double", "boolean", "string", "bytes"),
    *("array", "map", "struct"),
)


class Wrapper(msgspec.Struct, forbid_unknown_fields=True):
    """What JsonConverter writes with schemas.enable=true, or Apicurio's ExtJsonConverter."""

    payload: msgspec.Raw
    schema: msgspec.Raw = msgspec.Raw()
    schema_id: int | None = msgspec.field(default=None, name="schemaId")


class SourceFields(TypedDict, total=False):
    """The parts of an event's source that are used."""

    name: Any
    db: Any
    schema: Any
    table: Any


class EventFields(TypedDict, total=False):
    """The parts of a change event that are used."""

    after: Any
    op: Any
    source: SourceFields | str | float | bool | list[Any] | None


parse_event = msgspec.json.Decoder(EventFields | None, float_hook=msgspec.Raw).decode
parse_wrapper = msgspec.json.Decoder(Wrapper).decode


def read_json(data: bytes, is_event: bool) -> Any:
    """Return the content of a key or a value, without the help of a registry."""
    if data and data[0] in FRAME_BYTES:
        data = data[FRAME_BYTES[data[0]] :]
    if data.startswith(BYTE_ORDER_MARK):
        data = data[len(BYTE_ORDER_MARK) :]
    read = parse_event if is_event else from_json
    try:
        wrapper = wrapper_of(data) if data.find(b'"payload"') >= 0 else None  # faster than `in`
        if wrapper is None or not (convert := payload_converter(wrapper)):
            return read(data)
        payload = read(wrapper.payload)
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        return read_rejected(data, str(error))
    return convert(payload)


def read_rejected(data: bytes, problem: str) -> Any:
    """Return the content of JSON in which msgspec has found a *problem*, if it is valid."""
    try:
        content, wrapper = read_unusual(data), wrapper_of(without_surrogates(data))
        convert = wrapper and payload_converter(wrapper)
    except ValueError:
        raise Unreadable(problem) from None
    return convert(content["payload"]) if convert else content


def wrapper_of(data: bytes) -> Wrapper | None:
    """Return the parts of a wrapper, or None for other JSON."""
    try:
        return parse_wrapper(data)
    except msgspec.ValidationError:
        return None


def payload_converter(wrapper: Wrapper) -> Convert | None:
    """Return the converter for a wrapper's payload, or None if no converter has written it."""
    if wrapper.schema_id is None:
        return connect_converter(bytes(wrapper.schema)) if wrapper.schema else None
    # The id is a global one of Apicurio, which Confluent's API cannot resolve.
    return None if wrapper.schema else corrections.noting("Apicurio's JSON wrapper", unchanged)


@lru_cache(maxsize=64)
def connect_converter(text: bytes) -> Convert | None:
    """Return the converter for a schema of Connect, or None if *text* is no such schema."""
    schema = from_json(text)
    if schema is not None and not (isinstance(schema, dict) and schema.get("type") in TYPES):
        return None
    return converter(schema) or unchanged


def converter(schema: Any) -> Convert | None:
    """Return a function that converts the logical types in a value, or None if it has none."""
    if not isinstance(schema, dict):
        return None
    if convert := logical_converter(schema.get("name"), schema.get("parameters")):
        return convert
    if schema.get("type") == "array":
        return array_converter(converter(schema.get("items")))
    if schema.get("type") == "map":
        return map_converter(converter(schema.get("keys")), converter(schema.get("values")))
    fields = schema.get("fields")
    named = (
        [field for field in fields if isinstance(field, dict)] if isinstance(fields, list) else []
    )
    return object_converter({str(entry.get("field")): converter(entry) for entry in named})


def map_converter(of_key: Convert | None, of_value: Convert | None) -> Convert | None:
    """Return the converter for a map, which is a list of pairs unless its keys are strings."""
    if not (of_key or of_value):
        return None
    key = corrections.noting("logical types as keys of maps", of_key) if of_key else unchanged
    value = of_value or unchanged

    def convert(entries: Any) -> Any:
        if isinstance(entries, dict):
            return {name: value(entry) for name, entry in entries.items()}
        if isinstance(entries, list) and all(
            type(item) is list and len(item) == 2 for item in entries
        ):
            return [[key(first), value(second)] for first, second in entries]
        return entries

    return convert


def unchanged(value: Any) -> Any:
    """Return a value that needs no conversion."""
    return value
