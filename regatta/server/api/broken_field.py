"""Finds the field that makes a protobuf message invalid.

protobuf only reports that a message is invalid. This parser runs on messages that protobuf has
rejected, so the two need not agree on every case.
"""

from typing import Any

from google.protobuf.descriptor import Descriptor, FieldDescriptor
from google.protobuf.message import Message

VARINT, FIXED64, BYTES, GROUP, GROUP_END, FIXED32 = range(6)
varint_bytes_max = 10
fields_max = 1000  # more would block the event loop
depth_max = 100  # of nested messages and groups

UNKNOWN = "not a valid message"


class InvalidField(Exception):
    """A field is invalid; the message contains its path and the reason."""


def describe(kind: type[Message], data: bytes) -> str:
    """Return why *data* is not a valid message of type *kind*."""
    descriptor: Any = kind.DESCRIPTOR
    try:
        _Walk(data).message(descriptor, len(data), "", 1)
    except InvalidField as fault:
        return str(fault)
    return UNKNOWN


class _Walk:
    """Parses a message up to the first invalid field."""

    def __init__(self, data: bytes) -> None:
        self._data = data
        self._at = 0
        self._fields_left = fields_max

    def message(self, descriptor: Descriptor | None, end: int, where: str, depth: int) -> None:
        """Parse one message up to *end*; *descriptor* is None for an unknown message."""
        counts: dict[int, int] = {}
        while self._at < end:
            number, kind = self._tag(end, where)
            field = descriptor.fields_by_number.get(number) if descriptor else None
            name = f"{where}{field.name if field else f'field {number}'}"
            if field is not None and field.is_repeated:
                index = counts[number] = counts.get(number, -1) + 1
                name += f"[{index}]"
            self._value(field, number, kind, end, name, depth)

    def _tag(self, end: int, where: str) -> tuple[int, int]:
        prefix = f"{where.removesuffix('.')}: " if where else ""
        if self._fields_left == 0:
            raise InvalidField(UNKNOWN)
        self._fields_left -= 1
        tag = self._varint(end, f"{prefix}the tag at byte {self._at}")
        number, kind = tag >> 3, tag & 7
        if not 1 <= number < 1 << 29:
            raise InvalidField(f"{prefix}invalid field number {number}")
        return number, kind

    def _value(
        self, field: FieldDescriptor | None, number: int, kind: int, end: int, name: str, depth: int
    ) -> None:
        if kind == VARINT:
            self._varint(end, name)
        elif kind in (FIXED64, FIXED32):
            self._skip(8 if kind == FIXED64 else 4, end, name)
        elif kind == BYTES:
            self._bytes(field, end, name, depth)
        elif kind == GROUP:
            self._group(number, end, name, depth)
        elif kind == GROUP_END:
            raise InvalidField(f"{name}: end-group tag without a start-group tag")
        else:
            raise InvalidField(f"{name}: invalid wire type {kind}")

    def _bytes(self, field: FieldDescriptor | None, end: int, name: str, depth: int) -> None:
        size = self._varint(end, name)
        start = self._at
        self._skip(size, end, name)
        if field is None:
            return
        if field.type == FieldDescriptor.TYPE_STRING:
            try:
                self._data[start : self._at].decode()
            except UnicodeDecodeError as error:
                raise InvalidField(f"{name}: not UTF-8 at byte {error.start}") from None
        elif field.message_type is not None:
            if depth == depth_max:
                raise InvalidField(f"{name}: nested too deeply")
            self._at = start
            self.message(field.message_type, start + size, f"{name}.", depth + 1)

    def _group(self, number: int, end: int, name: str, depth: int) -> None:
        """Skip a group up to its end tag; the schema has no groups."""
        open_numbers = [number]
        while open_numbers:
            if self._at >= end:
                raise InvalidField(f"{name}: unterminated group")
            number, kind = self._tag(end, f"{name}.")
            if kind == GROUP:
                if depth + len(open_numbers) > depth_max:
                    raise InvalidField(f"{name}: nested too deeply")
                open_numbers.append(number)
            elif kind == GROUP_END:
                if open_numbers.pop() != number:
                    raise InvalidField(f"{name}: mismatched end-group tag")
            else:
                self._value(None, number, kind, end, f"{name}.field {number}", depth)

    def _varint(self, end: int, name: str) -> int:
        value = 0
        for index in range(varint_bytes_max):
            if self._at >= end:
                raise InvalidField(f"{name}: truncated")
            byte = self._data[self._at]
            self._at += 1
            value |= (byte & 0x7F) << 7 * index
            if byte < 0x80:
                return value
        raise InvalidField(f"{name}: a varint has more than {varint_bytes_max} bytes")

    def _skip(self, size: int, end: int, name: str) -> None:
        if size > end - self._at:
            raise InvalidField(f"{name}: expected {size} bytes, found {end - self._at}")
        self._at += size
