"""An HTTP/2 server that fails the way proxies do, and counts the requests that it receives."""

import socket
import threading
from collections.abc import Callable
from contextlib import suppress
from typing import Self

from testing.h2peer import frame as message
from testing.http2_frames import (
    ACK,
    DATA,
    END_HEADERS,
    END_STREAM,
    GOAWAY,
    HEAD_BYTES,
    HEADERS,
    PREFACE,
    RST_STREAM,
    SETTINGS,
    frame,
    literal,
)

# Returns the response to a stream. None closes the connection.
Script = Callable[[int], bytes | None]
BEGIN = {":status": "200", "content-type": "application/grpc"}


def headers(stream: int, fields: dict[str, str], *, is_last: bool = False) -> bytes:
    block = b"".join(literal(name.encode(), value.encode()) for name, value in fields.items())
    return frame(HEADERS, stream, block, END_HEADERS | (END_STREAM if is_last else 0))


def success(stream: int) -> bytes:
    """Return a response with one empty message."""
    trailers = headers(stream, {"grpc-status": "0"}, is_last=True)
    return headers(stream, BEGIN) + frame(DATA, stream, message(b"")) + trailers


def page(status: int, body: bytes = b"<html>An error</html>") -> Script:
    fields = {":status": str(status), "content-type": "text/html"}
    if not body:
        return lambda stream: headers(stream, fields, is_last=True)
    return lambda stream: headers(stream, fields) + frame(DATA, stream, body, END_STREAM)


def grpc_status(code: int, text: str, http_status: int = 200) -> Script:
    fields = BEGIN | {":status": str(http_status), "grpc-status": str(code), "grpc-message": text}
    return lambda stream: headers(stream, fields, is_last=True)


def reset(code: int, *, has_begun: bool = False) -> Script:
    return lambda stream: (
        headers(stream, BEGIN) * has_begun + frame(RST_STREAM, stream, code.to_bytes(4, "big"))
    )


def no_trailers(body: bytes) -> Script:
    return lambda stream: headers(stream, BEGIN) + frame(DATA, stream, body, END_STREAM)


def go_away(last_stream: int, code: int = 0) -> bytes:
    return frame(GOAWAY, 0, last_stream.to_bytes(4, "big") + code.to_bytes(4, "big"))


class ScriptedServer:
    """Responds to the first requests with *scripts*, and to all later ones with *then*."""

    def __init__(
        self, *scripts: Script, then: Script = success, place: tuple[str, int] = ("127.0.0.1", 0)
    ) -> None:
        self.scripts, self.then = list(scripts), then
        self.greeting = frame(SETTINGS)
        self.request_count = 0
        self.connections: list[socket.socket] = []
        self._listener = socket.create_server(place)
        self.port: int = self._listener.getsockname()[1]
        self.address = f"http://{place[0]}:{self.port}"

    def _accept(self) -> None:
        with suppress(OSError):
            while connection := self._listener.accept()[0]:
                self.connections.append(connection)
                threading.Thread(target=self._serve, args=[connection], daemon=True).start()

    def _serve(self, connection: socket.socket) -> None:
        with suppress(OSError), connection, connection.makefile("rb") as received:
            connection.sendall(self.greeting)
            received.read(len(PREFACE))
            while len(head := received.read(HEAD_BYTES)) == HEAD_BYTES:
                received.read(int.from_bytes(head[:3], "big"))
                kind, flags, stream = head[3], head[4], int.from_bytes(head[5:], "big")
                if kind == SETTINGS and not flags & ACK and self.greeting:
                    connection.sendall(frame(SETTINGS, flags=ACK))
                elif kind == DATA and flags & END_STREAM:
                    self.request_count += 1
                    response = (self.scripts.pop(0) if self.scripts else self.then)(stream)
                    if response is None:
                        return
                    connection.sendall(response)

    def __enter__(self) -> Self:
        threading.Thread(target=self._accept, daemon=True).start()
        return self

    def __exit__(self, *_: object) -> None:
        for one in [self._listener, *self.connections]:
            with suppress(OSError):
                one.shutdown(socket.SHUT_RDWR)
        self._listener.close()
