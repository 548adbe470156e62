"""A slow or paused client gets the last response of a drained connection."""

import asyncio
import socket
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import pytest

from regatta.base import clock
from regatta.base.http2 import Call
from regatta.server.net import Listener, listen
from testing import h2peer, http2_frames as h2
from testing.waiting import wait_until_async
from tests.unit.server.net.nodes import run_on_virtual_time

AGE_S, SEND_TIMEOUT_S = 30, 10
# In the kernel's buffer alone, and also in the transport's.
SIZES = [100_000, 400_000]
HTTP1_REQUEST = b"GET / HTTP/1.1\r\nhost: x\r\n\r\n"
HTTP2_REQUEST = (
    h2.PREFACE
    + h2.initial_window(h2.WINDOW_MAX)
    + h2.window_update(0, h2.WINDOW_MAX - h2.WINDOW_DEFAULT)
    + h2.frame(h2.HEADERS, 1, h2.header_block(b"/t/Call"), h2.END_HEADERS)
    + h2.frame(h2.DATA, 1, h2peer.frame(b"x"), h2.END_STREAM)
)
REQUESTS = [pytest.param(HTTP1_REQUEST, id="http1"), pytest.param(HTTP2_REQUEST, id="http2")]


@asynccontextmanager
async def expired_call(sent: bytes) -> AsyncIterator[tuple[Listener, socket.socket, Call]]:
    """Yield a listener, a client with a small buffer, and the last call of its connection."""
    calls: list[Call] = []
    listener = await listen("127.0.0.1", 0, None, None, lambda peer: calls.append, lambda: AGE_S)
    with socket.socket() as client:
        client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 16_384)
        client.connect(listener.addresses[0])
        client.sendall(sent)
        client.setblocking(False)
        await wait_until_async(lambda: calls)
        await asyncio.sleep(AGE_S + 15)
        yield listener, client, calls[0]
    await listener.stop(1)


def respond(call: Call, size: int) -> None:
    if call.is_grpc:
        call.send_message(b"~" * size)
        call.finish()
    else:
        call.respond(200, [], b"~" * size)


@pytest.mark.parametrize("sent", REQUESTS)
@pytest.mark.parametrize("size", SIZES)
@pytest.mark.parametrize("stops", [False, True])
def test_paused_client_gets_the_whole_response(sent: bytes, size: int, stops: bool) -> None:
    async def scenario() -> None:
        loop = asyncio.get_running_loop()
        async with expired_call(sent) as (listener, client, call):
            respond(call, size)
            stopping = asyncio.ensure_future(listener.stop(30) if stops else asyncio.sleep(0))
            await asyncio.sleep(SEND_TIMEOUT_S - 1)
            client.send(h2.window_update(0, 1))  # a closed socket would respond with a reset
            received = bytearray()
            while data := await loop.sock_recv(client, 1 << 20):
                received += data
            assert received.count(b"~") >= size
            await stopping

    run_on_virtual_time(scenario())


@pytest.mark.parametrize("sent", REQUESTS)
def test_client_that_never_reads_delays_stop_for_a_limited_time(sent: bytes) -> None:
    async def scenario() -> None:
        async with expired_call(sent) as (listener, _, call):
            respond(call, SIZES[0])
            start = clock.monotonic()
            await listener.stop(30)
            assert clock.monotonic() - start == pytest.approx(SEND_TIMEOUT_S + 0.5)

    run_on_virtual_time(scenario())
