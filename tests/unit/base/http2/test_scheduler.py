"""Sessions share the limit on request bytes per iteration of the event loop."""

from collections.abc import Iterator
from types import ModuleType

import pytest

from regatta.base.http2 import Call
from testing.h2peer import Peer, frame, request_headers
from tests.unit.base.http2.coding import pack
from tests.unit.base.http2.steps import Steps

ECHO, CALL = b"/test/Echo", b"/test/Call"
BYTES = 60_000
TOGETHER_MAX = 3  # such messages per iteration: 128 KiB, and the last one is processed completely


class Handler:
    """Echoes each message as soon as it is available."""

    def __init__(self, scheduler: Steps) -> None:
        self.scheduler = scheduler
        self.taken = 0

    def __call__(self, call: Call) -> None:
        call.listener = lambda: self.respond(call)
        self.respond(call)

    def respond(self, call: Call) -> None:
        if not call.cancelled and (message := call.next_message()) is not None:
            self.taken += 1
            call.send_message(message)
            call.finish()


class Crowd:
    """Peers of one server."""

    def __init__(self, echo: ModuleType, count: int) -> None:
        self.scheduler, self.native = Steps(), echo.Echo()
        self.handler = Handler(self.scheduler)
        self.peers = [Peer(self.native, self.handler) for _ in range(count)]

    @property
    def served(self) -> int:
        return self.native.call_count + self.handler.taken

    def exchange(self) -> None:
        for peer in self.peers:
            peer.exchange()


@pytest.fixture
def crowd(echo: ModuleType) -> Iterator[Crowd]:
    made = Crowd(echo, 6)
    yield made
    for peer in made.peers:
        peer.session.close()
    made.scheduler.run()


@pytest.mark.parametrize("path", [ECHO, CALL])
def test_sessions_share_an_iteration_and_are_served_in_turn(crowd: Crowd, path: bytes) -> None:
    packed = path == CALL  # only compressed messages are limited on their way to Python
    message = bytes(BYTES)
    body = frame(pack("snappy", message), flags=1) if packed else frame(message)
    headers = request_headers(path, *([(b"grpc-encoding", b"snappy")] if packed else []))
    for peer in crowd.peers:
        for _ in range(4):
            peer.send(body, headers)
    crowd.exchange()
    assert 0 < crowd.served <= TOGETHER_MAX
    assert crowd.scheduler.asked_for_reset == 1
    while crowd.served < 24:
        before = crowd.served
        crowd.scheduler.run()
        crowd.exchange()
        assert 0 < crowd.served - before <= TOGETHER_MAX
        finished = [sum(a.closed for a in peer.responses.values()) for peer in crowd.peers]
        # The first peer was served before there was a queue.
        assert max(finished[1:]) - min(finished[1:]) <= 1
    for peer in crowd.peers:
        assert [response.status for response in peer.responses.values()] == [0] * 4


def test_small_requests_overtake_postponed_ones(crowd: Crowd) -> None:
    first, *_, last = crowd.peers
    for peer in crowd.peers:
        peer.send(frame(bytes(BYTES)), request_headers(ECHO))
    crowd.exchange()
    assert len(crowd.scheduler.queue) > 1
    for peer in (first, last):
        assert peer.ask(frame(b"small"), request_headers(ECHO)).messages == [b"small"]


def test_closed_sessions_do_not_delay_others(crowd: Crowd) -> None:
    for peer in crowd.peers:
        peer.send(frame(bytes(BYTES)), request_headers(ECHO))
    crowd.exchange()
    for peer in crowd.peers[:-1]:
        peer.session.close()
    crowd.scheduler.run()
    last = crowd.peers[-1]
    last.exchange()
    assert [response.status for response in last.responses.values()] == [0]
    # The queue is empty: a request is served at once.
    crowd.scheduler.reset()
    assert last.ask(frame(bytes(BYTES)), request_headers(ECHO)).status == 0
