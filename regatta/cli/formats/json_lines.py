"""JSON Lines output: UTF-8 data is written as text, and other data as base64."""

import base64
import json
from typing import TYPE_CHECKING

from regatta.base.printable import printable

if TYPE_CHECKING:
    from regatta_client import Pair


def to_json(found: object) -> str:
    """Serialise to JSON that is safe to show on any terminal."""
    return printable(json.dumps(found, ensure_ascii=False))


def field(name: str, data: bytes) -> dict[str, str]:
    """Return *data* as the field *name*, or as *name*_base64 if it is not valid UTF-8."""
    try:
        return {name: data.decode()}
    except UnicodeDecodeError:
        return {f"{name}_base64": base64.b64encode(data).decode()}


def version_fields(pair: "Pair", *, keys_only: bool = False) -> dict[str, object]:
    """Return the value, the revisions and any expiry time of a key."""
    found: dict[str, object] = {} if keys_only else {**field("value", pair.value)}
    found |= {"create_revision": pair.create_revision, "mod_revision": pair.mod_revision}
    if pair.deadline_ms:
        found["deadline_ms"] = pair.deadline_ms
    return found
