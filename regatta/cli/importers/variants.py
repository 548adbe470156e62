"""Converts values in Parquet's binary encoding of variants to JSON.

Invalid data raises one of INVALID.
"""

import base64
import struct
from collections.abc import Callable, Mapping, Sequence
from decimal import Decimal
from itertools import pairwise
from uuid import UUID

import pyarrow as pa

from regatta.cli.importers.value_texts import (
    date_text,
    float_json,
    float_text,
    time_text,
    timestamp_text,
)
from regatta.cli.importers.whole_rows import as_string

INVALID = (ValueError, LookupError, RecursionError, struct.error)
PRIMITIVE, SHORT_STRING, OBJECT, ARRAY = range(4)
BINARY, STRING = 15, 16


def signed(data: bytes) -> int:
    """Return a little-endian integer."""
    return int.from_bytes(data, "little", signed=True)


def decimal_json(data: bytes) -> str:
    """Return a decimal that consists of its scale and its digits."""
    return f"{Decimal(f'{signed(data[1:])}e-{data[0]}'):f}"


def real_json(data: bytes) -> str:
    """Return a float or a double with the same digits as in a column."""
    kind = pa.float32() if len(data) == 4 else pa.float64()
    array = pa.Array.from_buffers(kind, 1, [None, pa.py_buffer(data)])
    return float_json(float_text(array.cast(pa.string())[0].as_py()))


# The size and the conversion of each primitive type of a fixed size, by its number.
PRIMITIVES: dict[int, tuple[int, Callable[[bytes], object]]] = {
    0: (0, lambda _: "null"),
    1: (0, lambda _: "true"),
    2: (0, lambda _: "false"),
    3: (1, signed),
    4: (2, signed),
    5: (4, signed),
    6: (8, signed),
    7: (8, real_json),
    8: (5, decimal_json),
    9: (9, decimal_json),
    10: (17, decimal_json),
    11: (4, lambda data: f'"{date_text(signed(data))}"'),
    12: (8, lambda data: f'"{timestamp_text(signed(data), 6)}Z"'),
    13: (8, lambda data: f'"{timestamp_text(signed(data), 6)}"'),
    14: (4, real_json),
    17: (8, lambda data: f'"{time_text(signed(data), 6)}"'),
    18: (8, lambda data: f'"{timestamp_text(signed(data), 9)}Z"'),
    19: (8, lambda data: f'"{timestamp_text(signed(data), 9)}"'),
    20: (16, lambda data: f'"{UUID(bytes=data)}"'),
}


def names_in(metadata: bytes) -> list[str]:
    """Return the field names in the metadata of a variant."""
    if metadata[0] & 15 != 1:
        raise ValueError("unknown version")
    width = (metadata[0] >> 6) + 1
    (count,) = numbers_in(metadata, 1, 1, width)
    offsets, start = numbers_in(metadata, 1 + width, count + 1, width), 1 + width * (count + 2)
    return [
        part_of(metadata, start + offset, end - offset).decode()
        for offset, end in pairwise(offsets)
    ]


def variant_json(data: bytes, names: Sequence[str]) -> str:
    """Return a value as JSON."""
    header, kind = divmod(data[0], 4)
    if kind == OBJECT:
        return object_json(members_of(data, names))
    if kind == ARRAY:
        count_width = 4 if header & 4 else 1
        (count,) = numbers_in(data, 1, 1, count_width)
        items = items_of(data, 1 + count_width, count, header % 4 + 1)
        return f"[{','.join(variant_json(item, names) for item in items)}]"
    if kind == SHORT_STRING:
        return as_string(part_of(data, 1, header).decode())
    if header in (BINARY, STRING):
        content = part_of(data, 5, numbers_in(data, 1, 1, 4)[0])
        return as_string((base64.b64encode(content) if header == BINARY else content).decode())
    size, convert = PRIMITIVES[header]
    return str(convert(part_of(data, 1, size)))


def members_of(data: bytes, names: Sequence[str]) -> dict[str, str]:
    """Return the JSON of each field of an object."""
    header, kind = divmod(data[0], 4)
    if kind != OBJECT:
        raise ValueError("not an object")
    count_width, id_width = 4 if header & 16 else 1, header // 4 % 4 + 1
    (count,) = numbers_in(data, 1, 1, count_width)
    ids = numbers_in(data, 1 + count_width, count, id_width)
    items = items_of(data, 1 + count_width + count * id_width, count, header % 4 + 1)
    return {
        names[identifier]: variant_json(item, names)
        for identifier, item in zip(ids, items, strict=True)
    }


def object_json(members: Mapping[str, str]) -> str:
    """Return an object with its fields in the order of their names, which variants define."""
    return "{" + ",".join(f"{as_string(name)}:{members[name]}" for name in sorted(members)) + "}"


def items_of(data: bytes, start: int, count: int, width: int) -> list[bytes]:
    """Return the values after a list of offsets. They may be in any order, but cannot overlap."""
    offsets = numbers_in(data, start, count + 1, width)
    ends, start = dict(pairwise(sorted(offsets))), start + (count + 1) * width
    return [part_of(data, start + offset, ends.pop(offset) - offset) for offset in offsets[:-1]]


def numbers_in(data: bytes, start: int, count: int, width: int) -> list[int]:
    """Return consecutive unsigned integers of *width* bytes."""
    part = part_of(data, start, count * width)
    return [int.from_bytes(part[at : at + width], "little") for at in range(0, len(part), width)]


def part_of(data: bytes, start: int, size: int) -> bytes:
    """Return *size* bytes, all of which must exist."""
    if not 0 <= size <= len(data) - start:
        raise ValueError("truncated")
    return data[start : start + size]
