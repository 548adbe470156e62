"""Converts Arrow arrays to text and to JSON, one column at a time, without losing digits."""

import base64
import json
import re
from collections.abc import Callable
from decimal import Decimal
from itertools import islice
from typing import Any
from uuid import UUID

import pyarrow as pa
from pyarrow import types

from regatta.cli.importers.whole_rows import as_string

Array = Any  # pyarrow has no type information

NOT_FINITE = {"nan": "NaN", "-nan": "NaN", "inf": "Infinity", "-inf": "-Infinity"}
NUMBER = re.compile(r"-?[0-9]")
UNIT_DIGITS = {"s": 0, "ms": 3, "us": 6, "ns": 9}
STRINGS = (pa.string(), pa.large_string(), pa.string_view())
BINARIES = (pa.binary(), pa.large_binary(), pa.binary_view())
UUIDS, JSON = "arrow.uuid", "arrow.json"


def bytes_of(array: Array) -> list[bytes | None]:
    """Return the bytes that a column stores as a key or value. Raises ValueError."""
    array = decoded(array)
    if extension_of(array) == JSON:
        array = array.storage
    if array.type in STRINGS or is_binary(array.type):
        found: list[bytes | None] = array.cast(pa.large_binary()).to_pylist()
        return found
    texts = nested_of(array) if types.is_nested(array.type) else texts_of(array)
    return [None if text is None else text.encode() for text in texts]


def json_of(array: Array) -> list[str]:
    """Return each value as JSON. Raises ValueError."""
    array = decoded(array)
    kind = array.type
    texts: list[str | None]
    if extension_of(array) == JSON:
        texts = each(embedded, array.storage.to_pylist())
    elif types.is_nested(kind):
        texts = nested_of(array)
    elif types.is_integer(kind) or types.is_decimal(kind) or types.is_boolean(kind):
        texts = texts_of(array)
    elif types.is_floating(kind):
        texts = each(lambda text: text if NUMBER.match(text) else f'"{text}"', texts_of(array))
    else:
        texts = each(as_string, texts_of(array))
    return ["null" if text is None else text for text in texts]


def texts_of(array: Array) -> list[str | None]:
    """Return each value of a type that is not nested as text. Raises ValueError."""
    kind = array.type
    if extension_of(array) == UUIDS:
        return each(lambda data: str(UUID(bytes=data)), array.storage.to_pylist())
    if is_binary(kind):
        return each(lambda data: base64.b64encode(data).decode(), array.to_pylist())
    if types.is_decimal(kind):
        return each("{:f}".format, array.to_pylist())
    if types.is_duration(kind):
        digits = UNIT_DIGITS[kind.unit]
        return each(lambda count: duration_text(count, digits), array.cast(pa.int64()).to_pylist())
    zone = ""
    if types.is_timestamp(kind) and kind.tz:
        array, zone = array.cast(pa.timestamp(kind.unit)), "Z"  # the stored time is UTC
    elif types.is_float16(kind):
        array = array.cast(pa.float32())
    texts: list[str | None] = array.cast(pa.large_string()).to_pylist()
    if types.is_temporal(kind):
        return each(lambda text: time_text(text) + zone, texts)
    return each(float_text, texts) if types.is_floating(kind) else texts


def nested_of(array: Array) -> list[str | None]:
    """Return each struct or map as a JSON object, and each list as an array."""
    kind = array.type
    if types.is_struct(kind):
        labels = [f"{as_string(field.name)}:" for field in kind]
        rows = zip(*map(json_of, array.flatten()), strict=True)
        return [
            "{" + ",".join(map(str.__add__, labels, row)) + "}" if is_valid else None
            for is_valid, row in zip(array.is_valid().to_pylist(), rows, strict=True)
        ]
    if types.is_map(kind):
        array = array.cast(pa.list_(pa.struct([kind.key_field, kind.item_field])))
        keys, values = map(json_of, array.flatten().flatten())
        names = (key if key.startswith('"') else as_string(key) for key in keys)
        items, form = map("{}:{}".format, names, values), "{{{}}}"
    else:
        items, form = map(str, json_of(array.flatten())), "[{}]"
    sizes = array.value_lengths().to_pylist()
    return each(lambda size: form.format(",".join(islice(items, size))), sizes)


def decoded(array: Array) -> Array:
    """Return an array without dictionary encoding, and without extension types of no meaning."""
    if types.is_dictionary(array.type):
        return decoded(array.dictionary_decode())
    return array if extension_of(array) in ("", UUIDS, JSON) else decoded(array.storage)


def extension_of(array: Array) -> str:
    """Return the name of an array's extension type; empty if it has none."""
    return getattr(array.type, "extension_name", "")


def is_binary(kind: Any) -> bool:
    """Return whether the values of a type are bytes."""
    return kind in BINARIES or bool(types.is_fixed_size_binary(kind))


def each(convert: Callable[[Any], str], values: list[Any]) -> list[str | None]:
    """Convert the values that are not null."""
    return [None if value is None else convert(value) for value in values]


def embedded(text: str) -> str:
    """Return the text of a JSON column as it is, or as a string if it is not valid JSON."""
    try:
        json.loads(text, parse_constant=int, parse_int=str)
    except (ValueError, RecursionError):
        return as_string(text)
    return text


def float_text(text: str) -> str:
    """Respell a float from Arrow. Whole numbers keep their digits: pandas stores ids as floats."""
    if "e+" in text and abs(float(text)) < 1e16:
        return f"{Decimal(text):f}"
    return NOT_FINITE.get(text, text)


def time_text(text: str) -> str:
    """Respell a date or time from Arrow as in ISO 8601. Raises ValueError."""
    if text.startswith("<"):
        raise ValueError("a date or time is out of range")
    return (text.rstrip("0").removesuffix(".") if "." in text else text).replace(" ", "T")


def duration_text(count: int, digits: int) -> str:
    """Return a duration of *count* units of 10 ** -*digits* seconds as in ISO 8601."""
    return f"{'-' if count < 0 else ''}PT{Decimal(abs(count)).scaleb(-digits).normalize():f}S"
