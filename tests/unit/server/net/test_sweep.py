"""Connections that hold memory for too long, or too much of it, are closed, and no others."""

import asyncio
from collections.abc import Callable, Iterator

import ngh2
import pytest
import uvloop

from regatta.base.http2 import memory_state, set_memory_max
from regatta.base.limits import KIB, MIB
from testing.waiting import TIMEOUT_S, wait_until_async
from tests.unit.server.net.nodes import node, run_on_virtual_time

CALL = [
    (b":method", b"POST"),
    (b":scheme", b"http"),
    (b":authority", b"localhost"),
    (b":path", b"/test/Call"),
    (b"content-type", b"application/grpc"),
    (b"te", b"trailers"),
]


class Client:
    """An HTTP/2 client that reads everything that arrives."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.reader, self.writer = reader, writer
        self.h2 = ngh2.Connection(ngh2.Role.CLIENT)
        self.h2.initiate_connection({})
        self.events: list[ngh2.Event] = []
        self.over = asyncio.get_running_loop().create_task(self._read())

    @classmethod
    async def connect(cls, port: int) -> "Client":
        return cls(*await asyncio.open_connection("127.0.0.1", port))

    def send(self, body: bytes, *, end: bool) -> int:
        stream = self.h2.send_request(CALL)
        self.h2.send_data(stream, body, end_stream=end)
        self._flush()
        return stream

    async def response_to(self, message: bytes) -> bytes:
        stream = self.send(b"\0" + len(message).to_bytes(4, "big") + message, end=True)
        events: list[ngh2.Event] = []

        def is_closed() -> bool:
            assert not self.over.done()
            events.extend(self.take(stream))
            return any(isinstance(event, ngh2.StreamClosed) for event in events)

        await wait_until_async(is_closed)
        return b"".join(event.data for event in events if isinstance(event, ngh2.DataReceived))[5:]

    def take(self, stream: int) -> Iterator[ngh2.Event]:
        for event in self.events[:]:
            if getattr(event, "stream_id", None) == stream:
                self.events.remove(event)
                yield event

    def goaways(self) -> list[int]:
        return [event.error_code for event in self.events if isinstance(event, ngh2.GoAwayReceived)]

    def close(self) -> None:
        self.writer.close()
        self.over.cancel()

    async def _read(self) -> None:
        while data := await self.reader.read(1 << 16):
            self.h2.receive_data(data)
            self.events += self.h2.events()
            self._flush()

    def _flush(self) -> None:
        while data := self.h2.data_to_send():
            self.writer.write(data)


def test_timer_runs_only_while_calls_are_unfinished() -> None:
    async def scenario() -> None:
        async with node() as n:
            sweeper = n.listener.sweeper
            client = await Client.connect(n.port)
            assert not sweeper.is_scheduled
            stream = client.send(b"\0\0\0\0\x05", end=False)
            await wait_until_async(lambda: sweeper.is_scheduled)
            sweeper.sweep()
            assert sweeper.is_scheduled
            client.h2.send_data(stream, b"hello", end_stream=True)
            client._flush()
            await wait_until_async(lambda: n.listener.stream_count == 0)
            await wait_until_async(lambda: not sweeper.is_scheduled)
            assert await client.response_to(b"again") == b"again"
            client.send(b"\0\0\0\0\x05", end=False)
            await wait_until_async(lambda: n.listener.stream_count == 1)
            client.close()
            await wait_until_async(lambda: not sweeper.is_scheduled)

    run_on_virtual_time(scenario())


@pytest.fixture
def memory() -> Iterator[Callable[[int], None]]:
    whole = memory_state()["max"]
    yield set_memory_max
    set_memory_max(whole)


def test_connections_with_most_memory_are_closed_first(
    memory: Callable[[int], None],
) -> None:
    memory_max = 4 * MIB
    held_bytes = 50 * KIB

    async def scenario() -> None:
        before = memory_state()
        memory(memory_max + before["received"] + before["unsent"] + before["making"])
        async with node() as n:
            honest = await Client.connect(n.port)
            holders: list[Client] = []
            message = b"\0" + held_bytes.to_bytes(4, "big") + bytes(held_bytes - 1)
            for _ in range(20):
                holder = await Client.connect(n.port)
                holders.append(holder)
                for _ in range(10):
                    holder.send(message, end=False)
                assert await honest.response_to(b"hello") == b"hello"
                await asyncio.sleep(0)
            await wait_until_async(lambda: any(holder.over.done() for holder in holders))
            state = memory_state()
            assert state["received"] - before["received"] < 1.5 * memory_max
            assert state["evictions"] > before["evictions"]
            ended = [holder for holder in holders if holder.over.done()]
            assert all(
                holder.goaways() in ([ngh2.ErrorCode.ENHANCE_YOUR_CALM], []) for holder in ended
            )
            assert any(holder.goaways() for holder in ended)
            assert await honest.response_to(b"still here") == b"still here"
            for client in (honest, *holders):
                client.close()
        await wait_until_async(lambda: memory_state()["received"] == before["received"])

    uvloop.run(asyncio.wait_for(scenario(), TIMEOUT_S))
