"""A blocking HTTP/2 client that sends arbitrary frames to a test server on 127.0.0.1.

It ignores flow control and the server's limits, and does not decode response headers.
"""

import select
import socket
import ssl
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Self

from testing import h2peer, http2_frames as frames
from testing.http2_frames import frame
from testing.waiting import TIMEOUT_S

if TYPE_CHECKING:  # Client processes would spend most of their startup on importing gRPC.
    from testing.daemon import Server

WOULD_BLOCK = (ssl.SSLWantReadError, ssl.SSLWantWriteError)


@dataclass(frozen=True)
class Endpoint:
    """The port and certificate of a local server, and a timeout for a lack of progress."""

    port: int
    certificate: Path
    timeout_s: float = TIMEOUT_S

    @classmethod
    def of(cls, server: "Server") -> Self:
        """Return the endpoint of *server*."""
        return cls(server.port, server.certificate.certificate_path)

    def tls(self, *protocols: str) -> ssl.SSLContext:
        """Return a context that trusts the server and offers *protocols* with ALPN."""
        context = ssl.create_default_context(cafile=str(self.certificate))
        if protocols:
            context.set_alpn_protocols(protocols)
        return context

    def connect_tcp(self) -> socket.socket:
        """Open a connection without TLS."""
        plain = socket.create_connection(("127.0.0.1", self.port), self.timeout_s)
        plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return plain

    def connect(self, protocol: str = "h2") -> ssl.SSLSocket:
        """Open a TLS connection for *protocol*."""
        return self.tls(protocol).wrap_socket(self.connect_tcp(), server_hostname="localhost")


def drain(connection: socket.socket, duration_s: float) -> bool:
    """Discard input for up to *duration_s*, and return whether the server closed the connection."""
    deadline_s = time.monotonic() + duration_s
    try:
        while True:
            connection.settimeout(max(deadline_s - time.monotonic(), 0.001))
            if not connection.recv(1 << 16):
                return True
    except OSError as error:
        return not isinstance(error, TimeoutError)


def shut_down(connection: socket.socket) -> None:
    """End TLS and TCP in an orderly way, and wait for the server to do the same."""
    if isinstance(connection, ssl.SSLSocket):
        connection.setblocking(False)
        with suppress(OSError):  # It sends close_notify, and then fails to read the server's.
            connection.unwrap()
    with suppress(OSError):
        connection.shutdown(socket.SHUT_WR)
        drain(connection, TIMEOUT_S)


class Connection:
    """One HTTP/2 connection. Leaving its context closes the socket without notice."""

    def __init__(
        self, endpoint: Endpoint, window: int | None = None, *, acknowledges: bool = True
    ) -> None:
        """Connect and send the preface.

        *window* is the initial window of streams; one above the default also opens the window of
        the connection fully. If *acknowledges* is true, listen() acknowledges SETTINGS and PING.
        """
        self.socket = endpoint.connect()
        self.socket.setblocking(False)
        self.closed = False  # by the server
        self.goaway: int | None = None  # the error code of the server's GOAWAY
        self.last_stream = -1
        self.open_streams = 0  # started, and neither ended nor reset by the server
        self.resets = 0
        self.data_bytes = 0
        self._timeout_s = endpoint.timeout_s
        self._acknowledges = acknowledges
        self._input, self._acks = bytearray(), bytearray()
        self._body: bytearray | None = None  # collected only during unary()
        settings = frame(frames.SETTINGS) if window is None else frames.initial_window(window)
        if window is not None and window > frames.WINDOW_DEFAULT:
            settings += frames.window_update(0, frames.WINDOW_MAX - frames.WINDOW_DEFAULT)
        self.send(frames.PREFACE + settings, reads=False)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *unused: object) -> None:
        self.socket.close()

    @property
    def is_open(self) -> bool:
        """Whether the server still accepts new streams."""
        return not self.closed and self.goaway is None

    @property
    def state(self) -> str:
        """How the server has ended the connection, if it has."""
        if self.goaway is not None:
            return f"GOAWAY {self.goaway}"
        return "closed" if self.closed else "stays open"

    def new_stream(self) -> int:
        """Allocate the next stream id."""
        self.last_stream += 2
        self.open_streams += 1
        return self.last_stream

    def call(
        self,
        path: bytes,
        body: bytes = b"",
        *,
        more: Sequence[tuple[bytes, bytes]] = (),
        end: bool = True,
    ) -> bytes:
        """Return the frames of a gRPC call on a new stream. *body* includes message prefixes."""
        stream, step = self.new_stream(), frames.PAYLOAD_BYTES_MAX
        output = frame(frames.HEADERS, stream, frames.header_block(path, *more), frames.END_HEADERS)
        for start in range(0, len(body) or int(end), step):
            flags = frames.END_STREAM if end and start + step >= len(body) else 0
            output += frame(frames.DATA, stream, body[start : start + step], flags)
        return output

    def send(self, data: bytes, *, reads: bool = True) -> bool:
        """Send *data*, and process input meanwhile if *reads* is true.

        Returns False if the server has closed the connection, or accepts nothing until the timeout.
        """
        view, readers = memoryview(data), [self.socket] if reads else []
        while view and not self.closed:
            if reads:
                self._read()
            try:
                view = view[self.socket.send(view) :]
            except WOULD_BLOCK:
                if not any(select.select(readers, [self.socket], [], self._timeout_s)):
                    return False
            except OSError:
                self.closed = True
                self._read()
        return not self.closed

    def listen(self, duration_s: float, until: Callable[[], bool] = lambda: False) -> bool:
        """Process input for *duration_s*, or until the condition holds. Return is_open."""
        deadline_s = time.monotonic() + duration_s
        while True:
            self._read()
            # Acknowledgements wait until here, because send() may be in the middle of a frame.
            acks, self._acks = self._acks, bytearray()
            self.send(bytes(acks), reads=False)
            left_s = deadline_s - time.monotonic()
            if self.closed or left_s <= 0 or until():
                return self.is_open
            select.select([self.socket], [], [], left_s)

    def unary(self, path: bytes, message: bytes) -> bytes:
        """Make a call while no other is open; return its response message, empty on an error.

        Raises ConnectionError if the call does not end.
        """
        self._body = body = bytearray()
        self.send(self.call(path, h2peer.frame(message)))
        self.listen(self._timeout_s, until=lambda: self.open_streams <= 0 or not self.is_open)
        self._body = None
        if self.open_streams > 0:
            raise ConnectionError(f"no response; connection {self.state}")
        return bytes(body[5:])

    def shut_down(self) -> None:
        """Send GOAWAY, and end the connection in an orderly way."""
        self.send(frame(frames.GOAWAY, 0, bytes(8)), reads=False)
        shut_down(self.socket)

    def _read(self) -> None:
        try:
            while received := self.socket.recv(1 << 16):
                self._input += received
                for kind, flags, payload in frames.take_frames(self._input):
                    self._handle(kind, flags, payload)
            self.closed = True
        except WOULD_BLOCK:
            pass
        except OSError:
            self.closed = True

    def _handle(self, kind: int, flags: int, payload: bytes) -> None:
        if kind == frames.GOAWAY:
            self.goaway = int.from_bytes(payload[4:8], "big")
        elif kind == frames.RST_STREAM:
            self.resets += 1
            self.open_streams -= 1
        elif kind == frames.DATA:
            self.data_bytes += len(payload)
            if self._body is not None:
                self._body += payload
        elif kind in (frames.SETTINGS, frames.PING) and self._acknowledges and flags != frames.ACK:
            self._acks += frame(kind, 0, payload if kind == frames.PING else b"", frames.ACK)
        if kind in (frames.HEADERS, frames.DATA) and flags & frames.END_STREAM:
            self.open_streams -= 1
