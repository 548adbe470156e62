"""A client that closes its side gets its responses, and a client that has left holds nothing."""

import asyncio
import gc
import socket
from collections.abc import Awaitable, Callable
from functools import partial
from pathlib import Path

import pytest

from regatta.base import limits
from regatta.base.http2 import Call
from regatta.base.limits import MIB
from regatta.server.net import tls_context
from regatta.server.net._protocol import Connection
from regatta.server.net.half_close import HalfClose
from testing.h1peer import parse_responses, request
from testing.h2peer import frame, http_headers, request_headers
from testing.half_close import Ending, HalfClosed, Http2Requests
from testing.waiting import wait_until_async
from tests.unit.server.net.nodes import Node, echo, node, run_on_virtual_time

CLOSE_TIMEOUT_S, RESULT_TIMEOUT_S = 2.0, 10.0
LARGE = bytes(range(256)) * (8 * MIB // 256)
GET = http_headers(b"GET", b"/"), b""


class Port:
    """A listener whose calls wait for the test."""

    def __init__(self, started: Node, ending: Ending, calls: list[Call]) -> None:
        self._node, self._ending, self._calls = started, ending, calls

    async def send(self, data: bytes) -> tuple[HalfClosed, Call]:
        """Return a client that has sent *data* and closed its side, and its first call."""
        client = await asyncio.to_thread(HalfClosed, self._node.port, self._ending, data)
        await wait_until_async(lambda: self._calls)
        await asyncio.sleep(0.001)
        return client, self._calls[0]

    def echo_all(self) -> None:
        """Respond to all calls, also to later ones."""
        for call in self._calls:
            echo(call)
        self.on_call = echo

    def on_call(self, call: Call) -> None:
        self._calls.append(call)

    @property
    def connection(self) -> Connection:
        (only,) = self._node.listener._connections
        return only

    @property
    def is_unused(self) -> bool:
        return self._node.listener.connection_count == 0


Scenario = Callable[[Port], Awaitable[None]]
Run = Callable[[Scenario], None]


@pytest.fixture(params=Ending, ids=lambda ending: ending.name.lower())
def run(request: pytest.FixtureRequest, certificate: tuple[Path, Path]) -> Run:
    async def with_port(scenario: Scenario) -> None:
        tls = None if request.param is Ending.PLAIN else tls_context(*certificate)
        async with node(tls, on_call=lambda call: port.on_call(call)) as started:
            port = Port(started, request.param, [])
            await scenario(port)
            await wait_until_async(lambda: port.is_unused)

    return lambda scenario: run_on_virtual_time(with_port(scenario))


def test_pipelined_requests_get_their_responses(run: Run) -> None:
    bodies = [b"%d" % number for number in range(300)]

    async def scenario(port: Port) -> None:
        data = b"".join(request(b"POST", body=body) for body in bodies)
        client, _ = await port.send(data + b"POST /incomplete")
        port.echo_all()
        found = parse_responses(await asyncio.to_thread(client.read_all))
        assert [one.body.removeprefix(b"h1:") for one in found] == bodies

    run(scenario)


def test_slow_write_gets_its_response(run: Run) -> None:
    async def scenario(port: Port) -> None:
        client, call = await port.send(request(b"PUT", body=b"value"))
        await asyncio.sleep(RESULT_TIMEOUT_S - 0.5)
        echo(call)
        assert parse_responses(await asyncio.to_thread(client.read_all))[0].body == b"h1:value"

    run(scenario)


def test_slow_stream_is_complete(run: Run) -> None:
    async def scenario(port: Port) -> None:
        client, call = await port.send(request())
        call.send_head(200, [])
        for _ in range(5):
            await asyncio.sleep(RESULT_TIMEOUT_S - 0.5)
            call.send_data(b"part", encoded=False)
        call.end_response()
        assert parse_responses(await asyncio.to_thread(client.read_all))[0].body == b"part" * 5

    run(scenario)


@pytest.mark.parametrize("protocol", ["http/1.1", "h2"])
@pytest.mark.parametrize("reads", [True, False])
@pytest.mark.quick_cases(4)
def test_large_response_waits_as_long_as_for_any_reader(
    run: Run, protocol: str, reads: bool
) -> None:
    async def scenario(port: Port) -> None:
        requests = Http2Requests(GET)
        client, call = await port.send(requests.data if protocol == "h2" else request())
        call.respond(200, [], LARGE)
        await asyncio.sleep(limits.response_idle_s_max + (-5 if reads else 5))
        if reads:
            parse = requests.responses if protocol == "h2" else parse_responses
            assert parse(await asyncio.to_thread(client.read_all))[0].body == LARGE
        else:
            assert port.is_unused
            client.socket.close()

    run(scenario)


def test_unread_end_of_a_response_holds_no_connection(run: Run) -> None:
    async def scenario(port: Port) -> None:
        client, call = await port.send(request())
        call.send_head(200, [])
        # Fill the kernel's buffers, but stay below the size at which the transport pauses writing.
        transport = next(
            referent
            for referent in gc.get_referents(port.connection)
            if hasattr(referent, "can_write_eof")
        )
        while not transport.get_write_buffer_size():
            call.send_data(bytes(32 << 10), encoded=False)
            port.connection.flush()
        call.end_response()
        port.connection.flush()
        await asyncio.sleep(limits.response_idle_s_max + 5)
        assert port.is_unused
        client.socket.close()

    run(scenario)


@pytest.mark.parametrize(
    ("method", "prepare", "limit_s"),
    [
        (b"GET", lambda call: None, CLOSE_TIMEOUT_S),
        (b"PUT", lambda call: None, RESULT_TIMEOUT_S),
        (b"POST", lambda call: call.set_endless(), RESULT_TIMEOUT_S),
    ],
    ids=["read", "write", "no-timeout"],
)
@pytest.mark.quick_cases(8)
def test_silent_request_is_cancelled(
    run: Run, method: bytes, prepare: Callable[[Call], None], limit_s: float
) -> None:
    async def scenario(port: Port) -> None:
        client, call = await port.send(request(method))
        prepare(call)
        await asyncio.sleep(limit_s - 0.1)
        assert not call.cancelled
        await asyncio.sleep(0.2)
        assert (call.cancelled, port.is_unused) == (True, True)
        client.socket.close()

    run(scenario)


def test_slow_http2_calls_get_their_responses(run: Run) -> None:
    async def scenario(port: Port) -> None:
        requests = Http2Requests(GET, (request_headers(), frame(b"message")))
        client, _ = await port.send(requests.data)
        await asyncio.sleep(3 * RESULT_TIMEOUT_S)
        port.echo_all()
        plain, call = requests.responses(await asyncio.to_thread(client.read_all))
        assert (plain.body, plain.closed) == (b"h2:", True)
        assert (call.messages, call.status) == ([b"message"], 0)

    run(scenario)


def test_http2_disconnect_cancels_calls(run: Run) -> None:
    async def scenario(port: Port) -> None:
        client, call = await port.send(Http2Requests(GET).data)
        # A delayed acknowledgement would hold back the PING in real time.
        client.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_QUICKACK, 1)
        client.socket.recv(1 << 16)  # with unread data, closing would reset the connection
        client.socket.close()
        await asyncio.sleep(0.5)
        assert (call.cancelled, port.is_unused) == (True, True)

    run(scenario)


def test_evicted_connection_is_not_probed(run: Run) -> None:
    async def scenario(port: Port) -> None:
        client, call = await port.send(Http2Requests(GET).data)
        port.connection.displace()
        port.connection.probe(1.0)  # its timer may be due in the same iteration
        assert call.cancelled
        client.socket.close()

    run(scenario)


def test_http2_stream_without_a_timeout_is_complete(run: Run) -> None:
    async def scenario(port: Port) -> None:
        requests = Http2Requests(GET)
        client, call = await port.send(requests.data)
        call.set_endless()
        call.send_head(200, [])
        await asyncio.sleep(RESULT_TIMEOUT_S)
        call.send_data(b"rest", encoded=False)
        call.end_response()
        (response,) = requests.responses(await asyncio.to_thread(client.read_all))
        assert (response.body, response.closed) == (b"rest", True)

    run(scenario)


def test_open_ended_calls_end_after_their_grace_period() -> None:
    async def scenario() -> None:
        half_close, ended = HalfClose(), list[str]()
        watch, lock, later_lock, later_watch, finished = (
            partial(ended.append, name)
            for name in ("watch", "lock", "later lock", "later watch", "finished")
        )
        for end in watch, lock, later_lock, finished:
            half_close.add(end)
        half_close.add(lock, at_once=True)
        await asyncio.sleep(60)
        assert ended == []
        half_close.begin()
        assert ended == ["lock"]
        half_close.add(later_lock, at_once=True)
        half_close.discard(finished)
        await asyncio.sleep(limits.half_closed_wait_s_max - 0.1)
        assert ended == ["lock", "later lock"]
        await asyncio.sleep(0.2)
        half_close.add(later_watch)
        assert ended == ["lock", "later lock", "watch", "later watch"]

    run_on_virtual_time(scenario())


def test_http2_connection_ends_if_its_window_is_closed(run: Run) -> None:
    async def scenario(port: Port) -> None:
        client, call = await port.send(Http2Requests(GET, window=10).data)
        call.respond(200, [], bytes(11))
        await asyncio.sleep(0.1)
        assert port.is_unused
        client.socket.close()

    run(scenario)
