"""Encodes server-sent events."""

from regatta.base.error_encoding import as_json
from regatta.base.errors import Code, Outcome, Reason, RegattaError, Unavailable


def last_event(error: RegattaError) -> bytes:
    """Return the event for an error that ends a stream: `reconnect` if a retry can succeed."""
    return event("reconnect" if error.code is Code.UNAVAILABLE else "failed", as_json(error))


def event(name: str, data: bytes, event_id: str = "") -> bytes:
    """Return one event; *data* has no line breaks."""
    head = f"id: {event_id}\n" if event_id else ""
    return f"{head}event: {name}\ndata: ".encode() + data + b"\n\n"


CONNECTION_ENDS = last_event(
    Unavailable(
        "the node is closing this connection: reconnect",
        reason=Reason.CONNECTION_LOST,
        outcome=Outcome.NOT_APPLIED,
    )
)
