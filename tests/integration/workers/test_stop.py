"""Graceful shutdown with reader processes: all clients are notified, in one grace period."""

import os
import signal
import socket
import sys
from collections.abc import Iterator
from pathlib import Path

import ngh2
import pytest
from grpc_health.v1 import health_pb2

from regatta.pb.regatta_pb2 import PutRequest
from testing.daemon import Certificate
from testing.waiting import TIMEOUT_S
from tests.integration.daemon.overrides import override_limits
from tests.integration.daemon.raw_http2 import H2, frame
from tests.integration.daemon.scrape import fetch
from tests.integration.workers.processes import Node

pytestmark = pytest.mark.long
PUT = frame(PutRequest(table=b"table", key=b"k", value=b"v").SerializeToString())
WATCH = frame(health_pb2.HealthCheckRequest().SerializeToString())
STATUS = health_pb2.HealthCheckResponse
SHORT_GRACE = """
import sys
from regatta.base import limits
limits.stop_grace_s = 0.5
from regatta.cli.main import main
sys.exit(main())
"""


class Client:
    """One connection, on which a call is half sent and the node's health is watched."""

    def __init__(self, connection: H2) -> None:
        self.connection = connection
        self.put = self.begin(b"/regatta.v1.KV/Put", PUT[:-1], end=False)
        self.watch = self.begin(b"/grpc.health.v1.Health/Watch", WATCH, end=True)
        self.reported = b""  # received by the health watch
        self.is_sent_away = False
        self.ended: dict[int, bytes] = {}  # statuses by stream

    def begin(self, path: bytes, body: bytes, *, end: bool) -> int:
        headers = [(b":method", b"POST"), (b":scheme", b"https"), (b":authority", b"localhost")]
        headers += [(b":path", path), (b"content-type", b"application/grpc")]
        stream: int = self.connection.client.send_request(headers)
        self.connection.client.send_data(stream, body, end_stream=end)
        return stream

    def exchange(self) -> None:
        """Send pending output, and process the next received data."""
        client = self.connection.client
        if data := client.data_to_send():
            self.connection.socket.sendall(data)
        received = self.connection.socket.recv(65536)
        assert received, "the connection was closed"
        client.receive_data(received)
        for event in client.events():
            match event:
                case ngh2.DataReceived(self.watch, data):
                    self.reported += data
                case ngh2.GoAwayReceived():
                    self.is_sent_away = True
                case ngh2.TrailersReceived(stream, pairs) | ngh2.ResponseReceived(stream, pairs):
                    if b"grpc-status" in dict(pairs):
                        self.ended[stream] = dict(pairs)[b"grpc-status"]


def clients(node: Node) -> list[Client]:
    """Return one client of the node, and one of each of its processes."""
    found = [Client(connection) for connection in node.connections().values()]
    for client in found:
        while client.reported != frame(STATUS(status=STATUS.SERVING).SerializeToString()):
            client.exchange()
    return found


def test_all_clients_are_notified_immediately_and_calls_finish(node: Node) -> None:
    found = clients(node)
    os.kill(node.process_id, signal.SIGTERM)
    for client in found:
        while not client.is_sent_away or client.watch not in client.ended:
            client.exchange()
        assert client.reported.endswith(
            frame(STATUS(status=STATUS.NOT_SERVING).SerializeToString())
        )
    for path in ("/healthz", "/readyz"):
        response = fetch(node, path)
        assert (response.status, response.body) == (503, b"the node is stopping\n")
    for _ in range(10):
        with pytest.raises(ConnectionRefusedError):
            socket.create_connection(("127.0.0.1", node.port))
    for client in found:
        client.connection.client.send_data(client.put, PUT[-1:], end_stream=True)
        while client.put not in client.ended:
            client.exchange()
        assert client.ended[client.put] == b"0"
        client.connection.socket.close()
    assert ended(node) == 0
    assert "aborting connections" not in node.stderr


def ended(node: Node) -> int:
    """Wait for a node to exit, and return its exit code."""
    assert node._process is not None
    code = node._process.wait(TIMEOUT_S)
    node._process = None
    return code


class Hasty(Node):
    """A node whose calls have half a second to finish."""

    def command(self) -> list[str]:
        _, _, _, *flags = super().command()
        return [sys.executable, "-c", SHORT_GRACE, *flags]


@pytest.fixture
def hasty(tmp_path: Path, certificate: Certificate) -> Iterator[Node]:
    made = Hasty(tmp_path, certificate, "--api.workers=1")
    override_limits(made, stop_grace_s=3600)  # SHORT_GRACE shortens only the node's grace period
    made.start()
    made.wait_for_workers(1)
    yield made
    made.kill_9()


def test_node_grace_period_also_limits_reader_processes(hasty: Node) -> None:
    found = clients(hasty)
    os.kill(hasty.process_id, signal.SIGTERM)
    assert ended(hasty) == 0
    for client in found:
        client.connection.socket.close()
