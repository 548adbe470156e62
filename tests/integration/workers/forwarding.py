"""Calls that a reader process forwards to its node."""

import time

from regatta.pb.regatta_pb2 import PutRequest
from tests.integration.daemon.raw_http2 import H2, frame
from tests.integration.workers.processes import Node

TABLE = b"table"
PUT = PutRequest(table=TABLE, key=b"k", value=b"v").SerializeToString()
LONG = (b"grpc-timeout", b"99999999H")


def by_the_process(node: Node) -> H2:
    """Return a new connection that the reader process has accepted."""
    found = node.connections()
    found.pop(node.process_id).socket.close()
    return found.popitem()[1]


def put(connection: H2, *more: tuple[bytes, bytes], value: bytes = b"v") -> str:
    """Write a key over *connection*; return the gRPC status."""
    request = PutRequest(table=TABLE, key=b"k", value=value).SerializeToString()
    return connection.ask("/regatta.v1.KV/Put", frame(request), more=more)[0]["grpc-status"]


def begin(connection: H2, path: bytes, body: bytes, *, end: bool) -> int:
    """Send a request with a very long timeout, without waiting for its response."""
    headers = [(b":method", b"POST"), (b":scheme", b"https"), (b":authority", b"localhost")]
    headers += [(b":path", path), (b"content-type", b"application/grpc"), LONG]
    stream: int = connection.client.send_request(headers)
    connection.client.send_data(stream, body, end_stream=end)
    return stream


def flush(connection: H2) -> None:
    """Send the connection's pending output."""
    if data := connection.client.data_to_send():
        connection.socket.sendall(data)


def put_beside_open_calls(one: Node) -> float:
    """Write while another client keeps 1,000 calls open; return the longest time of a put."""
    longest_s = 0.0
    attacker, other = by_the_process(one), by_the_process(one)
    for _ in range(1000):
        begin(attacker, b"/regatta.v1.KV/Put", frame(PUT), end=False)
    flush(attacker)
    for _ in range(20):
        begun_s = time.monotonic()
        assert put(other) == "0"
        longest_s = max(longest_s, time.monotonic() - begun_s)
    attacker.socket.close()
    return longest_s
