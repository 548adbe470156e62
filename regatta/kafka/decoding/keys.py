"""Builds a table's key from the fields of a record."""

from collections.abc import Sequence
from typing import Any

import msgspec

from regatta.kafka.decoding import corrections
from regatta.kafka.decoding.errors import Undecodable

to_json = msgspec.json.Encoder().encode
from_json = msgspec.json.Decoder(float_hook=msgspec.Raw).decode  # fractions keep all their digits
fields_shown_max = 10


class Unordered(dict[str, Any]):
    """An object whose members may come in another order in each process. Keys sort them."""


def key_of(content: Any, fields: Sequence[str]) -> bytes:
    """Return the key made of some *fields* of *content*; without any, of all its fields.

    Several parts are joined by slashes, and escaped so that different parts give different keys.
    """
    if fields:
        parts = [text_of(field_of(content, name), name) for name in fields]
    elif isinstance(content, dict):
        if len(content) == 1:
            [(name, value)] = content.items()
            return text_of(value, name)
        members = in_order(content) if isinstance(content, Unordered) else content
        parts = [text_of(value, name) for name, value in members.items()]
    elif content is None:
        raise Undecodable("its key is null")
    else:
        return text_of(content, "")
    if len(parts) == 1:
        return parts[0]
    return b"/".join([part.replace(b"%", b"%25").replace(b"/", b"%2F") for part in parts])


def field_of(content: Any, path: str) -> Any:
    """Return a field by its name, or a nested one by a path such as customer.id."""
    if not isinstance(content, dict):
        raise Undecodable(f"key field {path!r} is missing: there are no fields")
    if path in content:
        return content[path]
    name, _, rest = path.partition(".")
    if rest and name in content:
        return field_of(content[name], rest)
    if rest and name == "payload":  # version 0.8 kept Apicurio's wrapper
        return field_of(content, rest)
    names = ", ".join(repr(name[:50]) for name in list(content)[:fields_shown_max])
    raise Undecodable(f"key field {path!r} is missing: the fields are {names or 'none'}")


def text_of(value: Any, name: str) -> bytes:
    """Return a field as it appears in JSON, but a string without quotes and escapes."""
    if isinstance(value, str):
        return value.encode()
    if value is None:
        raise Undecodable(f"key field {name[:50]!r} is null")
    if isinstance(value, int):
        return to_json(value)
    if isinstance(value, msgspec.Raw) and bytes(value).startswith(b'"'):
        raise Undecodable("its key has an unpaired surrogate")
    # Times and bytes become strings that need no escapes.
    return to_json(in_order(value)).strip(b'"')


def in_order(content: Any) -> Any:
    """Return *content* with the members of each Unordered sorted by name."""
    if isinstance(content, list):
        return list(map(in_order, content))
    if not isinstance(content, dict):
        return content
    names = list(content)
    if isinstance(content, Unordered) and len(names) > 1:
        corrections.note("Protobuf's Struct and Any in keys")
        names.sort()
    return {name: in_order(content[name]) for name in names}
