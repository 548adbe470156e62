# cython: annotation_typing=False, boundscheck=True, wraparound=True
"""Encodes and decodes the frames that nodes send each other, without I/O.

A frame consists of a header and its content. The content holds messages of many groups, each
prefixed with its group id and size. The checksum covers the epoch and the content.
"""

import struct
from collections.abc import Iterable

from regatta.base import limits
from regatta.base.wire._checksum import checksum

HEAD = struct.Struct("<IIQ")  # size of the content, CRC-32C, epoch of the connection
EPOCH = struct.Struct("<Q")
PART = struct.Struct("<QI")  # group, size of the message


class BadFrameError(Exception):
    """The received data is not a valid frame."""


def frame(epoch: int, content: bytes) -> bytes:
    """Return a frame with the *epoch* that its receiver expects."""
    return HEAD.pack(len(content), checksum(content, checksum(EPOCH.pack(epoch))), epoch) + content


def join(messages: Iterable[tuple[int, bytes]]) -> bytes:
    """Return the frame content for a sequence of (group, message) pairs."""
    return b"".join(
        [part for group, data in messages for part in (PART.pack(group, len(data)), data)]
    )


def split(content: bytes) -> list[tuple[int, bytes]]:
    """Return the messages in the content of a frame. Raises BadFrameError if it is malformed."""
    found = []
    at, end = 0, len(content)
    while at < end:
        if end - at < PART.size:
            raise BadFrameError("truncated message")
        group, size = PART.unpack_from(content, at)
        at += PART.size
        if size > end - at:
            raise BadFrameError("a message is longer than its frame")
        found.append((group, content[at : at + size]))
        at += size
    return found


class Frames:
    """Splits a stream of bytes into frames."""

    def __init__(self, epoch: int, first_bytes_max: int = limits.peer_handshake_bytes_max) -> None:
        """Accept only frames with *epoch*. The first frame, the handshake, has epoch 0."""
        self._epoch, self._first_bytes_max = epoch, first_bytes_max
        self._buffer = bytearray()
        self._is_first = True
        self.dropped_count = 0  # frames with the wrong epoch

    def feed(self, data: bytes) -> list[bytes]:
        """Add received bytes and return the contents of all complete frames.

        Raises BadFrameError for an invalid frame. An oversized frame is rejected from its header.
        """
        self._buffer += data
        found = []
        at = 0
        while len(self._buffer) - at >= HEAD.size:
            size, crc, epoch = HEAD.unpack_from(self._buffer, at)
            size_max = self._first_bytes_max if self._is_first else limits.peer_frame_bytes_max
            if size > size_max:
                raise BadFrameError(f"frame of {size} bytes exceeds the limit of {size_max}")
            begin, end = at + HEAD.size, at + HEAD.size + size
            if len(self._buffer) < end:
                break
            content = bytes(self._buffer[begin:end])
            if checksum(content, checksum(EPOCH.pack(epoch))) != crc:
                raise BadFrameError("frame checksum mismatch")
            if epoch == (0 if self._is_first else self._epoch):
                found.append(content)
            else:
                self.dropped_count += 1
            self._is_first = False
            at = end
        del self._buffer[:at]
        return found
