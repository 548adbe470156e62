"""Reads the Schema Registry's framing: a magic byte, and the id or the GUID of a schema."""

from collections.abc import Callable
from typing import Any

from regatta.kafka.decoding.errors import Unreadable

# Returns the content of a key or a value. If the second argument says that it is a change event,
# fields other than EVENT_FIELDS may be omitted: the event's metadata is often larger than the row.
Reader = Callable[[bytes, bool], Any]

EVENT_FIELDS = ("before", "after", "op")
FRAME_BYTES = {0: 5, 1: 17}  # by magic byte


def frame_of(data: bytes) -> bytes:
    """Return the framing at the start of *data*. Raises Unreadable if there is none."""
    size = FRAME_BYTES.get(data[0]) if data else None
    if size is None or len(data) < size:
        hint = ", and looks like JSON" if data.startswith(b"{") else ""
        raise Unreadable(f"it does not start with a schema id{hint}")
    return data[:size]


def looks_framed(data: bytes | None) -> bool:
    """Return whether *data* starts with a plausible schema id, unlike small binary numbers."""
    if data is None or len(data) <= FRAME_BYTES[0]:
        return False
    return data.startswith(b"\0\0") and any(data[2:5])
