"""A client for the JSON gateway, over HTTP/1.1 or HTTP/2."""

import base64
import http.client
import json
import socket
from collections.abc import Generator, Iterator, Mapping
from contextlib import closing, contextmanager
from typing import Any

import ngh2

from testing.daemon import Daemon
from testing.etcd import etcd_address, etcd_url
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
