"""A blocking HTTP/2 client for a separate thread. Sends one gRPC or REST request at a time."""

import socket

import ngh2

from testing.waiting import TIMEOUT_S


class Client:
    """Opens a plaintext connection for each request."""

    def __init__(self, port: int) -> None:
        self._port = port

    def grpc(self, path: str, message: bytes, coding: str = "") -> int:
        """Send a gRPC request, and return its status code."""
        headers = [(b"content-type", b"application/grpc"), (b"te", b"trailers")]
        # On a busy machine, the slowest requests would exceed the default deadline.
        headers.append((b"grpc-timeout", b"%dS" % TIMEOUT_S))
        if coding:
            headers += [
                (name, coding.encode()) for name in (b"grpc-encoding", b"grpc-accept-encoding")
            ]
        body = bytes([bool(coding)]) + len(message).to_bytes(4, "big") + message
        return self._ask(path, headers, body, b"grpc-status")

    def rest(self, path: str, body: bytes) -> int:
        """Send a REST request over HTTP/2, and return its status."""
        return self._ask(path, [], body, b":status")

    def _ask(
        self, path: str, more: list[tuple[bytes, bytes]], body: bytes, expected_text: bytes
    ) -> int:
        made = ngh2.Connection(ngh2.Role.CLIENT, ngh2.Configuration(auto_window_update=True))
        made.initiate_connection({4: 2**30})
        made.set_local_window_size(2**30)
        pseudo = [
            (b":method", b"POST"),
            (b":scheme", b"http"),
            (b":authority", b"localhost"),
            (b":path", path.encode()),
        ]
        made.send_data(made.send_request(pseudo + more), body, end_stream=True)
        with socket.create_connection(("127.0.0.1", self._port), timeout=TIMEOUT_S) as plug:
            return self._code_of(made, plug, expected_text)

    def _code_of(self, made: ngh2.Connection, plug: socket.socket, expected_text: bytes) -> int:
        code = -1
        while True:
            if data := made.data_to_send():
                plug.sendall(data)
            received = plug.recv(1 << 20)
            assert received, "the node closed the connection"
            made.receive_data(received)
            for event in made.events():
                if isinstance(event, ngh2.ResponseReceived | ngh2.TrailersReceived):
                    code = int(dict(event.headers).get(expected_text, code))
                elif isinstance(event, ngh2.StreamClosed):
                    return code
