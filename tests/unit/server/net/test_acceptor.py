"""Connections beyond the limit, and HTTP/1.1 requests that are never completed."""

import asyncio
import contextlib
import gc
import os
import resource
import socket
import ssl
from collections.abc import Callable, Coroutine, Iterator
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest
import uvloop

from regatta.base import clock, limits
from regatta.server.net import Bounds, acceptor, tls_context
from regatta.server.net.listener import first_bytes_timeout_s
from testing import virtual_time
from testing.waiting import TIMEOUT_S, wait_until_async
from tests.unit.server.net.nodes import Node, node, run_on_virtual_time

REQUEST = b"POST /v1/x HTTP/1.1\r\nHost: localhost\r\nContent-Length: 5\r\n\r\nhello"
HALF_HEADERS = b"POST /v1/x HTTP/1.1\r\nHost: localhost\r\nX: "
DRIP_S = 0.3  # between the bytes of a slow client
PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + b"\0\0\0\4\0\0\0\0\0"

Streams = tuple[asyncio.StreamReader, asyncio.StreamWriter]


def run(scenario: Callable[[], Coroutine[Any, Any, None]]) -> None:
    uvloop.run(asyncio.wait_for(scenario(), TIMEOUT_S))


async def closed(reader: asyncio.StreamReader) -> bytes:
    """Return all data received until the other side closes."""
    with contextlib.suppress(ConnectionResetError):
        return await reader.read()
    return b""


async def ask(streams: Streams) -> bytes:
    """Send a request, and return the first line of its response."""
    streams[1].write(REQUEST)
    line = await streams[0].readline()
    await streams[0].readuntil(b"h1:hello")
    return line


def test_longest_idle_connection_is_displaced() -> None:
    async def scenario() -> None:
        async with node(bounds=Bounds(connections=3, streams=10)) as n:
            first, second, third = [
                await asyncio.open_connection("127.0.0.1", n.port) for _ in range(3)
            ]
            for streams in (first, second, third, first):
                assert b" 200 " in await ask(streams)
                await asyncio.sleep(1)
            fourth = await asyncio.open_connection("127.0.0.1", n.port)
            assert b" 200 " in await ask(fourth)
            assert await closed(second[0]) == b""
            for streams in (first, third, fourth):
                assert b" 200 " in await ask(streams)
            assert n.listener.slots.displaced_count == 1
            for streams in (first, second, third, fourth):
                streams[1].close()

    run_on_virtual_time(scenario())


# A request over HTTP/2 whose body is yet to come: :method POST, :path /v1/x, :scheme, :authority.
HALF_HTTP2 = PREFACE + bytes.fromhex("00000c 01 04 00000001 83 04052f76312f78 86 41016c")


@pytest.mark.parametrize(
    "half",
    [HALF_HEADERS, REQUEST[:-1], b"P", HALF_HTTP2],
    ids=["headers", "body", "method", "http2"],
)
def test_connection_with_partial_request_can_be_displaced(half: bytes) -> None:
    async def scenario() -> None:
        async with node(bounds=Bounds(connections=2, streams=10)) as n:
            silent = await asyncio.open_connection("127.0.0.1", n.port)
            silent[1].write(half)
            good = await asyncio.open_connection("127.0.0.1", n.port)
            await asyncio.sleep(1)
            assert b" 200 " in await ask(good)
            newcomer = await asyncio.open_connection("127.0.0.1", n.port)
            assert b" 200 " in await ask(newcomer)
            await closed(silent[0])
            assert b" 200 " in await ask(good)
            for streams in (silent, good, newcomer):
                streams[1].close()

    run_on_virtual_time(scenario())


def test_displaced_http2_connection_gets_goaway() -> None:
    async def scenario() -> None:
        async with node(bounds=Bounds(connections=1, streams=10)) as n:
            first = await asyncio.open_connection("127.0.0.1", n.port)
            first[1].write(PREFACE)
            await first[0].readexactly(9)
            second = await asyncio.open_connection("127.0.0.1", n.port)
            assert b" 200 " in await ask(second)
            goaway = 7
            assert bytes([goaway, 0, 0, 0, 0, 0]) in await closed(first[0])
            first[1].close()
            second[1].close()

    run(scenario)


@pytest.mark.long
def test_displaced_handshake_leaks_nothing(
    monkeypatch: pytest.MonkeyPatch,
    certificate: tuple[Path, Path],
    caplog: pytest.LogCaptureFixture,
) -> None:
    monkeypatch.setattr(limits, "handshakes_max", 4)

    async def scenario() -> None:
        async with node(tls_context(*certificate)) as n:
            slots = n.listener.slots
            waiting = [await asyncio.open_connection("127.0.0.1", n.port) for _ in range(9)]
            await wait_until_async(lambda: slots.displaced_count >= 5)
            assert slots.handshake_count == slots.count == 4
            for reader, _ in waiting[:5]:
                assert await closed(reader) == b""
            for _, writer in waiting:
                writer.close()
            await wait_until_async(lambda: not slots.count)

    run(scenario)
    gc.collect()  # makes tasks with unretrieved exceptions log them
    assert not caplog.records


@pytest.fixture
def few_descriptors() -> Iterator[int]:
    """Limit this process to a few more open files."""
    before = resource.getrlimit(resource.RLIMIT_NOFILE)
    gc.collect()  # or descriptors that earlier tests have leaked could be freed during the test
    # Not from the lowest free descriptor: earlier tests may have left gaps below open ones.
    most = max(map(int, os.listdir("/proc/self/fd"))) + 60
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, before[1]))
    yield most
    resource.setrlimit(resource.RLIMIT_NOFILE, before)


@pytest.mark.long
def test_accepting_pauses_without_descriptors(
    few_descriptors: int, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    attempts = Mock(wraps=acceptor.check_descriptors)
    monkeypatch.setattr(acceptor, "check_descriptors", attempts)

    async def scenario() -> None:
        async with node() as n:
            clients: list[socket.socket] = []
            with contextlib.suppress(OSError):
                while True:
                    client = socket.socket()
                    client.connect(("127.0.0.1", n.port))
                    clients.append(client)
            clients.pop().close()  # the virtual loop needs one descriptor to read /proc
            await asyncio.sleep(10.5 * acceptor.pause_s)
            assert attempts.call_count == 1 + 10
            for client in clients:
                client.close()
            streams = await asyncio.open_connection("127.0.0.1", n.port)
            assert b" 200 " in await ask(streams)
            streams[1].close()

    run_on_virtual_time(scenario())
    assert "temporarily cannot accept connections" in caplog.text


@pytest.mark.parametrize(
    ("head", "expected_s"),
    [
        (b"", first_bytes_timeout_s),
        # The timeout starts with the next sweep.
        (HALF_HEADERS, limits.sweep_interval_s + limits.headers_s_max),
        (REQUEST + HALF_HEADERS, limits.sweep_interval_s + limits.headers_s_max),
    ],
    ids=["method", "headers", "pipelined"],
)
def test_slow_headers_time_out(head: bytes, expected_s: float) -> None:
    async def scenario() -> None:
        async with node() as n:
            reader, writer = await asyncio.open_connection("127.0.0.1", n.port)
            writer.write(head)

            async def drip() -> None:
                while True:
                    writer.write(b"P")
                    await asyncio.sleep(DRIP_S)

            dripping = asyncio.create_task(drip())
            begun_s = clock.monotonic()
            await closed(reader)
            assert clock.monotonic() - begun_s == pytest.approx(expected_s)
            dripping.cancel()
            writer.close()

    run_on_virtual_time(scenario())


def test_stalled_body_times_out() -> None:
    async def scenario() -> None:
        async with node() as n:
            reader, writer = await asyncio.open_connection("127.0.0.1", n.port)
            writer.write(REQUEST[:-1])
            begun_s = clock.monotonic()
            assert b" 408 " in await reader.readline()
            assert clock.monotonic() - begun_s == pytest.approx(
                limits.sweep_interval_s + limits.request_idle_s_max
            )
            writer.close()

    run_on_virtual_time(scenario())


async def request_large_response(n: Node, *, encrypted: bool) -> socket.socket:
    """Return a client that has requested more than the socket buffers hold."""
    client = socket.create_connection(("127.0.0.1", n.port))
    if encrypted:
        context = ssl._create_unverified_context()
        client = await asyncio.to_thread(context.wrap_socket, client)
    await wait_until_async(lambda: n.listener.connection_count)
    body = bytes(8 * limits.MIB)
    head = REQUEST.partition(b"Content-Length")[0]
    head += b"Content-Length: %d\r\n\r\n" % len(body)
    await asyncio.to_thread(client.sendall, head + body)
    return client


@pytest.mark.parametrize("encrypted", [False, True])
def test_unread_response_times_out(certificate: tuple[Path, Path], encrypted: bool) -> None:
    async def scenario() -> None:
        async with node(tls_context(*certificate) if encrypted else None) as n:
            with await request_large_response(n, encrypted=encrypted):
                await asyncio.sleep(limits.response_idle_s_max)
                assert n.listener.connection_count == 1
                # One sweep notices the stall, and a later one closes the connection.
                await asyncio.sleep(3 * limits.sweep_interval_s)
                assert n.listener.connection_count == 0

    run_on_virtual_time(scenario())


@pytest.mark.long
@pytest.mark.parametrize("encrypted", [False, True])
def test_unread_response_times_out_on_uvloop(
    certificate: tuple[Path, Path], encrypted: bool
) -> None:
    async def scenario() -> None:
        async with node(tls_context(*certificate) if encrypted else None) as n:
            n.listener.response_idle_s_max = 0.5
            with await request_large_response(n, encrypted=encrypted):
                await wait_until_async(lambda: not n.listener.connection_count)

    run(scenario)


def test_slow_body_does_not_time_out() -> None:
    chunk = bytes(limits.body_progress_bytes_min)
    size = 3 * len(chunk)

    async def scenario() -> None:
        async with node() as n:
            reader, writer = await asyncio.open_connection("127.0.0.1", n.port)
            head = REQUEST.partition(b"Content-Length")[0]
            writer.write(head + b"Content-Length: %d\r\n\r\n" % size)
            for _ in range(3):
                await asyncio.sleep(0.99 * limits.request_idle_s_max)
                writer.write(chunk)
            assert b" 200 " in await reader.readline()
            writer.close()

    run_on_virtual_time(scenario())


@contextlib.contextmanager
def burst(port: int, count: int) -> Iterator[list[socket.socket]]:
    """Open connections that all send a request before the event loop runs again."""
    with contextlib.ExitStack() as stack:
        address = "127.0.0.1", port
        peers = [stack.enter_context(socket.create_connection(address)) for _ in range(count)]
        for peer in peers:
            # Plain HTTP waits in the same queue as a handshake, and needs no second round trip.
            peer.sendall(REQUEST)
            peer.shutdown(socket.SHUT_WR)
            peer.setblocking(False)
        yield peers


async def assert_served(peers: list[socket.socket]) -> None:
    for peer in peers:
        assert b" 400 " in await asyncio.get_running_loop().sock_recv(peer, 1024)


def test_burst_beyond_handshake_limit_waits_to_be_accepted(
    monkeypatch: pytest.MonkeyPatch, certificate: tuple[Path, Path]
) -> None:
    monkeypatch.setattr(limits, "handshakes_max", 48)

    async def scenario() -> None:
        async with node(tls_context(*certificate)) as n:
            with burst(n.port, 120) as peers:
                await assert_served(peers)
            assert n.listener.slots.displaced_count == 0

    run(scenario)


def client_hello() -> bytes:
    sent = ssl.MemoryBIO()
    client = ssl.create_default_context().wrap_bio(ssl.MemoryBIO(), sent, server_hostname="node")
    with pytest.raises(ssl.SSLWantReadError):
        client.do_handshake()
    return sent.read()


def test_no_handshake_begins_for_a_peer_that_has_given_up(certificate: tuple[Path, Path]) -> None:
    async def scenario() -> None:
        loop = asyncio.get_running_loop()
        async with node(tls_context(*certificate)) as n:
            address = "127.0.0.1", n.port
            with (
                socket.create_connection(address) as gone,
                socket.create_connection(address) as live,
            ):
                for peer in gone, live:
                    peer.sendall(client_hello())
                    peer.setblocking(False)
                gone.shutdown(socket.SHUT_WR)
                assert await loop.sock_recv(live, 1) == b"\x16"  # a handshake record
                with pytest.raises(ConnectionResetError):  # the greeting was not even read
                    await loop.sock_recv(gone, 1)
                assert n.listener.slots.count == 1

    run(scenario)


def test_wait_for_busy_node_does_not_count_towards_handshake_timeout(
    certificate: tuple[Path, Path],
) -> None:
    async def scenario() -> None:
        async with node(tls_context(*certificate)) as n:
            with burst(n.port, 40) as peers:
                responses = asyncio.create_task(assert_served(peers))
                while not responses.done():
                    virtual_time.advance(acceptor.handshake_timeout_s / 10)
                    await asyncio.sleep(0)
                await responses

    run_on_virtual_time(scenario())
