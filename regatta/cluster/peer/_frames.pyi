import struct
from typing import final

HEAD: struct.Struct  # size of the content, CRC-32C, epoch of the connection

class BadFrameError(Exception):
    """The received data is not a valid frame."""

def frame(epoch: int, content: bytes) -> bytes:
    """Return a frame with the *epoch* that its receiver expects."""

def join(messages: list[tuple[int, bytes]]) -> bytes:
    """Return the frame content for a sequence of (group, message) pairs."""

def split(content: bytes) -> list[tuple[int, bytes]]:
    """Return the messages in the content of a frame. Raises BadFrameError if it is malformed."""

@final
class Frames:
    """Splits a stream of bytes into frames."""

    def __new__(cls, epoch: int, first_bytes_max: int = ...) -> Frames:
        """Accept only frames with *epoch*. The first frame, the handshake, has epoch 0."""

    @property
    def dropped_count(self) -> int:
        """The number of frames with the wrong epoch."""

    def feed(self, data: bytes) -> list[bytes]:
        """Add received bytes and return the contents of all complete frames.

        Raises BadFrameError for an invalid frame. An oversized frame is rejected from its header.
        """
