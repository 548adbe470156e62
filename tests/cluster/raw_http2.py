"""A blocking HTTP/2 client that sends requests as given."""

import socket
import ssl
from collections.abc import Sequence

import ngh2

from testing.daemon import Daemon
from testing.waiting import TIMEOUT_S


def connected(daemon: Daemon, protocol: str) -> ssl.SSLSocket:
    """Return a TLS connection that has agreed on *protocol*."""
    trust = ssl.create_default_context(cafile=str(daemon.certificate.certificate_path))
    trust.set_alpn_protocols([protocol])
    plain = socket.create_connection(("127.0.0.1", daemon.port), timeout=TIMEOUT_S)
    return trust.wrap_socket(plain, server_hostname="localhost")


class H2:
    """An HTTP/2 connection by hand, for what no gRPC client sends."""

    def __init__(self, daemon: Daemon) -> None:
        self.socket = connected(daemon, "h2")
        self.client = ngh2.Connection(ngh2.Role.CLIENT, ngh2.Configuration())
        self.client.initiate_connection({})

    def ask(
        self,
        path: str,
        body: bytes,
        content_type: str | None = "application/grpc",
        *,
        coding: str = "",
        more: Sequence[tuple[bytes, bytes]] = (),
    ) -> tuple[dict[str, str], bytes]:
        """Send one request; return the headers and trailers of the answer, and its body."""
        headers = [(b":method", b"POST"), (b":scheme", b"https"), (b":authority", b"localhost")]
        headers.append((b":path", path.encode()))
        if content_type is not None:
            headers.append((b"content-type", content_type.encode()))
        if coding:
            headers.append((b"grpc-encoding", coding.encode()))
            headers.append((b"grpc-accept-encoding", coding.encode()))
        headers += more
        stream = self.client.send_request(headers)
        self.client.send_data(stream, body, end_stream=True)
        found: dict[str, str] = {}
        answer = b""
        while True:
            if data := self.client.data_to_send():
                self.socket.sendall(data)
            received = self.socket.recv(65536)
            assert received, "the daemon closed the connection"
            self.client.receive_data(received)
            for event in self.client.events():
                match event:
                    case ngh2.ResponseReceived(_, pairs) | ngh2.TrailersReceived(_, pairs):
                        found |= {name.decode(): value.decode() for name, value in pairs}
                    case ngh2.DataReceived():
                        answer += event.data
                    case ngh2.StreamClosed(closed, _) if closed == stream:
                        return found, answer


def frame(message: bytes, flag: int = 0, size: int | None = None) -> bytes:
    """Return a gRPC message with its prefix."""
    announced = len(message) if size is None else size
    return bytes([flag]) + announced.to_bytes(4, "big") + message
