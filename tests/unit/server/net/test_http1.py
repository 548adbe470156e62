"""HTTP/1.1 over sockets: large bodies, pipelining, half-close and idle connections."""

import asyncio
import http.client
import socket
import ssl
from contextlib import closing
from pathlib import Path

import pytest
import uvloop

from regatta.base import clock, limits
from regatta.base.http2 import Call, memory_state, set_memory_max
from regatta.base.limits import KIB, MIB
from regatta.server.net import tls_context
from testing import virtual_time
from testing.h1peer import parse_responses, request
from testing.waiting import TIMEOUT_S, wait_until_async
from tests.unit.server.net.nodes import echo, node, run_on_virtual_time, run_without_timeouts

HEAD = b"POST / HTTP/1.1\r\nHost: localhost\r\n"
READ_BYTES = 128 * KIB  # of a connection, in one iteration of the event loop
CLOSE_TIMEOUT_S = 2.0  # for a response after the client has closed its side
LINGER_S = 10.0  # for a client to finish sending a rejected request


def received() -> int:
    return int(memory_state()["received"])


async def until_received(least: int, most: int) -> None:
    await wait_until_async(lambda: least <= received() <= most)


def test_partial_bodies_are_counted_and_largest_are_evicted() -> None:
    async def scenario() -> None:
        before, whole = received(), memory_state()["max"]
        async with node() as n:
            peers = [await asyncio.open_connection("127.0.0.1", n.port) for _ in range(8)]
            # Buffers count with their capacity, which is at most the announced size.
            partial = HEAD + b"Content-Length: %d\r\n\r\n" % MIB + bytes(MIB - 1)
            for _, writer in peers[:2]:
                writer.write(partial)
            await until_received(before + 2 * MIB, before + 2 * MIB + 8 * KIB)
            peers[0][1].close()
            await until_received(before + MIB, before + MIB + 4 * KIB)
            set_memory_max(4 * MIB)
            try:
                for _, writer in peers[2:]:
                    writer.write(partial)
                await wait_until_async(lambda: n.listener.connection_count <= 4)
                assert received() <= 5 * MIB
            finally:
                set_memory_max(whole)
            for _, writer in peers:
                writer.close()
            await until_received(before, before)

    uvloop.run(asyncio.wait_for(scenario(), TIMEOUT_S))


def test_body_in_tiny_chunks_does_not_block_event_loop() -> None:
    chunks = 20 * READ_BYTES // len(b"1\r\nx\r\n")

    async def scenario() -> None:
        async with node() as n:
            reader, writer = await asyncio.open_connection("127.0.0.1", n.port)
            writer.write(HEAD + b"Transfer-Encoding: chunked\r\n\r\n")
            writer.write(b"1\r\nx\r\n" * chunks + b"0\r\n\r\n")

            async def read_body() -> bytes:
                await reader.readuntil(b"h1:")
                return await reader.readexactly(chunks)

            iterations = 0
            response = asyncio.create_task(read_body())
            while not response.done():
                iterations += 1
                await asyncio.sleep(0)
            assert iterations >= 20
            assert response.result() == b"x" * chunks
            writer.close()

    uvloop.run(asyncio.wait_for(scenario(), TIMEOUT_S))


def test_nothing_is_parsed_after_a_malformed_request() -> None:
    async def scenario() -> None:
        async with node() as n:
            reader, writer = await asyncio.open_connection("127.0.0.1", n.port)
            writer.write(b"GET / HTTP/1.1\r\n" + b"a: b\r\n" * 200_000)
            response = await reader.read()
            assert response.startswith(b"HTTP/1.1 431 Request Header Fields Too Large\r\n")
            assert response.count(b"HTTP/") == 1
            writer.close()

    uvloop.run(asyncio.wait_for(scenario(), TIMEOUT_S))


@pytest.mark.parametrize(
    ("expected", "response"),
    [
        (b"100-continue", b"HTTP/1.1 100 Continue\r\n\r\n"),
        (b"100-Continue", b"HTTP/1.1 100 Continue\r\n\r\n"),
        (b"200-ok", b"HTTP/1.1 417 Expectation Failed\r\n"),
    ],
)
def test_expect_header_gets_response_before_body(expected: bytes, response: bytes) -> None:
    async def scenario() -> None:
        async with node() as n:
            reader, writer = await asyncio.open_connection("127.0.0.1", n.port)
            for _ in range(2):
                writer.write(HEAD + b"Expect: " + expected + b"\r\nContent-Length: 4\r\n\r\n")
                assert await reader.readexactly(len(response)) == response
                if b" 417 " in response:
                    break
                writer.write(b"body")
                assert (await reader.readuntil(b"h1:body")).startswith(b"HTTP/1.1 200 OK\r\n")
            writer.close()

    uvloop.run(asyncio.wait_for(scenario(), TIMEOUT_S))


@pytest.mark.long
def test_pipelined_requests_are_served_in_order_after_half_close() -> None:
    bodies = [b"%d" % number for number in range(5000)]

    def later(call: Call) -> None:
        asyncio.get_running_loop().call_soon(echo, call)

    async def scenario() -> None:
        for on_call in (echo, later):
            async with node(on_call=on_call) as n:
                reader, writer = await asyncio.open_connection("127.0.0.1", n.port)
                writer.write(b"".join(request(b"POST", body=body) for body in bodies))
                writer.write_eof()
                found = parse_responses(await reader.read())
                assert [one.body.removeprefix(b"h1:") for one in found] == bodies
                writer.close()

    run_without_timeouts(scenario())


@pytest.mark.long
def test_client_that_does_not_read_is_not_read_from() -> None:
    count, body, calls = 400, bytes(100 * KIB), list[Call]()

    def note(call: Call) -> None:
        calls.append(call)
        echo(call)

    async def scenario() -> None:
        before = received()
        async with node(on_call=note) as n:
            reader, writer = await asyncio.open_connection("127.0.0.1", n.port)
            writer.write(request(b"POST", body=body) * count)
            await asyncio.sleep(1)  # until nothing moves
            assert 0 < len(calls) < count // 2
            assert received() - before < MIB
            writer.write(request(b"GET", b"/", b"Connection: close"))
            assert len(parse_responses(await reader.read())) == count + 1
            writer.close()

    run_on_virtual_time(scenario())


@pytest.mark.long
def test_slow_client_gets_last_response_before_close(certificate: tuple[Path, Path]) -> None:
    def respond(call: Call) -> None:
        call.respond(200, [], bytes(int(call.path[1:])))

    async def scenario() -> None:
        # For some of these sizes, the end of the response is in the transport when it is closed.
        sizes, readers = range(128 * KIB, 2 * MIB, 48 * KIB), []
        async with node(tls_context(*certificate), on_call=respond) as n:
            for size in sizes:
                plain = socket.socket()
                plain.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 64 * KIB)
                plain.connect(("127.0.0.1", n.port))
                reader, writer = await asyncio.open_connection(
                    sock=plain, ssl=ssl._create_unverified_context(), server_hostname="localhost"
                )
                writer.write(request(b"GET", b"/%d" % size, b"Connection: close"))
                readers.append((reader, writer))
            await asyncio.sleep(limits.response_idle_s_max / 2)
            for size, (reader, writer) in zip(sizes, readers, strict=True):
                assert len((await reader.read()).partition(b"\r\n\r\n")[2]) == size
                writer.close()

    run_on_virtual_time(scenario())


def test_connections_with_waiting_requests_are_evicted() -> None:
    calls: list[Call] = []

    async def scenario() -> None:
        before, whole = received(), memory_state()["max"]
        async with node(on_call=calls.append) as n:
            peers = [await asyncio.open_connection("127.0.0.1", n.port) for _ in range(20)]
            for _, writer in peers[:-1]:
                writer.write(request() * (100 * KIB // len(request())))
            await asyncio.sleep(3 * limits.sweep_interval_s)
            assert received() - before > MIB
            set_memory_max(before + MIB)
            try:
                peers[-1][1].write(request())
                await asyncio.sleep(limits.sweep_interval_s)
                assert received() - before <= MIB
            finally:
                set_memory_max(whole)
            assert not calls[-1].cancelled
            for _, writer in peers:
                writer.close()

    run_on_virtual_time(scenario())


def test_disconnect_cancels_request() -> None:
    calls: list[Call] = []

    async def scenario() -> None:
        async with node(on_call=calls.append) as n:
            _, writer = await asyncio.open_connection("127.0.0.1", n.port)
            writer.write(request())
            await wait_until_async(lambda: calls)
            writer.close()  # the server cannot tell this from a half-close
            await asyncio.sleep(CLOSE_TIMEOUT_S - 0.001)
            assert not calls[0].cancelled
            await asyncio.sleep(0.002)
            assert (calls[0].cancelled, n.listener.connection_count) == (True, 0)

    run_on_virtual_time(scenario())


@pytest.mark.parametrize("encrypted", [False, True])
@pytest.mark.parametrize(
    ("headers", "is_chunked", "status"),
    [
        ({}, False, 413),
        ({}, True, 413),
        ({"X": "x" * limits.http1_head_bytes_max}, False, 431),
        ({"Expect": "200-ok"}, False, 417),
        ({"Transfer-Encoding": "gzip"}, False, 400),
    ],
    ids=["413", "413 chunked", "431", "417", "400"],
)
@pytest.mark.quick_cases(2)
def test_client_that_reads_only_after_sending_gets_the_error(
    certificate: tuple[Path, Path],
    encrypted: bool,
    headers: dict[str, str],
    is_chunked: bool,
    status: int,
) -> None:
    def post(port: int) -> int:
        client = http.client.HTTPConnection("127.0.0.1", port, timeout=TIMEOUT_S)
        if encrypted:
            context = ssl.create_default_context(cafile=certificate[0])
            client = http.client.HTTPSConnection(
                "localhost", port, timeout=TIMEOUT_S, context=context
            )
        with closing(client):
            client.request(
                "POST", "/", [bytes(MIB)] * 24 if is_chunked else bytes(24 * MIB), headers
            )
            return client.getresponse().status

    async def scenario() -> None:
        async with node(tls_context(*certificate) if encrypted else None) as n:
            assert await asyncio.to_thread(post, n.port) == status

    run_without_timeouts(scenario())


def test_rejected_body_is_discarded_for_a_limited_time() -> None:
    async def scenario() -> None:
        before = received()
        async with node() as n:
            reader, writer = await asyncio.open_connection("127.0.0.1", n.port)
            writer.write(HEAD + b"Content-Length: %d\r\n\r\n" % (100 * MIB))
            assert [response.status for response in parse_responses(await reader.read())] == [413]
            writer.write(bytes(MIB))
            await asyncio.sleep(LINGER_S - 0.001)
            assert (n.listener.connection_count, received()) == (1, before)
            await asyncio.sleep(0.002)
            assert n.listener.connection_count == 0
            writer.close()

    run_on_virtual_time(scenario())


def test_connection_is_closed_when_idle_but_not_during_a_request() -> None:
    calls: list[Call] = []

    async def scenario() -> None:
        async with node(on_call=calls.append) as n:
            reader, writer = await asyncio.open_connection("127.0.0.1", n.port)
            writer.write(request())
            await asyncio.sleep(2.5 * limits.http1_idle_s_max)
            echo(calls[0])
            await reader.readuntil(b"h1:")
            start_s = clock.monotonic()
            await asyncio.sleep(limits.http1_idle_s_max / 2)
            writer.write(b"\r\n")
            assert await reader.read() == b""
            assert clock.monotonic() - start_s == pytest.approx(limits.http1_idle_s_max, abs=0.1)
            writer.close()

    virtual_time.run(scenario())
