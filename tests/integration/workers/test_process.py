"""Reader processes: fresh reads, the same responses as the node, crashes, and shutdown."""

import json
import os
import random
import signal
import ssl
import subprocess
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

import grpc
import ngh2
import pytest

from regatta.pb.regatta_pb2 import (
    DeleteRangeRequest,
    PutRequest,
    PutResponse,
    RangeRequest,
    RangeResponse,
    ResetRequest,
    TxnRequest,
)
from testing import processes
from testing.daemon import KV, Certificate
from testing.prerequisites import needs_curl
from testing.waiting import TIMEOUT_S
from tests.integration.daemon.raw_http2 import H2, frame
from tests.integration.daemon.scrape import scrape
from tests.integration.daemon.tables import ZERO, Table, op_range
from tests.integration.daemon.watches import Watch
from tests.integration.workers.processes import Node, end_all_processes

pytestmark = pytest.mark.long

WRITES = int(os.environ.get("REGATTA_WORKER_WRITES", "1500"))
TABLE = b"table"


def range_request(key: bytes, **options: object) -> bytes:
    return RangeRequest(table=TABLE, key=key, **options).SerializeToString()  # type: ignore[arg-type]


def put(connection: H2, key: bytes, value: bytes) -> int:
    """Write a key over *connection*; return the revision."""
    request = PutRequest(table=TABLE, key=key, value=value).SerializeToString()
    headers, body = connection.ask("/regatta.v1.KV/Put", frame(request))
    assert headers["grpc-status"] == "0", headers
    return PutResponse.FromString(body[5:]).header.revision


def get(connection: H2, key: bytes) -> bytes | None:
    """Read a key over *connection*, linearizably as the official clients do."""
    headers, body = connection.ask(
        "/regatta.v1.KV/Range", frame(range_request(key, linearizable=True))
    )
    assert headers["grpc-status"] == "0", headers
    kvs = RangeResponse.FromString(body[5:]).kvs
    return kvs[0].value if kvs else None


def drop(connection: H2) -> None:
    """Close a connection that has failed.

    With OpenSSL 3.5, Python leaves a broken pipe in the error queue, where the next connection
    finds it. Provoking any OpenSSL error clears the queue.
    """
    connection.socket.close()
    with suppress(ssl.SSLError):
        ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_verify_locations(cadata=b"no certificate")


def test_connections_are_spread_over_node_and_reader_processes(node: Node) -> None:
    assert len(node.connections()) == 3


def test_stream_limit_applies_to_node_and_reader_processes(
    tmp_path: Path, certificate: Certificate
) -> None:
    node = Node(tmp_path, certificate, "--api.workers=1", "--api.max-concurrent-streams=7")
    try:
        node.start()
        node.wait_for_workers(1)
        for connection in node.connections().values():
            put(connection, b"key", b"value")
            assert connection.client.remote_settings[ngh2.Setting.MAX_CONCURRENT_STREAMS] == 7
    finally:
        node.kill_9()


def test_write_through_one_process_is_immediately_visible_to_all(node: Node) -> None:
    connections = list(node.connections().values())
    chance = random.Random(1)
    for number in range(WRITES):
        writer, reader = chance.sample(connections, 2)
        value = b"%d" % number
        put(writer, b"key", value)
        assert get(reader, b"key") == value


def test_table_creation_and_reset_are_immediately_visible(node: Node) -> None:
    connections = list(node.connections().values())
    chance = random.Random(2)
    for number in range(WRITES // 20):
        writer, reader = chance.sample(connections, 2)
        name = b"table %d" % (number % 10)
        request = PutRequest(table=name, key=b"k", value=b"%d" % number).SerializeToString()
        assert writer.ask("/regatta.v1.KV/Put", frame(request))[0]["grpc-status"] == "0"
        asked = RangeRequest(table=name, key=b"k").SerializeToString()
        headers, body = reader.ask("/regatta.v1.KV/Range", frame(asked))
        assert headers["grpc-status"] == "0"
        response = RangeResponse.FromString(body[5:])
        assert response.kvs[0].value == b"%d" % number
        assert response.header.raft_term > 0
        assert response.header.raft_leader_id == 1
        if number % 10 == 9:
            reset = ResetRequest().SerializeToString()
            path = "/regatta.v1.Maintenance/Reset"
            assert writer.ask(path, frame(reset))[0]["grpc-status"] == "0"
            headers, body = reader.ask("/regatta.v1.KV/Range", frame(asked))
            assert (headers["grpc-status"], RangeResponse.FromString(body[5:]).count) == ("0", 0)


def test_reads_are_fresh_while_processes_are_killed(node: Node) -> None:
    connections = node.connections()
    chance = random.Random(3)
    stale = read = killed = 0
    for number in range(WRITES):
        if number % (WRITES // 5) == WRITES // 10:
            victim = chance.choice(node.worker_pids)
            os.kill(victim, signal.SIGKILL)
            killed += 1
        value = b"%d" % number
        while True:
            writer = connections[node.process_id]
            pid = chance.choice(list(connections))
            try:
                put(writer, b"key", value)
                stale += get(connections[pid], b"key") != value
                read += 1
                break
            except (OSError, AssertionError):
                if pid == node.process_id:
                    raise
                drop(connections.pop(pid))
        if len(connections) == 1 and number % 50 == 0:
            node.wait_for_workers(2)
            connections |= node.connections()
    assert (stale, read) == (0, WRITES)
    assert killed == 5
    node.wait_for_workers(2)
    assert node.stderr.count("died (signal 9)") == 5


REQUESTS: dict[str, tuple[str, bytes]] = {
    "a key": ("KV/Range", range_request(b"k05")),
    "a missing key": ("KV/Range", range_request(b"none")),
    "a range": ("KV/Range", range_request(b"k", range_end=b"l")),
    "a large range": ("KV/Range", range_request(b"k", range_end=b"m")),
    "a count": ("KV/Range", range_request(ZERO, range_end=ZERO, count_only=True)),
    "all pages": ("KV/IterateRange", range_request(ZERO, range_end=ZERO)),
    "no table": ("KV/Range", RangeRequest(table=b"none", key=b"k").SerializeToString()),
    "no key": ("KV/Range", RangeRequest(table=TABLE).SerializeToString()),
    "a negative limit": ("KV/Range", range_request(b"k", limit=-1)),
    "a long key": ("KV/Range", range_request(b"k" * 1025)),
    "a malformed message": ("KV/Range", b"\xff"),
    "a put without a key": ("KV/Put", PutRequest(table=TABLE).SerializeToString()),
    "a truncated delete": (
        "KV/DeleteRange",
        DeleteRangeRequest(table=TABLE, key=b"none").SerializeToString()[:-1],
    ),
    "a transaction that reads": (
        "KV/Txn",
        TxnRequest(table=TABLE, success=[op_range(b"k", b"l")]).SerializeToString(),
    ),
    "no method": ("KV/Nothing", b""),
    "no service": ("Nothing/Range", b""),
}


def test_all_processes_return_identical_responses(node: Node) -> None:
    connections = node.connections()
    own = connections[node.process_id]
    for number in range(20):
        put(own, b"k%02d" % number, b"v" * 100)
    for number in range(5):
        put(own, b"l%02d" % number, b"v" * 1_500_000)
    for name, (method, message) in REQUESTS.items():
        path = f"/regatta.v1.{method}"
        responses = [connection.ask(path, frame(message)) for connection in connections.values()]
        assert all(response == responses[0] for response in responses), name


@pytest.mark.parametrize(
    "more",
    [
        (b"x-name", b"caf\xc3\xa9 \xff"),
        (b"x-data-bin", b"not base 64"),
        (b"x-data-bin", b"AAE"),
        (b"x+name", b"v"),
        (b"client-api-version", b"1"),
        (b"grpc-timeout", b"5S"),
        (b"user-agent", b"grpc-go/1.0"),
    ],
)
def test_unusual_headers_are_accepted(node: Node, more: tuple[bytes, bytes]) -> None:
    for connection in node.connections().values():
        request = PutRequest(table=TABLE, key=b"k", value=b"v").SerializeToString()
        headers, _ = connection.ask("/regatta.v1.KV/Put", frame(request), more=[more])
        assert headers["grpc-status"] == "0", headers
        headers, body = connection.ask("/v1/kv/range", b"{}", "application/json", more=[more])
        assert (headers[":status"], b"table must be set" in body) == ("400", True)


@needs_curl
def test_all_processes_return_identical_rest_responses_over_http1_and_http2(
    node: Node, certificate: Certificate
) -> None:
    Table(KV(node.channel()), TABLE).put(b"k", b"v")
    for version in ("--http2", "--http1.1"):
        for path, body in (
            ("v1/kv/range", '{"table":"dGFibGU=","key":"aw=="}'),
            ("v1/kv/range", '{"table":"dGFibGU=","key":"bm8="}'),
            ("v1/kv/range", '{"table":"dGFibGU='),
            ("v1/kv/range?text=1", '{"table":"dGFibGU=","key":"eA==","rangeEnd":"eA=="}'),
            ("v1/kv/deleterange", '{"table_text":"missing","key_text":"k"}'),
            ("nowhere?x=1", "{}"),
        ):
            found = set()
            for _ in range(12):
                command = ["curl", "-sS", "-m", "20", version, "-w", "\n%{http_code}", "-d", body]
                command += ["--cacert", str(certificate.certificate_path)]
                url = f"https://localhost:{node.port}/{path}"
                found.add(subprocess.run([*command, url], capture_output=True, check=True).stdout)
            assert len(found) == 1, found
            json.loads(found.pop().rpartition(b"\n")[0])


def test_forwarded_call_keeps_deadline_and_can_be_cancelled(node: Node) -> None:
    connections = node.connections()
    del connections[node.process_id]
    channels = []
    for _ in range(40):
        channel = node.channel()
        channels.append(channel)
        calls = KV(channel)
        table = Table(calls, TABLE)
        table.put(b"k", b"v" * 1_500_000)
        with Watch(channel, TABLE, timeout=0.01) as watch, pytest.raises(grpc.RpcError) as caught:
            list(watch.call)
        assert caught.value.code() == grpc.StatusCode.DEADLINE_EXCEEDED
        pages = calls.iterate_range(
            RangeRequest(table=TABLE, key=ZERO, range_end=ZERO), timeout=TIMEOUT_S
        )
        next(pages)
        pages.cancel()
        assert table.range(b"k").count == 1
    for channel in channels:
        channel.close()


def test_dead_process_is_restarted_and_keeps_its_counters(node: Node) -> None:
    connections = node.connections()
    own = connections.pop(node.process_id)
    put(own, b"k", b"v")
    for connection in connections.values():
        for _ in range(10):
            assert get(connection, b"k") == b"v"
    labels = {"grpc_type": "unary", "grpc_service": "regatta.v1.KV", "grpc_method": "Range"}
    counted = scrape(node)("grpc_server_handled_total", grpc_code="OK", **labels)
    assert counted == 20.0
    assert scrape(node)("grpc_server_handling_seconds_count", **labels) == 20.0
    before = tuple(node.worker_pids)
    for pid in before:
        os.kill(pid, signal.SIGKILL)
    node.wait_for_workers(2, other_than=before)
    again = node.connections()
    for connection in again.values():
        assert get(connection, b"k") == b"v"
    assert scrape(node)("grpc_server_handled_total", grpc_code="OK", **labels) == counted + 3


@pytest.mark.parametrize("end", [Node.kill_9, Node.stop])
def test_reader_processes_exit_with_node(node: Node, end: Callable[[Node], object]) -> None:
    end_all_processes(node, end)
    assert " died (" not in node.stderr
    node.start()
    assert len(node.wait_for_workers(2)) == 2


def test_calls_in_flight_finish_during_shutdown(node: Node) -> None:
    connections = node.connections()
    put(connections[node.process_id], b"k", b"v" * 1_000_000)
    connection = next(made for pid, made in connections.items() if pid != node.process_id)
    headers = [
        (b":method", b"POST"),
        (b":scheme", b"https"),
        (b":authority", b"localhost"),
        (b":path", b"/regatta.v1.KV/Range"),
        (b"content-type", b"application/grpc"),
    ]
    stream = connection.client.send_request(headers)
    connection.socket.sendall(connection.client.data_to_send())
    time.sleep(0.2)
    os.kill(node.process_id, signal.SIGTERM)
    time.sleep(0.5)
    connection.client.send_data(stream, frame(range_request(b"k")), end_stream=True)
    response = b""
    while b"grpc-status" not in response and len(response) < 1_000_000:
        if data := connection.client.data_to_send():
            connection.socket.sendall(data)
        received = connection.socket.recv(65536)
        assert received
        connection.client.receive_data(received)
        response += received
    connection.socket.close()
    assert node._process is not None
    assert node._process.wait(TIMEOUT_S) == 0
    node._process = None


def test_port_is_not_shared_with_another_node(
    node: Node, tmp_path: Path, certificate: Certificate
) -> None:
    (tmp_path / "other").mkdir()
    other = Node(tmp_path / "other", certificate, "--api.workers=2")
    other.port = node.port
    other.launch()
    assert other._process is not None
    assert other._process.wait(TIMEOUT_S) == 1
    assert f"regatta: cannot listen on 127.0.0.1:{node.port}" in other.stderr
    other._process = None


@needs_curl
@pytest.mark.parametrize("scheme", ["unix", "unixs"])
def test_unix_socket_is_shared_with_reader_processes(
    tmp_path: Path, certificate: Certificate, scheme: str
) -> None:
    path = tmp_path / "api.sock"
    node = Node(tmp_path, certificate, "--api.workers=2", f"--api.address={scheme}://{path}")
    node.launch()
    try:
        node.wait_for_workers(2)
        command = ["curl", "-sS", "-m", "10", "--unix-socket", str(path)]
        command += ["--cacert", str(certificate.certificate_path)]
        protocol = "https" if scheme == "unixs" else "http"
        for number in range(30):
            body = f'{{"table":"dGFibGU=","key":"aw==","value":"{number:02d}=="}}'
            url = f"{protocol}://localhost/v1/kv"
            subprocess.run([*command, "-d", body, f"{url}/put"], check=True, capture_output=True)
            body = '{"table":"dGFibGU=","key":"aw=="}'
            read = subprocess.run([*command, "-d", body, f"{url}/range"], capture_output=True)
            assert b'"count":"1"' in read.stdout
        assert node.stop() == 0
        assert not path.exists()
    finally:
        node.kill_9()


@pytest.mark.parametrize("value", ["-1", "257", "two"])
def test_invalid_worker_count_is_rejected(
    tmp_path: Path, certificate: Certificate, value: str
) -> None:
    node = Node(tmp_path, certificate, f"--api.workers={value}")
    node.launch()
    assert node._process is not None
    assert node._process.wait(TIMEOUT_S) == 2
    assert "api.workers" in node.stderr
    assert "Traceback" not in node.stderr
    node._process = None


def test_idle_reader_processes_sleep(node: Node) -> None:
    # The harness has checked the node's health; gRPC's threads never fully sleep after that.
    asked = tuple(node.worker_pids)
    for pid in asked:
        os.kill(pid, signal.SIGKILL)
    node.wait_for_workers(2, other_than=asked)
    time.sleep(1.0)
    before = [processes.voluntary_switches(pid) for pid in node.worker_pids]
    time.sleep(5.0)
    after = [processes.voluntary_switches(pid) for pid in node.worker_pids]
    assert all(later - earlier <= 2 for earlier, later in zip(before, after, strict=True))
