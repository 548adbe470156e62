"""Reads JSON: plain, in the registry's framing, or in Kafka Connect's wrapper with a schema."""

from base64 import b64decode
from collections.abc import Callable
from functools import lru_cache
from typing import Any, TypedDict

import msgspec

from regatta.kafka.decoding import scalars, times
from regatta.kafka.decoding.framing import FRAME_BYTES

Convert = Callable[[Any], Any]

BYTE_ORDER_MARK = b"\xef\xbb\xbf"
CONNECT = "org.apache.kafka.connect.data."
TYPES = (
    *("int8", "int16", "int32", "int64", "float", "double", "boolean", "string", "bytes"),
    *("array", "map", "struct"),
)
# Logical types that are converted as they are in Avro, by name.
LOGICAL: dict[str, Convert] = {
    f"{CONNECT}Date": times.day,
    f"{CONNECT}Time": times.time_of_day(1000),
    f"{CONNECT}Timestamp": times.timestamp(1000),
    scalars.VARIABLE_DECIMAL: (
        lambda parts: scalars.decimal(b64decode(parts["value"]), parts["scale"])
    ),
}


class Wrapper(msgspec.Struct, forbid_unknown_fields=True):
    """What Kafka Connect's JsonConverter writes with schemas.enable=true."""

    schema: msgspec.Raw
    payload: msgspec.Raw


class EventFields(TypedDict, total=False):
    """The parts of a change event that are used."""

    before: Any
    after: Any
    op: Any


parse = msgspec.json.Decoder(float_hook=msgspec.Raw).decode  # fractions keep all their digits
parse_event = msgspec.json.Decoder(EventFields | None, float_hook=msgspec.Raw).decode
parse_wrapper = msgspec.json.Decoder(Wrapper).decode


def read_json(data: bytes, is_event: bool) -> Any:
    """Return the content of a key or a value. JSON describes itself, so no schema is fetched."""
    read = parse_event if is_event else parse
    if data and data[0] in FRAME_BYTES:
        data = data[FRAME_BYTES[data[0]] :]
    data = data.removeprefix(BYTE_ORDER_MARK)
    if data.find(b'"payload"') >= 0:  # faster than `in`
        try:
            wrapper = parse_wrapper(data)
        except msgspec.ValidationError:
            return read(data)
        if convert := wrapper_converter(bytes(wrapper.schema)):
            payload = read(wrapper.payload)
            return None if payload is None else convert(payload)
    return read(data)


@lru_cache(maxsize=64)
def wrapper_converter(text: bytes) -> Convert | None:
    """Return the converter for a wrapper's payload, or None if *text* is no schema of Connect."""
    schema = parse(text)
    if schema is not None and not (isinstance(schema, dict) and schema.get("type") in TYPES):
        return None
    return (schema and converter(schema)) or (lambda payload: payload)


def converter(schema: dict[str, Any]) -> Convert | None:
    """Return a function that converts the logical types in a value, or None if it has none."""
    name = schema.get("name", "")
    if name == f"{CONNECT}Decimal":
        scale = int(schema["parameters"]["scale"])
        # With decimal.format=NUMERIC it is a number already.
        return lambda one: scalars.decimal(b64decode(one), scale) if isinstance(one, str) else one
    if name in LOGICAL:
        return LOGICAL[name]
    if schema["type"] == "array" and (item := converter(schema["items"])):
        return lambda items: [None if one is None else item(one) for one in items]
    if schema["type"] == "map" and (entry := converter(schema["values"])):
        return lambda entries: convert_map(entries, entry)
    fields = [(one["field"], converter(one)) for one in schema.get("fields", ())]
    needy = [(field, convert) for field, convert in fields if convert]
    return (lambda struct: convert_struct(struct, needy)) if needy else None


def convert_map(entries: Any, convert: Convert) -> Any:
    """Convert the values of a map, which is a list of pairs unless its keys are strings."""
    if isinstance(entries, dict):
        return {key: None if one is None else convert(one) for key, one in entries.items()}
    return [[key, None if one is None else convert(one)] for key, one in entries]


def convert_struct(struct: dict[str, Any], fields: list[tuple[str, Convert]]) -> dict[str, Any]:
    """Convert some fields of a struct in place."""
    for name, convert in fields:
        if (value := struct.get(name)) is not None:
            struct[name] = convert(value)
    return struct
