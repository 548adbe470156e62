"""Snappy's framing format: a stream identifier, then frames of up to 64 KiB of data."""

import cramjam

from regatta.base import limits
from regatta.base.wire._snappy import unframe

stream_identifier = b"\xff\x06\x00\x00sNaPpY"
frame_bytes_max = 80 * limits.KIB  # fits a frame with 64 KiB of incompressible data
content_bytes_max = 64 * limits.KIB  # uncompressed size of one frame
batch_bytes_max = limits.MIB  # uncompressed size of the frames that `take` returns at once
NO_FRAMES = "it is not in the Snappy framing format, or was modified"
COMPRESSED, UNCOMPRESSED = 0, 1  # types of data frames; the data follows a 4-byte checksum


def pack(data: bytes, chunk_bytes: int) -> list[bytes]:
    """Return *data* as frames, in chunks of at most *chunk_bytes*, without the identifier."""
    packed = memoryview(cramjam.snappy.compress(data))[len(stream_identifier) :]
    return [bytes(packed[at : at + chunk_bytes]) for at in range(0, len(packed), chunk_bytes)]


class Unpacker:
    """Decompresses a stream that arrives in parts."""

    def __init__(self) -> None:
        self._packed, self._at = b"", 0  # received data, and how much of it was decompressed

    @property
    def is_empty(self) -> bool:
        """Whether all received data was decompressed."""
        return self._at == len(self._packed)

    def add(self, data: bytes) -> None:
        """Add the next bytes of the stream."""
        self._packed, self._at = self._packed[self._at :] + data, 0

    def take(self) -> bytes | None:
        """Return the data of the next complete frames, or None if no frame is complete.

        Raises ValueError if they are damaged.
        """
        end = end_of_frames(self._packed, self._at)
        if end == self._at:
            return None
        found = unframe(stream_identifier + self._packed[self._at : end], batch_bytes_max)
        if not isinstance(found, bytes):
            raise ValueError(NO_FRAMES)
        self._at = end
        return found


def end_of_frames(data: bytes, at: int) -> int:
    """Return the end of the complete frames that start at *at*, or *at* if there are none.

    The frames hold up to `batch_bytes_max` of data, so that small frames are decompressed together.
    """
    left_bytes = batch_bytes_max
    while len(data) >= at + 4:
        size = int.from_bytes(data[at + 1 : at + 4], "little")
        if size > frame_bytes_max:
            raise ValueError(NO_FRAMES)
        if len(data) < at + 4 + size:
            break
        content_bytes = unpacked_size(data[at], size, data[at + 4 : at + 13])
        if content_bytes > content_bytes_max:
            raise ValueError(NO_FRAMES)
        left_bytes -= content_bytes
        if left_bytes < 0:
            break
        at += 4 + size
    return at


def unpacked_size(kind: int, size: int, start: bytes) -> int:
    """Return the uncompressed size of a frame that has *size* bytes and begins with *start*."""
    if kind == UNCOMPRESSED:
        return size - 4
    if kind != COMPRESSED:
        return 0
    found = 0
    for position, byte in enumerate(start[4:]):  # a varint
        found |= (byte & 0x7F) << 7 * position
        if byte < 0x80:
            break
    return found
