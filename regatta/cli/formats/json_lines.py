"""Pairs as JSON, one a line: text as it is, and base64 for what is not UTF-8."""

import base64
import json

from regatta.base.printable import printable


def to_json(found: object) -> str:
    """Return JSON that any terminal can show."""
    return printable(json.dumps(found, ensure_ascii=False))


def field(name: str, data: bytes) -> dict[str, str]:
    """Return one field of an object, whose name tells whether it is base64."""
    try:
        return {name: data.decode()}
    except UnicodeDecodeError:
        return {f"{name}_base64": base64.b64encode(data).decode()}
