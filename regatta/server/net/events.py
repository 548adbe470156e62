"""Encodes server-sent events."""

from regatta.base.errors import Code, as_json

connection_ends = "the node is closing this connection: reconnect"


def last_event(code: Code, text: str) -> bytes:
    """Return the event for an error that ends a stream: `reconnect` if a retry can succeed."""
    return event("reconnect" if code is Code.UNAVAILABLE else "failed", as_json(code, text))


def event(name: str, data: bytes, event_id: str = "") -> bytes:
    """Return one event; *data* has no line breaks."""
    head = f"id: {event_id}\n" if event_id else ""
    return f"{head}event: {name}\ndata: ".encode() + data + b"\n\n"
