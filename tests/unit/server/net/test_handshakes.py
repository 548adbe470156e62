"""TLS handshakes begin one at a time."""

import asyncio
import socket
from collections.abc import Callable, Coroutine
from contextlib import ExitStack, suppress
from typing import Any

import pytest
import uvloop

from regatta.server.net.handshakes import HandshakeQueue
from testing.waiting import TIMEOUT_S

Pair = tuple[socket.socket, socket.socket]


@pytest.fixture
def pairs() -> Any:
    with ExitStack() as stack:
        made = [socket.socketpair() for _ in range(6)]
        for pair in made:
            for end in pair:
                stack.enter_context(end)
        yield made


def run(scenario: Callable[[], Coroutine[Any, Any, None]]) -> None:
    uvloop.run(asyncio.wait_for(scenario(), TIMEOUT_S))


def test_one_handshake_begins_per_iteration(pairs: list[Pair]) -> None:
    async def scenario() -> None:
        handshakes = HandshakeQueue()
        tasks = [asyncio.create_task(handshakes.wait(own)) for own, _ in pairs]
        await asyncio.sleep(0)
        *speaking, silent = tasks
        for _, peer in pairs[:-1]:
            peer.send(b"hello")
        counts = [0]
        while counts[-1] < len(speaking):
            await asyncio.sleep(0)
            counts.append(sum(task.done() for task in tasks))
            assert counts[-1] - counts[-2] <= 1
        assert not silent.done()
        silent.cancel()
        with suppress(asyncio.CancelledError):
            await silent

    run(scenario)


def test_closed_connections_delay_no_handshake(pairs: list[Pair]) -> None:
    async def scenario() -> None:
        handshakes = HandshakeQueue()
        tasks = [asyncio.create_task(handshakes.wait(own)) for own, _ in pairs]
        await asyncio.sleep(0)
        for _, peer in pairs:
            peer.send(b"hello")
        while not tasks[0].done():
            await asyncio.sleep(0)
        for task, (own, _) in zip(tasks[1:-1], pairs[1:-1], strict=True):
            task.cancel()
            own.close()
        await tasks[-1]
        ends = await asyncio.gather(*tasks, return_exceptions=True)
        assert [type(end) for end in ends[1:-1]] == [asyncio.CancelledError] * 4

    run(scenario)
