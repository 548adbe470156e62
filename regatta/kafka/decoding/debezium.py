"""Interprets Debezium's change events."""

from base64 import b64encode
from hashlib import md5
from typing import Any
from uuid import UUID

from regatta.kafka.decoding.errors import NoChange, Truncate, Undecodable
from regatta.kafka.decoding.keys import to_json

WRITES = ("c", "u", "r")  # create, update, and read by a snapshot
# PostgreSQL does not log a large (TOASTed) value that an update leaves unchanged. Debezium then
# sends a placeholder, in a form that fits the column's type.
PLACEHOLDER = "__debezium_unavailable_value"
BYTES = PLACEHOLDER.encode()
AS_UUID = str(UUID(bytes=md5(BYTES, usedforsecurity=False).digest(), version=3))
AS_MAP = {PLACEHOLDER: PLACEHOLDER}
FORMS = (PLACEHOLDER, BYTES, AS_UUID, AS_MAP, to_json(AS_MAP).decode())
UNAVAILABLE = {to_json(form) for one in FORMS for form in (one, [one])} | {to_json(list(BYTES))}
# One of these is part of each form.
MARKS = (BYTES, b64encode(BYTES), AS_UUID.encode(), to_json(list(BYTES)))


def row_of(event: Any) -> bytes | None:
    """Return the row after an event as JSON, or None if it was deleted.

    Raises Truncate, NoChange or Undecodable for events that give neither.
    """
    operation = event.get("op") if isinstance(event, dict) else None
    if operation in WRITES and isinstance(row := event.get("after"), dict):
        text = to_json(row)
        for mark in MARKS:
            if text.find(mark) >= 0:  # faster than `in`
                return to_json(completed(row, event.get("before")))
        return text
    if operation == "d":
        return None
    if operation == "t":
        raise Truncate
    if operation == "m":
        raise NoChange("it is a logical decoding message")
    if operation in WRITES:
        raise Undecodable(
            "its change event has no row in the field 'after': only the connectors for relational "
            "databases are supported"
        )
    raise Undecodable(
        "its value is not a Debezium change event with a known 'op': if the connector unwraps "
        "events, remove the setting debezium"
    )


def completed(row: dict[str, Any], before: Any) -> dict[str, Any]:
    """Return *row* with placeholders replaced from the row *before*. Raises Undecodable."""
    for name, value in row.items():
        if to_json(value) not in UNAVAILABLE:
            continue
        row[name] = before.get(name) if isinstance(before, dict) else None
        # With the default replica identity, the old row has only empty values besides its key.
        if not row[name] or to_json(row[name]) in UNAVAILABLE:
            raise Undecodable(
                f"column {name[:100]!r} has Debezium's placeholder instead of its large value: "
                "set REPLICA IDENTITY FULL on the source table, and update the row again"
            )
    return row
