"""Connections beyond the limit, and requests over HTTP/1.1 that are never complete."""

import asyncio
import contextlib
import gc
import resource
import socket
import ssl
import time
from collections.abc import Callable, Coroutine, Iterator
from pathlib import Path
from typing import Any

import pytest
import uvloop

from regatta import limits
from regatta.net import Bounds
from regatta.net import tls_context
from testing.waiting import TIMEOUT_S
from testing.waiting import wait_until_async
from tests.net.nodes import node

REQUEST = b"POST /v1/x HTTP/1.1\r\nHost: localhost\r\nContent-Length: 5\r\n\r\nhello"
PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + b"\0\0\0\4\0\0\0\0\0"
LIMIT_S = 0.5  # in place of many seconds; what is compared is several times longer

Streams = tuple[asyncio.StreamReader, asyncio.StreamWriter]


def run(scenario: Callable[[], Coroutine[Any, Any, None]]) -> None:
    uvloop.run(asyncio.wait_for(scenario(), TIMEOUT_S))


async def closed(reader: asyncio.StreamReader) -> bytes:
    """Return what comes until the other side closes."""
    with contextlib.suppress(ConnectionResetError):
        return await reader.read()
    return b""


async def ask(streams: Streams) -> bytes:
    """Send a request, and return the first line of its answer."""
    streams[1].write(REQUEST)
    line = await streams[0].readline()
    await streams[0].readuntil(b"h1:hello")
    return line


def test_the_longest_idle_connection_is_displaced() -> None:
    async def scenario() -> None:
        async with node(bounds=Bounds(connections=3, streams=10)) as n:
            first, second, third = [
                await asyncio.open_connection("127.0.0.1", n.port) for _ in range(3)
            ]
            for streams in (first, second, third, first):
                assert b" 200 " in await ask(streams)
                await asyncio.sleep(0.02)  # a clock that is read quickly is late by some of these
            fourth = await asyncio.open_connection("127.0.0.1", n.port)
            assert b" 200 " in await ask(fourth)
            assert await closed(second[0]) == b""
            for streams in (first, third, fourth):
                assert b" 200 " in await ask(streams)
            assert n.listener.slots.displaced_count == 1
            for streams in (first, second, third, fourth):
                streams[1].close()

    run(scenario)


# A request over HTTP/2 whose body is yet to come: :method POST, :path /v1/x, :scheme, :authority.
HALF_HTTP2 = PREFACE + bytes.fromhex("00000c 01 04 00000001 83 04052f76312f78 86 41016c")


@pytest.mark.parametrize(
    "half",
    [b"POST /v1/x HTTP/1.1\r\nHost: localhost\r\nX: ", REQUEST[:-1], b"P", HALF_HTTP2],
    ids=["headers", "body", "method", "http2"],
)
def test_a_connection_with_half_a_request_may_be_displaced(half: bytes) -> None:
    async def scenario() -> None:
        async with node(bounds=Bounds(connections=2, streams=10)) as n:
            silent = await asyncio.open_connection("127.0.0.1", n.port)
            silent[1].write(half)
            good = await asyncio.open_connection("127.0.0.1", n.port)
            await asyncio.sleep(0.02)  # a clock that is read quickly is late by some of these
            assert b" 200 " in await ask(good)
            newcomer = await asyncio.open_connection("127.0.0.1", n.port)
            assert b" 200 " in await ask(newcomer)
            await closed(silent[0])
            assert b" 200 " in await ask(good)
            for streams in (silent, good, newcomer):
                streams[1].close()

    run(scenario)


def test_a_displaced_http2_connection_gets_a_goaway() -> None:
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


def test_a_handshake_that_is_displaced_leaves_nothing(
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
    gc.collect()  # a task whose fault nobody has seen tells of it then
    assert not caplog.records


@pytest.fixture
def few_descriptors() -> Iterator[int]:
    """Let this process have only a few more files open."""
    before = resource.getrlimit(resource.RLIMIT_NOFILE)
    probe = socket.socket()
    most = probe.fileno() + 60
    probe.close()
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, before[1]))
    yield most
    resource.setrlimit(resource.RLIMIT_NOFILE, before)


def test_accepting_pauses_without_descriptors(
    few_descriptors: int, caplog: pytest.LogCaptureFixture
) -> None:
    async def scenario() -> None:
        async with node() as n:
            clients: list[socket.socket] = []
            with contextlib.suppress(OSError):
                while True:
                    client = socket.socket()
                    client.connect(("127.0.0.1", n.port))
                    clients.append(client)
            await asyncio.sleep(0.1)
            used = time.process_time()
            await asyncio.sleep(0.5)
            assert time.process_time() - used < 0.25
            for client in clients:
                client.close()
            streams = await asyncio.open_connection("127.0.0.1", n.port)
            assert b" 200 " in await ask(streams)
            streams[1].close()

    run(scenario)
    assert "can't accept connections for now" in caplog.text


@pytest.mark.parametrize(
    "head", [b"", b"POST /v1/x HTTP/1.1\r\nHost: localhost\r\nX: ", REQUEST + b"POST /v1/x HTT"]
)
def test_slow_headers_time_out(head: bytes) -> None:
    async def scenario() -> None:
        async with node() as n:
            n.listener.first_bytes_timeout_s = n.listener.headers_s_max = LIMIT_S
            reader, writer = await asyncio.open_connection("127.0.0.1", n.port)
            writer.write(head)

            async def drip() -> None:
                while True:
                    writer.write(b"P")
                    await asyncio.sleep(0.05)

            dripping = asyncio.create_task(drip())
            begun_s = time.monotonic()
            await closed(reader)
            assert time.monotonic() - begun_s < 10
            dripping.cancel()
            writer.close()

    run(scenario)


def test_a_stalled_body_times_out(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "request_idle_s_max", LIMIT_S)

    async def scenario() -> None:
        async with node() as n:
            reader, writer = await asyncio.open_connection("127.0.0.1", n.port)
            writer.write(REQUEST[:-1])
            assert b" 408 " in await reader.readline()
            writer.close()

    run(scenario)


@pytest.mark.parametrize("encrypted", [False, True])
def test_an_unread_answer_times_out(certificate: tuple[Path, Path], encrypted: bool) -> None:
    async def scenario() -> None:
        async with node(tls_context(*certificate) if encrypted else None) as n:
            n.listener.answer_idle_s_max = LIMIT_S
            client = socket.create_connection(("127.0.0.1", n.port))
            if encrypted:
                context = ssl._create_unverified_context()
                client = await asyncio.to_thread(context.wrap_socket, client)
            body = bytes(8 * limits.MIB)
            head = REQUEST.partition(b"Content-Length")[0]
            head += b"Content-Length: %d\r\n\r\n" % len(body)
            await asyncio.to_thread(client.sendall, head + body)
            await wait_until_async(lambda: n.listener.connection_count != 0)
            await wait_until_async(lambda: not n.listener.connection_count)
            client.close()

    run(scenario)


def test_a_slow_body_does_not_time_out(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "request_idle_s_max", 2 * LIMIT_S)
    monkeypatch.setattr(limits, "body_progress_bytes_min", 10)
    size = 100

    async def scenario() -> None:
        async with node() as n:
            reader, writer = await asyncio.open_connection("127.0.0.1", n.port)
            head = REQUEST.partition(b"Content-Length")[0]
            writer.write(head + b"Content-Length: %d\r\n\r\n" % size)
            for _ in range(size // 10):
                writer.write(bytes(10))
                await asyncio.sleep(LIMIT_S / 4)
            assert b" 200 " in await reader.readline()
            writer.close()

    run(scenario)
