"""The connections of the admin port, which depend on private members of aiohttp."""

import ast
import asyncio
import inspect
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import uvloop
from aiohttp import web
from aiohttp.web_protocol import RequestHandler

from regatta.server.admin.http1 import Http1Protocol, read_bytes
from testing.waiting import TIMEOUT_S


async def echo(request: web.BaseRequest) -> web.Response:
    return web.Response(body=await request.read())


@asynccontextmanager
async def connection() -> AsyncIterator[tuple[asyncio.StreamReader, asyncio.StreamWriter]]:
    loop, server = asyncio.get_running_loop(), web.Server(echo)
    port = await loop.create_server(lambda: Http1Protocol(server, loop), "127.0.0.1", 0)
    reader, writer = await asyncio.open_connection(*port.sockets[0].getsockname())
    try:
        yield reader, writer
    finally:
        writer.close()
        port.close()
        await server.shutdown(0)


def test_body_in_tiny_chunks_does_not_block_event_loop() -> None:

    async def scenario() -> None:
        chunks = 20 * read_bytes // 16
        async with connection() as (reader, writer):
            writer.write(
                b"POST / HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n"
            )
            writer.write(b"1\r\nx\r\n" * chunks + b"0\r\n\r\n")
            iterations = 0
            response = asyncio.create_task(reader.readuntil(b"x" * chunks))
            while not response.done():
                iterations += 1
                await asyncio.sleep(0)
            assert iterations >= 20
            assert response.result().startswith(b"HTTP/1.1 200 OK\r\n")

    uvloop.run(asyncio.wait_for(scenario(), TIMEOUT_S))


def test_nothing_is_parsed_after_a_malformed_request() -> None:

    async def scenario() -> None:
        async with connection() as (reader, writer):
            writer.write(b"GET / HTTP/1.1\r\n" + b"a: b\r\n" * 2000)
            response = await reader.read()
            assert response.startswith(b"HTTP/1.0 400 Bad Request\r\n")
            assert response.count(b"HTTP/") == 1

    uvloop.run(asyncio.wait_for(scenario(), TIMEOUT_S))


def test_aiohttp_has_all_private_members_that_are_used() -> None:
    """If a new version lacks any of them, keep the upper version bound in pyproject.toml."""

    async def scenario() -> None:
        used = {
            node.attr
            for node in ast.walk(ast.parse(inspect.getsource(Http1Protocol)))
            if isinstance(node, ast.Attribute) and node.attr.startswith("_") and node.attr[1] != "_"
        }
        needed = {"_loop", "_messages", "_reading_paused", "_request_count"}
        assert used - vars(Http1Protocol).keys() == needed
        handler = RequestHandler(web.Server(echo), loop=asyncio.get_running_loop(), read_bufsize=1)
        assert [name for name in sorted(needed) if not hasattr(handler, name)] == []
        assert "resume_parser" in inspect.signature(handler.resume_reading).parameters

    uvloop.run(asyncio.wait_for(scenario(), TIMEOUT_S))
