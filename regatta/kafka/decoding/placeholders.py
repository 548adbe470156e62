"""Finds Debezium's placeholders, and replaces them by the columns of the previous row.

PostgreSQL, MySQL, MariaDB, Oracle and SQL Server may omit a large value that an update leaves
unchanged. Debezium then sends a placeholder, in a form that fits the column's type.
"""

from base64 import b64encode, urlsafe_b64encode
from hashlib import md5
from typing import Any
from uuid import UUID

import msgspec

from regatta.config.topic_settings import PLACEHOLDER
from regatta.kafka.decoding.errors import Undecodable, Unreadable
from regatta.kafka.decoding.keys import to_json
from regatta.kafka.decoding.unusual_json import read_unusual

WHOLE = None  # in place of a column's name: the value has no columns, and is a placeholder itself
REMEDY = (
    "have the database log unchanged values (REPLICA IDENTITY FULL in PostgreSQL), and update the "
    "row again"
)
default_bytes_max = 256  # a longer value is not taken for the default of its column
parse_columns = msgspec.json.Decoder(dict[str, msgspec.Raw]).decode


class NoPreviousValue(Undecodable):
    """A placeholder cannot be replaced."""


class Placeholders:
    """The forms of one placeholder."""

    def __init__(self, placeholder: bytes) -> None:
        text = placeholder.decode(errors="replace")
        as_uuid = str(UUID(bytes=md5(placeholder, usedforsecurity=False).digest(), version=3))
        as_map = {text: text}
        texts = [text, b64encode(placeholder).decode(), as_uuid, to_json(as_map).decode()]
        numbers = [byte - 256 if byte > 127 else byte for byte in placeholder]
        singles = [*texts, placeholder, as_map]
        known = [*singles, *[[single] for single in singles], numbers]
        # Version 0.8 knew only the default, and neither binary.handling.mode nor Protobuf's maps.
        self._old = {to_json(value) for value in known} if placeholder == PLACEHOLDER else set()
        texts += [placeholder.hex(), urlsafe_b64encode(placeholder).decode()]
        forms = [*known, *texts, [{"key": text, "value": text}]]
        self._texts = frozenset(texts)
        self._lengths = frozenset(map(len, texts))
        self._length_min = min(self._lengths)
        self._others = [form for form in forms if not isinstance(form, str)]
        self._sizes = frozenset(map(len, self._others))
        self._as_json = {to_json(other) for other in forms}
        self._in_key = [spelling.encode() for spelling in texts]

    def is_in(self, row: Any) -> bool:
        """Return whether any column of a row has a placeholder."""
        if not isinstance(row, dict):
            return self._is_placeholder(row)
        for value in row.values():  # noqa: SIM110
            if self._is_placeholder(value):
                return True
        return False

    def columns(self, row: Any) -> list[str | None]:
        """Return the names of the columns that have a placeholder."""
        columns = row if isinstance(row, dict) else {WHOLE: row}
        return [name for name, value in columns.items() if self._is_placeholder(value)]

    def _is_placeholder(self, value: Any) -> bool:
        if type(value) is str:
            length = len(value)
            return length >= self._length_min and length in self._lengths and value in self._texts
        is_other = type(value) is bytes or type(value) is list or isinstance(value, dict)
        return is_other and len(value) in self._sizes and value in self._others

    def was_recognized(self, row: Any, columns: list[str | None]) -> bool:
        """Return whether version 0.8 recognized these placeholders in a change event."""
        return all(name is not WHOLE and to_json(row[name]) in self._old for name in columns)

    def is_in_key(self, key: bytes) -> bool:
        """Return whether a part of a key is a placeholder."""
        return key in self._in_key or any(part in self._in_key for part in key.split(b"/"))

    def completed(
        self, row: Any, columns: list[str | None], stored: bytes | None, before: Any
    ) -> bytes:
        """Return *row* with the *columns* of the event's row *before*, or of the *stored* row.

        Raises NoPreviousValue.
        """
        previous, before = columns_of(stored), before if isinstance(before, dict) else {}
        # Unless the database logs the whole old row, its other columns are empty, or defaults.
        is_whole = bool(before) and all(
            before.get(name) or not current for name, current in row.items()
        )
        for name in columns:
            value = previous.get(name)
            logged = msgspec.Raw(to_json(before[name])) if before.get(name) else None
            is_real = is_whole or len(logged or b"") > default_bytes_max
            if self._is_data(logged) and (is_real or not self._is_data(value)):
                value = logged
            if not self._is_data(value):
                column = "its value" if name is WHOLE else f"column {name[:100]!r}"
                raise NoPreviousValue(
                    f"{column} has Debezium's placeholder for an unchanged value, and the table "
                    f"lacks that value or may have missed a change: {REMEDY}"
                )
            if name is WHOLE:
                return to_json(value)
            row[name] = value
        return to_json(row)

    def _is_data(self, value: msgspec.Raw | None) -> bool:
        return value is not None and bytes(value) not in self._as_json


def columns_of(stored: bytes | None) -> dict[str | None, msgspec.Raw]:
    """Return the columns of a stored row as JSON. Clients may have stored anything."""
    try:
        whole = msgspec.json.decode(stored or b"", type=msgspec.Raw)
        columns: dict[Any, msgspec.Raw] = parse_columns(whole) if bytes(whole)[:1] == b"{" else {}
        return columns | {WHOLE: whole}
    except (msgspec.DecodeError, UnicodeDecodeError):
        return unusual_columns_of(stored or b"")


def unusual_columns_of(stored: bytes) -> dict[str | None, msgspec.Raw]:
    """Return the columns of a row that msgspec rejects, if it is valid JSON."""
    try:
        row = read_unusual(stored)
    except (ValueError, Unreadable, RecursionError):
        return {}
    columns = (row if isinstance(row, dict) else {}) | {WHOLE: row}
    return {name: msgspec.Raw(to_json(column)) for name, column in columns.items()}
