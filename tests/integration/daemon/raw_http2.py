"""A well-behaved, blocking HTTP/2 client that sends requests as given."""

import select
import ssl
from collections.abc import Sequence

import ngh2

from testing.daemon import Daemon
from testing.h2peer import Response, http_headers
from testing.hostile_http2 import Endpoint


def connected(daemon: Daemon, protocol: str) -> ssl.SSLSocket:
    """Return a TLS connection that has negotiated *protocol*."""
    return Endpoint.of(daemon).connect(protocol)


class H2:
    """An HTTP/2 connection for requests that no gRPC client sends."""

    def __init__(self, daemon: Daemon) -> None:
        self.socket = connected(daemon, "h2")
        self.client = ngh2.Connection(ngh2.Role.CLIENT, ngh2.Configuration())
        self.client.initiate_connection({})
        self._responses: dict[int, Response] = {}
        self._flush()  # a node closes a connection that sends no preface

    def begin(self, path: str, body: bytes, *headers: tuple[bytes, bytes]) -> Response:
        """Queue a request, and return the object that collects its response."""
        stream = self.client.send_request(http_headers(b"POST", path.encode(), *headers))
        self.client.send_data(stream, body, end_stream=True)
        return self._responses.setdefault(stream, Response())

    def ask(
        self,
        path: str,
        body: bytes,
        content_type: str | None = "application/grpc",
        *,
        coding: str = "",
        more: Sequence[tuple[bytes, bytes]] = (),
    ) -> tuple[dict[str, str], bytes]:
        """Send one request; return the headers and trailers of the response, and its body."""
        headers = [] if content_type is None else [(b"content-type", content_type.encode())]
        if coding:
            headers.append((b"grpc-encoding", coding.encode()))
            headers.append((b"grpc-accept-encoding", coding.encode()))
        response = self.begin(path, body, *headers, *more)
        while not response.closed:
            self._flush()
            self._receive()
        found = {name.decode(): value.decode() for name, value in response.headers.items()}
        return found, bytes(response.body)

    def poll(self, *responses: Response) -> bool:
        """Send what is queued, process what has arrived, and return whether *responses* ended."""
        self._flush()
        while select.select([self.socket], [], [], 0)[0]:
            self._receive()
            self._flush()
        return all(response.closed for response in responses)

    def _flush(self) -> None:
        while data := self.client.data_to_send():
            self.socket.sendall(data)

    def _receive(self) -> None:
        received = self.socket.recv(65536)
        assert received, "the daemon closed the connection"
        self.client.receive_data(received)
        for event in self.client.events():
            # Streams that a test has started on self.client have no entry.
            if response := self._responses.get(getattr(event, "stream_id", 0)):
                match event:
                    case ngh2.ResponseReceived() | ngh2.TrailersReceived():
                        response.headers.update(event.headers)
                    case ngh2.DataReceived():
                        response.body += event.data
                    case ngh2.StreamClosed():
                        self._responses.pop(event.stream_id).closed = True


def frame(message: bytes, flag: int = 0, size: int | None = None) -> bytes:
    """Return a gRPC message with its prefix."""
    announced = len(message) if size is None else size
    return bytes([flag]) + announced.to_bytes(4, "big") + message
