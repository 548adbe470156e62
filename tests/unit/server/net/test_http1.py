"""HTTP/1.1 bodies that are large, numerous, or split into tiny chunks."""

import asyncio

import pytest
import uvloop

from regatta.base.http2 import memory_state, set_memory_max
from regatta.base.limits import KIB, MIB
from testing.waiting import TIMEOUT_S, wait_until_async
from tests.unit.server.net.nodes import node

HEAD = b"POST / HTTP/1.1\r\nHost: localhost\r\n"
READ_BYTES = 128 * KIB  # of a connection, in one iteration of the event loop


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
            answer = asyncio.create_task(read_body())
            while not answer.done():
                iterations += 1
                await asyncio.sleep(0)
            assert iterations >= 20
            assert answer.result() == b"x" * chunks
            writer.close()

    uvloop.run(asyncio.wait_for(scenario(), TIMEOUT_S))


def test_nothing_is_parsed_after_a_malformed_request() -> None:
    async def scenario() -> None:
        async with node() as n:
            reader, writer = await asyncio.open_connection("127.0.0.1", n.port)
            writer.write(b"GET / HTTP/1.1\r\n" + b"a: b\r\n" * 200_000)
            answer = await reader.read()
            assert answer.startswith(b"HTTP/1.1 431 Request Header Fields Too Large\r\n")
            assert answer.count(b"HTTP/") == 1
            writer.close()

    uvloop.run(asyncio.wait_for(scenario(), TIMEOUT_S))


@pytest.mark.parametrize(
    ("expected", "told"),
    [
        (b"100-continue", b"HTTP/1.1 100 Continue\r\n\r\n"),
        (b"100-Continue", b"HTTP/1.1 100 Continue\r\n\r\n"),
        (b"200-ok", b"HTTP/1.1 417 Expectation Failed\r\n"),
    ],
)
def test_expect_header_gets_response_before_body(expected: bytes, told: bytes) -> None:
    async def scenario() -> None:
        async with node() as n:
            reader, writer = await asyncio.open_connection("127.0.0.1", n.port)
            for _ in range(2):
                writer.write(HEAD + b"Expect: " + expected + b"\r\nContent-Length: 4\r\n\r\n")
                assert await reader.readexactly(len(told)) == told
                if b" 417 " in told:
                    break
                writer.write(b"body")
                assert (await reader.readuntil(b"h1:body")).startswith(b"HTTP/1.1 200 OK\r\n")
            writer.close()

    uvloop.run(asyncio.wait_for(scenario(), TIMEOUT_S))
