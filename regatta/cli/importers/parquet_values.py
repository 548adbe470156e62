"""Converts Arrow arrays to text and to JSON, one column at a time, without losing digits."""

import base64
import json
from collections.abc import Callable, Sequence
from functools import cache
from itertools import chain, islice, repeat
from typing import Any, NamedTuple
from uuid import UUID

import pyarrow as pa
from pyarrow import types

from regatta.cli.importers import variants
from regatta.cli.importers.value_texts import (
    UNIT_DIGITS,
    date_text,
    duration_text,
    float_json,
    float_text,
    time_text,
    timestamp_text,
)
from regatta.cli.importers.whole_rows import as_string

Array = Any  # pyarrow has no type information
Texts = list[str | None]

STRINGS = (pa.string(), pa.large_string(), pa.string_view())
BINARIES = (pa.binary(), pa.large_binary(), pa.binary_view())
UUIDS, JSON = "arrow.uuid", "arrow.json"


class Meaning(NamedTuple):
    """What the values of an array stand for, where its Arrow type does not tell."""

    convert: Callable[[Array], Texts] | None = None  # replaces the conversion for the type
    is_json: bool = False  # its results are JSON, not strings
    children: Sequence["Meaning"] = ()  # of a struct's fields, a list's item, or a map's entry

    def child(self, index: int) -> "Meaning":
        """Return the meaning of a child."""
        return self.children[index] if self.children else PLAIN


PLAIN = Meaning()


def bytes_of(array: Array, meaning: Meaning) -> list[bytes | None]:
    """Return the bytes that a column stores as a key or value. Raises ValueError."""
    array = decoded(array)
    if extension_of(array) == JSON:
        array = array.storage
    if meaning.convert:
        texts = meaning.convert(array)
    elif array.type in STRINGS or is_binary(array.type):
        found: list[bytes | None] = array.cast(pa.large_binary()).to_pylist()
        return found
    else:
        texts = nested_of(array, meaning) if types.is_nested(array.type) else texts_of(array)
    return [None if text is None else text.encode() for text in texts]


def json_of(array: Array, meaning: Meaning) -> list[str]:
    """Return each value as JSON. Raises ValueError."""
    array = decoded(array)
    kind = array.type
    if meaning.convert:
        texts = meaning.convert(array)
        texts = texts if meaning.is_json else each(as_string, texts)
    elif extension_of(array) == JSON:
        texts = each(embedded, array.storage.to_pylist())
    elif types.is_nested(kind):
        texts = nested_of(array, meaning)
    elif types.is_integer(kind) or types.is_decimal(kind) or types.is_boolean(kind):
        texts = texts_of(array)
    else:
        texts = each(float_json if types.is_floating(kind) else as_string, texts_of(array))
    return ["null" if text is None else text for text in texts]


def texts_of(array: Array) -> Texts:
    """Return each value of a type that is not nested as text. Raises ValueError."""
    kind = array.type
    if extension_of(array) == UUIDS:
        return each(lambda data: str(UUID(bytes=data)), array.storage.to_pylist())
    if is_binary(kind):
        return each(lambda data: base64.b64encode(data).decode(), array.to_pylist())
    if types.is_decimal(kind):
        return each("{:f}".format, array.to_pylist())
    if types.is_duration(kind):
        return durations_of(array, UNIT_DIGITS[kind.unit])
    if types.is_temporal(kind):
        return times_of(array)
    if types.is_float16(kind):
        array = array.cast(pa.float32())
    texts: Texts = array.cast(pa.large_string()).to_pylist()
    return each(float_text, texts) if types.is_floating(kind) else texts


def durations_of(array: Array, digits: int) -> Texts:
    """Return each count of 10 ** -*digits* seconds as a duration."""
    return each(lambda count: duration_text(count, digits), counts_of(array))


def times_of(array: Array) -> Texts:
    """Return each date, time or timestamp as in ISO 8601. Raises ValueError."""
    zone = zone_of(array.type)
    naive = array.cast(pa.timestamp(array.type.unit)) if zone else array  # stored in UTC
    texts: Texts = naive.cast(pa.large_string()).to_pylist()
    if any(text and text[0] == "<" for text in texts):  # <value out of range>
        return each(lambda count: count_text(count, array.type), counts_of(array))
    return each(lambda text: respelled(text) + zone, texts)


def respelled(text: str) -> str:
    """Respell a date or time from Arrow."""
    return (text.rstrip("0").removesuffix(".") if "." in text else text).replace(" ", "T")


def count_text(count: int, kind: Any) -> str:
    """Return a date, time or timestamp, also beyond Arrow's range. Raises ValueError."""
    if types.is_time(kind):
        return time_text(count, UNIT_DIGITS[kind.unit])
    if abs(count) == 2 ** (kind.bit_width - 1) - 1:  # as DuckDB writes it
        return "infinity" if count > 0 else "-infinity"
    if types.is_date(kind):
        return date_text(count if types.is_date32(kind) else count // 86_400_000)
    return timestamp_text(count, UNIT_DIGITS[kind.unit]) + zone_of(kind)


def zone_of(kind: Any) -> str:
    """Return what follows the text of a date or time."""
    return "Z" if types.is_timestamp(kind) and kind.tz else ""


def counts_of(array: Array) -> list[int | None]:
    """Return the integers that an array of times stores."""
    found: list[int | None] = array.view(f"int{array.type.bit_width}").to_pylist()
    return found


def nested_of(array: Array, meaning: Meaning) -> Texts:
    """Return each struct or map as a JSON object, and each list as an array."""
    kind = array.type
    if types.is_struct(kind):
        labels = [f"{as_string(field.name)}:" for field in kind]
        columns = map(json_of, array.flatten(), meaning.children or repeat(PLAIN))
        rows = zip(*columns, strict=True)
        return [
            "{" + ",".join(map(str.__add__, labels, row)) + "}" if is_valid else None
            for is_valid, row in zip(array.is_valid().to_pylist(), rows, strict=True)
        ]
    item = meaning.child(0)
    if types.is_map(kind):
        array = array.cast(pa.list_(pa.struct([kind.key_field, kind.item_field])))
        keys, values = map(json_of, array.flatten().flatten(), (item.child(0), item.child(1)))
        names = (key if key.startswith('"') else as_string(key) for key in keys)
        return joined(array, "{{{}}}", list(map("{}:{}".format, names, values)))
    return joined(array, "[{}]", json_of(array.flatten(), item))


def joined(lists: Array, form: str, items: list[str]) -> Texts:
    """Return the items of each list between the brackets in *form*."""
    rest, sizes = iter(items), lists.value_lengths().to_pylist()
    return each(lambda size: form.format(",".join(islice(rest, size))), sizes)


def variants_of(array: Array) -> Texts:
    """Return each variant as JSON. Raises ValueError."""
    metadata, names_in = fields_of(array)["metadata"].to_pylist(), cache(variants.names_in)
    try:
        texts = shredded_of(array, [names_in(encoded) if encoded else [] for encoded in metadata])
    except variants.INVALID:
        raise ValueError("a variant is invalid, or has an unknown type") from None
    is_valid = array.is_valid().to_pylist()
    return [text or "null" if valid else None for text, valid in zip(texts, is_valid, strict=True)]


def shredded_of(array: Array, names: list[list[str]]) -> Texts:
    """Return the JSON for a struct of encoded and typed values; None where both are missing."""
    fields, missing = fields_of(array), pa.nulls(len(array))
    values, typed = fields.get("value", missing).to_pylist(), fields.get("typed_value", missing)
    is_object = types.is_struct(typed.type)
    members, texts = {}, []
    if is_object:
        members = {name: shredded_of(field, names) for name, field in fields_of(typed).items()}
    elif types.is_nested(typed.type):
        sizes = (size or 0 for size in typed.value_lengths().to_pylist())
        items = shredded_of(typed.flatten(), list(chain.from_iterable(map(repeat, names, sizes))))
        texts = joined(typed, "[{}]", [item or "null" for item in items])
    else:
        texts = list(json_of(typed, PLAIN))
    found: Texts = []
    for row, (value, is_typed) in enumerate(zip(values, typed.is_valid().to_pylist(), strict=True)):
        if not is_typed:
            found.append(None if value is None else variants.variant_json(value, names[row]))
        elif is_object:
            others = {} if value is None else variants.members_of(value, names[row])
            if not others.keys().isdisjoint(members):
                raise ValueError("two values")
            present = {name: text for name in members if (text := members[name][row])}
            found.append(variants.object_json(others | present))
        elif value is None:
            found.append(texts[row])
        else:
            raise ValueError("two values")
    return found


def fields_of(array: Array) -> dict[str, Array]:
    """Return the fields of an array of structs by name. Raises ValueError for another type."""
    if not types.is_struct(array.type):
        raise ValueError("not a struct")
    return dict(zip(array.type.names, map(decoded, array.flatten()), strict=True))


def decoded(array: Array) -> Array:
    """Return an array without dictionary encoding, and without extension types but two."""
    if types.is_dictionary(array.type):
        return decoded(array.dictionary_decode())
    return array if extension_of(array) in ("", UUIDS, JSON) else decoded(array.storage)


def extension_of(array: Array) -> str:
    """Return the name of an array's extension type; empty if it has none."""
    return getattr(array.type, "extension_name", "")


def is_binary(kind: Any) -> bool:
    """Return whether the values of a type are bytes."""
    return kind in BINARIES or bool(types.is_fixed_size_binary(kind))


def each(convert: Callable[[Any], str], values: list[Any]) -> Texts:
    """Convert the values that are not null."""
    return [None if value is None else convert(value) for value in values]


def embedded(text: str) -> str:
    """Return the text of a JSON column as it is, or as a string if it is not valid JSON."""
    try:
        json.loads(text, parse_constant=int, parse_int=str)
    except (ValueError, RecursionError):
        return as_string(text)
    return text
