"""Calls handled in Python start a few at a time, and connections take turns."""

import asyncio

from regatta.base import limits
from regatta.server.api.service import Policy
from tests.unit.server.api.peer import Peer, Response, router_of
from tests.unit.server.api.services import Data, Kinds, Store, Upkeep

together_max = limits.calls_begun_together_max
busy_max = limits.connection_busy_calls_max


class Noted:
    """A handler that records which calls have started, and responds when released."""

    def __init__(self):
        self.begun: list[bytes] = []
        self.go = asyncio.Event()

    async def __call__(self, request, context):
        self.begun.append(request.data)
        await self.go.wait()
        return request


def peers(count: int) -> tuple[Noted, list[Peer]]:
    kinds = Kinds()
    kinds.unary = held = Noted()
    router = router_of(Store(), Upkeep(), kinds)
    return held, [Peer(router) for _ in range(count)]


def ask(peer: Peer, name: bytes, count: int = 1) -> list[Response]:
    request = Data(data=name).SerializeToString()
    return [peer.call("/tests.Kinds/Unary", request) for _ in range(count)]


async def iterations(count: int) -> None:
    for _ in range(count):
        await asyncio.sleep(0)


async def responded(held: Noted, *calls: Response) -> None:
    held.go.set()
    for call in calls:
        assert (await call.end()).status == (0, "")


async def test_iteration_starts_few_calls_and_connections_alternate():
    held, (one, other) = peers(2)
    calls = ask(one, b"one", 100) + ask(other, b"other", 3)
    await iterations(1)
    assert held.begun == [b"one"] * together_max
    await iterations(8)
    # A later client with a few calls does not wait for all the earlier calls.
    assert held.begun.count(b"other") == 3
    assert len(held.begun) < 103
    await responded(held, *calls)
    one.close()
    other.close()


async def test_concurrent_calls_per_connection_are_limited():
    held, (one, other) = peers(2)
    calls = ask(one, b"one", busy_max + 20)
    await iterations(100)
    assert len(held.begun) == busy_max
    calls += ask(other, b"other")
    await iterations(4)
    assert held.begun[-1] == b"other"
    await responded(held, *calls)
    one.close()
    other.close()


async def test_call_reset_while_queued_never_starts():
    held, (one,) = peers(1)
    calls = ask(one, b"one", busy_max)
    late = ask(one, b"late", 3)
    await iterations(100)
    late[0].reset()
    late[1].reset()
    await responded(held, *calls, late[2])
    assert held.begun.count(b"late") == 1
    one.close()


async def test_long_lived_streams_do_not_count_towards_limit():
    held = Noted()

    async def watch(request, context):
        yield request
        await held.go.wait()

    kinds = Kinds(ServerStream=Policy(None))
    kinds.unary, kinds.server_stream = held, watch
    one = Peer(router_of(Store(), Upkeep(), kinds))
    request = Data(data=b"w").SerializeToString()
    calls = [one.call("/tests.Kinds/ServerStream", request) for _ in range(busy_max + 1)]
    calls += ask(one, b"one")
    await iterations(200)
    assert held.begun == [b"one"]
    await responded(held, *calls)
    one.close()


async def test_closing_connection_drops_queued_calls():
    held, (one,) = peers(1)
    ask(one, b"one", busy_max + 100)
    await iterations(2)
    one.close()
    await iterations(100)
    assert len(held.begun) <= 3 * together_max


async def test_requests_completed_together_are_admitted_over_several_iterations():
    held, (one, other) = peers(2)
    calls = [one.call("/tests.Kinds/Unary", end=False) for _ in range(100)]
    await iterations(100)
    message = Data(data=b"one").SerializeToString()
    for call in calls:
        body = b"\0" + len(message).to_bytes(4, "big") + message
        one.client.send_data(call.stream_id, body, end_stream=True)
    one.pump()
    calls += ask(other, b"other")
    await iterations(8)
    assert b"other" in held.begun
    assert len(held.begun) < 50
    await responded(held, *calls)
    assert len(held.begun) == 101
    one.close()
    other.close()
