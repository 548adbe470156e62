"""Encodes and splits HTTP/2 frames without validating them."""

from collections.abc import Iterator

from testing.h2peer import request_headers

PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
DATA, HEADERS, RST_STREAM, SETTINGS, PING = 0, 1, 3, 4, 6
GOAWAY, WINDOW_UPDATE, CONTINUATION = 7, 8, 9
ACK, END_STREAM, END_HEADERS = 1, 1, 4
INITIAL_WINDOW_SIZE = 4  # a setting
CANCEL = 8  # an error code
HEAD_BYTES, PAYLOAD_BYTES_MAX = 9, 16_384
WINDOW_DEFAULT, WINDOW_MAX = 65_535, (1 << 31) - 1


def frame(kind: int, stream: int = 0, payload: bytes = b"", flags: int = 0) -> bytes:
    """Return one HTTP/2 frame."""
    head = len(payload).to_bytes(3, "big") + bytes([kind, flags]) + stream.to_bytes(4, "big")
    return head + payload


def initial_window(size: int) -> bytes:
    """Return a SETTINGS frame that sets the initial window of all streams."""
    return frame(SETTINGS, 0, INITIAL_WINDOW_SIZE.to_bytes(2, "big") + size.to_bytes(4, "big"))


def window_update(stream: int, increment: int) -> bytes:
    """Return a WINDOW_UPDATE frame."""
    return frame(WINDOW_UPDATE, stream, increment.to_bytes(4, "big"))


def reset(stream: int) -> bytes:
    """Return an RST_STREAM frame that cancels *stream*."""
    return frame(RST_STREAM, stream, CANCEL.to_bytes(4, "big"))


def literal(name: bytes, value: bytes, *, indexed: bool = False) -> bytes:
    """Return an HPACK field, which the receiver adds to its dynamic table if it is *indexed*.

    *name* must be shorter than 127 bytes, and *value* shorter than 16 KiB.
    """
    high, low = divmod(len(value) - 127, 128)
    size = [len(value)] if len(value) < 127 else [127, low | 128, high]
    return bytes([0x40 if indexed else 0, len(name)]) + name + bytes(size) + value


def header_block(path: bytes, *more: tuple[bytes, bytes]) -> bytes:
    """Return the header block of a gRPC call."""
    return b"".join(literal(name, value) for name, value in request_headers(path, *more))


def take_frames(buffer: bytearray) -> Iterator[tuple[int, int, bytes]]:
    """Remove each complete frame from *buffer*, and yield its type, flags and payload."""
    while len(buffer) >= (size := HEAD_BYTES + int.from_bytes(buffer[:3], "big")):
        whole = bytes(buffer[:size])
        del buffer[:size]
        yield whole[3], whole[4], whole[HEAD_BYTES:]
