"""A client for the JSON gateway, over HTTP/1.1 or HTTP/2."""

import base64
import http.client
import json
import socket
from collections import deque
from collections.abc import Generator, Iterator, Mapping
from contextlib import closing, contextmanager
from typing import Any

import ngh2

from testing.daemon import Daemon
from testing.etcd import Client, etcd_address, etcd_url
from testing.h2peer import http_headers
from testing.hostile_http2 import Endpoint
from tests.integration.rest.connections import Connection, Http1, Http2

Protocol = type[Http1 | Http2]


def encoded(data: bytes) -> str:
    """Return bytes as they appear in JSON."""
    return base64.b64encode(data).decode()


def connect(node: Daemon, kind: Protocol) -> socket.socket:
    """Open a connection to the etcd port of a node."""
    port = int(etcd_address(node).rpartition(":")[2])
    endpoint = Endpoint(port, node.certificate.certificate_path)
    has_tls = etcd_url(node).startswith("https://")
    return endpoint.connect(kind.protocol) if has_tls else endpoint.connect_tcp()


@contextmanager
def connected(node: Daemon, kind: Protocol = Http1) -> Iterator[Connection]:
    """Provide a connection for requests with one response."""
    with closing(connect(node, kind)) as opened:
        yield kind(opened)


@contextmanager
def streaming(
    node: Daemon, kind: Protocol, path: str, *requests: object, **headers: str
) -> Iterator[Iterator[Any]]:
    """Post several requests in one body, and provide the lines of the response as they arrive."""
    body = "\n".join(map(json.dumps, requests)).encode()
    with closing(connect(node, kind)) as opened:
        read = _http1_lines if kind is Http1 else _http2_lines
        with closing(read(opened, path, body, headers)) as lines:
            yield map(json.loads, lines)


def _http1_lines(
    opened: socket.socket, path: str, body: bytes, headers: Mapping[str, str]
) -> Generator[bytes]:
    client = http.client.HTTPConnection("localhost")
    client.sock = opened
    client.request("POST", path, body, dict(headers))
    with client.getresponse() as response:
        yield from response


def _http2_lines(
    opened: socket.socket, path: str, body: bytes, headers: Mapping[str, str]
) -> Generator[bytes]:
    client = ngh2.Connection(ngh2.Role.CLIENT, ngh2.Configuration())
    client.initiate_connection({})
    pairs = [(name.encode(), value.encode()) for name, value in headers.items()]
    stream = client.send_request(http_headers(b"POST", path.encode(), *pairs))
    client.send_data(stream, body, end_stream=True)
    rest = b""
    while True:
        while data := client.data_to_send():
            opened.sendall(data)
        received = opened.recv(1 << 16)
        assert received, "the node closed the connection"
        client.receive_data(received)
        for event in client.events():
            if isinstance(event, ngh2.DataReceived):
                *lines, rest = (rest + event.data).split(b"\n")
                yield from lines
            elif isinstance(event, ngh2.StreamClosed):
                assert not event.error_code
                yield from filter(None, [rest])
                return


class OpenBody:
    """A POST whose body is sent in parts, while the lines of its response are read."""

    def __init__(self, opened: socket.socket, kind: Protocol, path: str) -> None:
        self._socket, self._lines, self._rest = opened, deque[bytes | None](), b""
        self._h2 = (
            None if kind is Http1 else ngh2.Connection(ngh2.Role.CLIENT, ngh2.Configuration())
        )
        if self._h2 is None:
            head = f"POST {path} HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n"
            opened.sendall(head.encode())
            self._file, self._headers = opened.makefile("rb"), None
        else:
            self._h2.initiate_connection({})
            self._stream = self._h2.send_request(http_headers(b"POST", path.encode()))
            self._flush()

    def send(self, data: bytes) -> None:
        """Send a part of the body, or end it with b""."""
        if self._h2 is None:
            self._socket.sendall(b"%x\r\n%b\r\n" % (len(data), data))
        else:
            self._h2.send_data(self._stream, data, end_stream=not data)
            self._flush()

    def end(self) -> None:
        """End the body."""
        self.send(b"")

    def receive(self) -> Any:
        """Return the next line, or None at the end. Over HTTP/1.1, it must be a whole chunk."""
        line = self._next_chunk() if self._h2 is None else self._next_line()
        return json.loads(line) if line else None

    def _next_chunk(self) -> bytes:
        if self._headers is None:
            self._file.readline()
            self._headers = http.client.parse_headers(self._file)
        if size := self._headers["content-length"]:
            return self._file.read(int(size))
        return self._file.read(int(self._file.readline(), 16) + 2)[:-2]

    def _next_line(self) -> bytes | None:
        while not self._lines:
            received = self._socket.recv(1 << 16)
            assert received, "the node closed the connection"
            self._h2.receive_data(received)
            for event in self._h2.events():
                if isinstance(event, ngh2.DataReceived):
                    *lines, self._rest = (self._rest + event.data).split(b"\n")
                    self._lines.extend(lines)
                elif isinstance(event, ngh2.StreamClosed):
                    self._lines.extend([*filter(None, [self._rest]), None])
            self._flush()
        return self._lines.popleft()

    def _flush(self) -> None:
        while data := self._h2.data_to_send():
            self._socket.sendall(data)


def check_open_body(opened: socket.socket, kind: Protocol, etcd: Client, key: bytes) -> None:
    """Check a watch of *key* whose requests arrive one by one."""
    body = OpenBody(opened, kind, "/v3/watch")
    request = json.dumps({"create_request": {"key": encoded(key), "x": '}\\"{'}}).encode()
    for at in range(len(request)):
        body.send(request[at : at + 1])
    assert body.receive()["result"]["created"]
    for value in b"1", bytes(300_000):
        etcd.put(key=key, value=value)
        assert body.receive()["result"]["events"][0]["kv"]["value"] == encoded(value)
    body.send(b'\n{"cancel_request": {}} {"create_request": {"key": "YQ==", "watch_id": 5}}')
    assert body.receive()["result"]["canceled"]
    assert body.receive()["result"]["watch_id"] == "5"
    body.send(b"nonsense")
    assert body.receive()["error"]["code"] == 3
