"""Reads the Schema Registry's framing: a magic byte, and the id or the GUID of a schema."""

from collections.abc import Callable
from typing import Any

from regatta.kafka.decoding.errors import NotRegistered, Unreadable

# Returns the content of a key or a value. If the second argument says that it is a change event,
# fields other than EVENT_FIELDS and SOURCE_FIELDS may be omitted: the event's metadata is often
# larger than the row. Raises Unreadable if the data does not fit its format.
Reader = Callable[[bytes, bool], Any]
Convert = Callable[[Any], Any]

EVENT_FIELDS = ("after", "op", "source")
SOURCE_FIELDS = ("name", "db", "schema", "table")  # identify the database table of an event
FRAME_BYTES = {0: 5, 1: 17}  # by magic byte
schemas_max = 1_000  # in a cache


class FramedReader:
    """Reads framed data, and caches the readers of its schemas."""

    def __init__(self, find: Callable[[bytes], Reader], fallback: Reader | None = None) -> None:
        """*find* returns the reader for a framing. *fallback* reads data without a known schema."""
        self._find, self._fallback = find, fallback
        self._readers: dict[bytes, Reader] = {}  # by framing
        self._last_frame = b""
        self._read_last: Reader | None = None

    def read(self, data: bytes, is_event: bool) -> Any:
        """Return the content of a key or a value, as a Reader does."""
        if self._read_last is None or not data.startswith(self._last_frame):
            if self._fallback is not None and not (data and data[0] in FRAME_BYTES):
                return self._fallback(data, is_event)
            frame = frame_of(data)
            try:
                self._read_last = self._readers.get(frame) or self._find(frame)
            except NotRegistered:
                if self._fallback is None:
                    raise
                return self._fallback(data, is_event)
            self._last_frame = frame
            remember(self._readers, frame, self._read_last)
        return self._read_last(data[len(self._last_frame) :], is_event)


def remember(cache: dict[Any, Any], key: Any, value: Any) -> None:
    """Add an entry to a cache, and drop the oldest one if it is full."""
    cache[key] = value
    if len(cache) > schemas_max:
        del cache[next(iter(cache))]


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
