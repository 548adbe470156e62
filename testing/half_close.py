"""A blocking client that closes its side of a connection after its requests."""

import socket
import ssl
from collections.abc import Callable
from contextlib import suppress
from enum import Enum, auto
from typing import TypeVar

import ngh2

from testing.h2peer import Headers, Response
from testing.waiting import TIMEOUT_S

Result = TypeVar("Result")
WINDOW_BYTES = 1 << 30


class Ending(Enum):
    """The kind of connection, and how the client ends its side."""

    PLAIN = auto()
    CLOSE_NOTIFY = auto()
    CLOSE_NOTIFY_AND_FIN = auto()
    FIN = auto()
    FIN_OF_TLS_1_2 = auto()


class HalfClosed:
    """A connection on which everything has been sent."""

    def __init__(
        self, port: int, ending: Ending, data: bytes, before_closing: Callable[[], object] = bool
    ) -> None:
        """Connect to a port of 127.0.0.1, send *data*, and close the sending side."""
        self.socket = socket.create_connection(("127.0.0.1", port), TIMEOUT_S)
        self._tls: ssl.SSLObject | None = None
        if ending is not Ending.PLAIN:
            data = self._encrypted(ending, data)
        self.socket.sendall(data)
        before_closing()
        if ending is not Ending.CLOSE_NOTIFY:
            self.socket.shutdown(socket.SHUT_WR)

    def _encrypted(self, ending: Ending, data: bytes) -> bytes:
        context = ssl._create_unverified_context()
        if ending is Ending.FIN_OF_TLS_1_2:
            context.maximum_version = ssl.TLSVersion.TLSv1_2
        self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._tls = context.wrap_bio(self._incoming, self._outgoing)
        self._complete(self._tls.do_handshake)
        while data:
            data = data[self._tls.write(data) :]
        if ending in (Ending.CLOSE_NOTIFY, Ending.CLOSE_NOTIFY_AND_FIN):
            with suppress(ssl.SSLWantReadError):
                self._tls.unwrap()
        return self._outgoing.read()

    def _complete(self, step: Callable[[], Result]) -> Result:
        while True:
            with suppress(ssl.SSLWantReadError):
                return step()
            if self._outgoing.pending:
                self.socket.sendall(self._outgoing.read())
            if not self._incoming.write(self.socket.recv(1 << 16)):
                raise ConnectionResetError("the server sent no close_notify")

    def read(self) -> bytes:
        """Return the next bytes, or none once the server has closed in an orderly way."""
        if (tls := self._tls) is None:
            return self.socket.recv(1 << 16)
        with suppress(ssl.SSLZeroReturnError):
            return self._complete(lambda: tls.read(1 << 16))
        return b""

    def read_all(self) -> bytes:
        """Return the remaining bytes, and close the socket."""
        with self.socket:
            return b"".join(iter(self.read, b""))


class Http2Requests:
    """The bytes of a connection with complete requests, and the parser for its responses."""

    def __init__(self, *requests: tuple[Headers, bytes], window: int = WINDOW_BYTES) -> None:
        """Each request has headers and a body. The *window* of a stream is never increased."""
        self._client = ngh2.Connection(ngh2.Role.CLIENT, ngh2.Configuration())
        self._client.initiate_connection({4: window})  # SETTINGS_INITIAL_WINDOW_SIZE
        self._client.set_local_window_size(WINDOW_BYTES)
        self._responses: dict[int, Response] = {}
        for headers, body in requests:
            stream_id = self._client.send_request(headers)
            self._client.send_data(stream_id, body, end_stream=True)
            self._responses[stream_id] = Response()
        self.data = b"".join(iter(self._client.data_to_send, b""))

    def responses(self, received: bytes) -> list[Response]:
        """Return the responses in all that the server has sent."""
        self._client.receive_data(received)
        for event in self._client.events():
            match event:
                case ngh2.ResponseReceived(stream_id, headers):
                    self._responses[stream_id].headers.update(headers)
                case ngh2.DataReceived(stream_id, data):
                    self._responses[stream_id].body += data
                case ngh2.TrailersReceived(stream_id, headers):
                    self._responses[stream_id].trailers.update(headers)
                case ngh2.StreamClosed(stream_id):
                    self._responses[stream_id].closed = not event.error_code
        return list(self._responses.values())
