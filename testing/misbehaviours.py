"""Client misbehaviours that the abuse, siege and soak tests share, each with its own sizes.

Functions that take a connection return frames for the caller to send.
"""

import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack, suppress

from testing import http2_frames as frames
from testing.hostile_http2 import Connection, Endpoint, drain, shut_down
from testing.http2_frames import frame

RANGE, ITERATE = b"/regatta.v1.KV/Range", b"/regatta.v1.KV/IterateRange"
PUT, DELETE, TXN = b"/regatta.v1.KV/Put", b"/regatta.v1.KV/DeleteRange", b"/regatta.v1.KV/Txn"
TRUNCATED_HTTP1 = (
    b"P",
    b"GET / HTTP/1.1\r\nhost: x\r\n",
    b"POST /v1/kv/range HTTP/1.1\r\nHost: localhost\r\nX: ",
    b"POST /v1/kv/range HTTP/1.1\r\nHost: localhost\r\nContent-Length: 100\r\n\r\nabc",
    b"POST /v1/kv/put HTTP/1.1\r\nhost: x\r\ncontent-length: 100\r\n\r\nabc",
)
# The last two are the beginnings of the HTTP/2 preface and of a TLS record.
JUNK = (*TRUNCATED_HTTP1, b"", bytes(50), frames.PREFACE[:-4], b"\x16\x03\x01")


def many_calls(
    connection: Connection,
    count: int,
    path: bytes,
    body: bytes,
    *,
    more: Sequence[tuple[bytes, bytes]] = (),
    end: bool = True,
) -> bytes:
    """Return *count* identical calls."""
    return b"".join(connection.call(path, body, more=more, end=end) for _ in range(count))


def reset_calls(connection: Connection, count: int, *, end: bool) -> bytes:
    """Return *count* calls without a message, each followed by its reset."""
    return b"".join(
        connection.call(RANGE, end=end) + frames.reset(connection.last_stream) for _ in range(count)
    )


def truncated_calls(connection: Connection, count: int, announced: int, sent: int) -> bytes:
    """Return *count* calls whose message stops after *sent* of its *announced* bytes."""
    body = b"\0" + announced.to_bytes(4, "big") + bytes(sent)
    return many_calls(connection, count, RANGE, body, end=False)


def endless_headers(connection: Connection, value_bytes: int) -> bytes:
    """Return the next frame of a header block that never ends: HEADERS, then CONTINUATION."""
    if connection.last_stream < 0:
        return frame(frames.HEADERS, connection.new_stream(), frames.header_block(RANGE))
    field = frames.literal(b"x", b"v" * value_bytes)
    return frame(frames.CONTINUATION, connection.last_stream, field)


def header_bomb(connection: Connection, value_bytes: int, references: int, *, end: bool) -> bytes:
    """Return the HEADERS frame of the next stream of an HPACK bomb.

    The first stream adds a large field to the dynamic table. The others refer to it many times.
    """
    stream = connection.new_stream()
    fields = b"\xbe" * references
    if stream == 1:
        fields = frames.literal(b"x", b"v" * value_bytes, indexed=True)
    flags = frames.END_HEADERS | (frames.END_STREAM if end else 0)
    return frame(frames.HEADERS, stream, frames.header_block(RANGE) + fields, flags)


def hold_unread(
    endpoint: Endpoint,
    count: int,
    opening: Callable[[Connection], bytes],
    duration_s: float,
    window: int = 0,
) -> int:
    """Open *count* connections, send *opening* on each, and keep them without reading.

    Returns the number of connections that the server accepted.
    """
    accepted = 0
    with ExitStack() as stack:
        for _ in range(count):
            with suppress(OSError):
                connection = stack.enter_context(Connection(endpoint, window))
                connection.send(opening(connection), reads=False)
                accepted += 1
        time.sleep(duration_s)
    return accepted


def send_junk(
    endpoint: Endpoint, protocol: str | None, data: bytes, wait_s: float = 0, orderly: bool = False
) -> None:
    """Send *data* on a new connection, without TLS if *protocol* is None, and close it.

    The server has up to *wait_s* to close the connection first.
    """
    with (
        suppress(OSError),
        endpoint.connect(protocol) if protocol else endpoint.connect_tcp() as connection,
    ):
        connection.sendall(data)
        if wait_s:
            drain(connection, wait_s)
        if orderly:
            shut_down(connection)
