"""Reads and writes the fields in the JSON of the console's API."""

from base64 import b64decode, b64encode
from collections.abc import Mapping
from typing import Any

from regatta.base.errors import InvalidArgument

Json = dict[str, Any]
Fields = Mapping[str, Any]


def encoded(data: bytes) -> str:
    """Encode bytes as base64 for JSON."""
    return b64encode(data).decode()


def bytes_in(fields: Fields, name: str) -> bytes:
    """Return a bytes field, or b"" if it is absent. Raises InvalidArgument."""
    try:
        return b64decode(fields.get(name, ""), validate=True)
    except (TypeError, ValueError):
        raise InvalidArgument(f"{name} must be base64") from None


def number_in(fields: Fields, name: str, most: int, least: int = 1) -> int:
    """Return an integer field of at least *least*; *most* is both its default and its cap."""
    value = fields.get(name, most)
    if type(value) is not int or value < least:
        raise InvalidArgument(f"{name} must be an integer of at least {least}")
    return min(value, most)


def revision_in(fields: Fields, name: str) -> int:
    """Return a revision that must be given. Raises InvalidArgument."""
    return number_in({name: None} | dict(fields), name, 2**64 - 1)
