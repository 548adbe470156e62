"""Forwarding from a reader process to its node: per client, within limits, and byte for byte."""

import asyncio
import json
import os
import re
import ssl
from collections.abc import Callable, Iterator
from contextlib import ExitStack, suppress
from pathlib import Path

import ngh2
import pytest
import uvloop

from regatta.base import limits
from regatta.base.http2 import Call
from regatta.pb.regatta_pb2 import DeleteRangeRequest, PutRequest, RangeRequest
from regatta.server.net import listen
from regatta.server.net.client_identity import Peer
from regatta.server.workers.forward import CallForwarder
from testing.daemon import FIXED_WINDOWS, KV, Certificate
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.daemon.raw_http2 import connected, frame
from tests.integration.daemon.tables import ZERO, Table
from tests.integration.daemon.watches import Watch
from tests.integration.workers.forwarding import (
    LONG,
    PUT,
    TABLE,
    begin,
    by_the_process,
    flush,
    put,
    put_beside_open_calls,
)
from tests.integration.workers.processes import Node


@pytest.fixture(scope="module")
def one(tmp_path_factory: pytest.TempPathFactory, certificate: Certificate) -> Iterator[Node]:
    """A running daemon with one reader process."""
    made = Node(tmp_path_factory.mktemp("node"), certificate, "--api.workers=1")
    made.start()
    made.wait_for_workers(1)
    yield made
    made.kill_9()


@pytest.mark.long
def test_unfinished_calls_do_not_block_other_clients(one: Node) -> None:
    put_beside_open_calls(one)


@pytest.mark.long
def test_unread_responses_do_not_block_other_clients(one: Node) -> None:
    other = by_the_process(one)
    for _ in range(8):
        assert put(other, value=b"v" * 1_000_000) == "0"
    attacker = by_the_process(one)
    scan = RangeRequest(table=TABLE, key=ZERO, range_end=ZERO).SerializeToString()
    (worker,) = one.worker_pids
    before = resident_mib(worker)
    for _ in range(300):
        begin(attacker, b"/regatta.v1.KV/IterateRange", frame(scan), end=True)
    flush(attacker)
    for _ in range(20):
        assert put(other) == "0"
    assert resident_mib(worker) - before < 64
    attacker.socket.close()


@pytest.mark.long
def test_unread_watches_do_not_block_their_connection(one: Node) -> None:
    for _ in range(8):  # the kernel chooses the process of each connection
        with one.channel(options=FIXED_WINDOWS) as channel, ExitStack() as stack:
            table = Table(KV(channel), TABLE)
            table.put(b"other")
            watches = [stack.enter_context(Watch(channel, TABLE, key=b"w")) for _ in range(40)]
            for watch in watches:
                watch.next()
            revisions = [table.put(b"w", os.urandom(300_000)).header.revision for _ in range(3)]
            assert table.range(b"w").count == 1
            for watch in watches:
                assert [change[0] for change in watch.changes(revisions[-1])] == revisions


def resident_mib(pid: int) -> float:
    """Return the anonymous resident memory of a process, in MiB."""
    rows = dict(line.split(":", 1) for line in Path(f"/proc/{pid}/status").read_text().splitlines())
    return int(rows["RssAnon"].split()[0]) / 1024


@pytest.mark.long
def test_very_long_timeout_is_accepted(one: Node) -> None:
    connection = by_the_process(one)
    assert put(connection, LONG) == "0"
    rest = connection.ask("/v1/kv/range", b'{"table":"dGFibGU=","key":"aw=="}', None, more=[LONG])
    assert rest[0][":status"] == "200"


@pytest.mark.smoke
def test_large_messages_pass_both_ways(one: Node) -> None:
    connection = by_the_process(one)
    value = bytes(range(256)) * 8192
    assert put(connection, value=value) == "0"
    read = RangeRequest(table=TABLE, key=b"k", linearizable=True, range_end=b"l")
    headers, body = connection.ask("/regatta.v1.KV/Range", frame(read.SerializeToString()))
    assert headers["grpc-status"] == "0"
    assert value in body
    body = json.dumps({"table": "dGFibGU=", "key": "a2s=", "value": "A" * 1_000_000}).encode()
    assert connection.ask("/v1/kv/put", body, None)[0][":status"] == "200"
    headers, body = connection.ask("/v1/kv/range", b'{"table":"dGFibGU=","key":"a2s="}', None)
    assert headers[":status"] == "200"
    assert "A" * 1_000_000 in body.decode()


@pytest.mark.long
@pytest.mark.parametrize("coding", ["gzip", "snappy", "zstd"])
def test_node_compresses_forwarded_responses(one: Node, coding: str) -> None:
    connection = by_the_process(one)
    assert put(connection, value=b"v" * 500_000) == "0"
    read = RangeRequest(table=TABLE, key=b"k", linearizable=True, range_end=b"l")
    headers, body = connection.ask(
        "/regatta.v1.KV/Range", frame(read.SerializeToString()), coding=coding
    )
    assert (headers["grpc-status"], headers["grpc-encoding"], body[0]) == ("0", coding, 1)
    assert len(body) < 100_000


@pytest.mark.long
def test_client_disconnect_closes_its_relay_connection(one: Node) -> None:
    (worker,) = one.worker_pids
    connection = by_the_process(one)
    before = sockets_of(worker)
    connections = [by_the_process(one) for _ in range(3)]
    for made in connections:
        begin(made, b"/regatta.v1.KV/Put", frame(PUT), end=False)
        assert put(made) == "0"
    new = sockets_of(worker) - before  # sockets of earlier clients may still be closing
    assert len(new) == 6
    for made in connections:
        made.socket.close()
    wait_until(lambda: not sockets_of(worker) & new, "the sockets to close")
    assert put(connection) == "0"


def sockets_of(pid: int) -> set[str]:
    """Return the sockets that a process has open, each with its inode number."""
    found = set()
    for entry in Path(f"/proc/{pid}/fd").iterdir():
        with suppress(OSError):
            found.add(str(entry.readlink()))
    return {name for name in found if name.startswith("socket:")}


@pytest.mark.long
def test_stream_reset_is_forwarded(one: Node) -> None:
    connection = by_the_process(one)
    streams = [begin(connection, b"/regatta.v1.KV/Put", frame(PUT), end=False) for _ in range(900)]
    flush(connection)
    for stream in streams:
        connection.client.reset_stream(stream, ngh2.ErrorCode.CANCEL)
    flush(connection)
    for _ in range(3):
        for _ in range(300):
            begin(connection, b"/regatta.v1.KV/Put", frame(PUT), end=False)
        assert put(connection) == "0"


@pytest.mark.long
def test_forwarded_invalid_request_gets_same_error_as_direct_one(one: Node) -> None:
    connections = one.connections()
    for body in (b"", frame(PUT) + frame(PUT), frame(PUT, flag=1), frame(b"\xff")):
        responses = [made.ask("/regatta.v1.KV/Put", body) for made in connections.values()]
        assert responses[0] == responses[1]
        assert responses[0][0]["grpc-status"] != "0"
    for path in ("/v1/kv/put", "/nowhere"):
        responses = [made.ask(path, b"{", None) for made in connections.values()]
        assert responses[0] == responses[1]


def test_client_may_forward_at_most_as_many_calls_as_remain_free(tmp_path: Path) -> None:
    forwarder = CallForwarder(tmp_path / "socket", set())
    mine = 0
    while forwarder.has_space(mine):
        mine += 1
        forwarder.count += 1
    assert mine == limits.relayed_calls_max // 2
    for others in range(1, 10):
        taken = 0
        while forwarder.has_space(taken):
            taken += 1
            forwarder.count += 1
        assert taken > 0, others


@pytest.mark.parametrize(
    "peer",
    [Peer(), Peer("10.0.0.1:4711"), Peer("[fe80::1%eth0]:1", 'a "b"\n\x00\u20ac' + "c" * 200)],
)
def test_node_receives_identity_of_forwarded_client(tmp_path: Path, peer: Peer) -> None:
    async def scenario() -> tuple[Peer, ...]:
        heard: list[Peer] = []

        def connect(client: Peer) -> Callable[[Call], None]:
            heard.append(client)
            return lambda call: call.respond(200, [], b"")

        node = await listen(tmp_path / "socket", 0, None, None, connect)
        node.is_relayed = True
        forwarder = CallForwarder(tmp_path / "socket", set())
        worker = await listen("127.0.0.1", 0, None, None, lambda _: forwarder.connection(peer))
        async with asyncio.timeout(TIMEOUT_S):
            reader, writer = await asyncio.open_connection(*worker.addresses[0])
            writer.write(b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n")
            assert await reader.readline() == b"HTTP/1.1 200 OK\r\n"
        writer.close()
        await worker.stop(0)
        await node.stop(0)
        return tuple(heard)

    (heard,) = uvloop.run(scenario())
    assert (heard, heard.common_name) == (peer, peer.common_name)


@pytest.mark.long
def test_reader_process_rejects_cross_site_requests(one: Node) -> None:
    connection = by_the_process(one)
    read = frame(RangeRequest(table=TABLE, key=b"k").SerializeToString())
    assert put(connection) == "0"
    for more in ((b"origin", b"https://evil.example"), (b"sec-fetch-site", b"cross-site")):
        assert put(connection, more) == "7"
        assert connection.ask("/regatta.v1.KV/Range", read, more=(more,))[0]["grpc-status"] == "7"
    assert connection.ask("/regatta.v1.KV/Range", read)[0]["grpc-status"] == "0"
    connection.socket.close()


def http1_by_the_process(node: Node) -> ssl.SSLSocket:
    """Return a new HTTP/1.1 connection that the reader process has accepted."""
    while True:
        connection = connected(node, "http/1.1")
        if node.process_of(connection.getsockname()[1]) != node.process_id:
            return connection
        connection.close()


@pytest.mark.long
def test_reader_process_sends_100_continue(one: Node) -> None:
    body = json.dumps({"table": "dGFibGU=", "key": "aw==", "value": "dg=="}).encode()
    connection = http1_by_the_process(one)
    connection.sendall(
        b"POST /v1/kv/put HTTP/1.1\r\nHost: localhost\r\nExpect: 100-continue\r\n"
        b"Content-Length: %d\r\n\r\n" % len(body)
    )
    assert connection.recv(100) == b"HTTP/1.1 100 Continue\r\n\r\n"
    connection.sendall(body)
    assert connection.recv(100).startswith(b"HTTP/1.1 200 OK\r\n")
    connection.close()
    over_http2 = by_the_process(one)
    expect = (b"expect", b"100-continue")
    headers, _ = over_http2.ask("/v1/kv/put", body, "application/json", more=[expect])
    assert headers[":status"] == "200"
    over_http2.socket.close()


@pytest.mark.long
def test_log_names_client_that_created_or_emptied_table(one: Node) -> None:
    for number, connection in enumerate(one.connections().values()):
        client = f"127.0.0.1:{connection.socket.getsockname()[1]}"
        table = b"new \xff\xc2\x9b%d" % number  # invalid UTF-8, and a terminal control character
        whole = DeleteRangeRequest(table=table, key=ZERO, range_end=ZERO).SerializeToString()
        made = PutRequest(table=table, key=b"k", value=b"v").SerializeToString()
        for path, request in (
            ("/regatta.v1.KV/Put", made),
            ("/regatta.v1.KV/DeleteRange", whole),
            ("/regatta.v1.Maintenance/Reset", b""),
        ):
            assert connection.ask(path, frame(request))[0]["grpc-status"] == "0"
        connection.socket.close()
        shown = rf"new \xff\u009b{number}"
        one.wait_for_line(f"{client} requested a reset, tables to empty: ")
        assert f"{client} is emptying table {shown}\n" in one.stderr
        (created,) = re.findall(rf"created table {re.escape(shown)} .*\n", one.stderr)
        assert created.endswith(f" for {client}\n")
    over_http1 = http1_by_the_process(one)
    client = f"127.0.0.1:{over_http1.getsockname()[1]}"
    over_http1.sendall(b"POST /v1/maintenance/reset HTTP/1.1\r\nHost: localhost\r\n\r\n")
    assert over_http1.recv(100).startswith(b"HTTP/1.1 200 OK\r\n")
    over_http1.close()
    one.wait_for_line(f"{client} requested a reset")
