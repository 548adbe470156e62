"""A drain lets calls finish, and its final GOAWAY names the last call that may have run."""

import ngh2
import pytest

from testing import http2_frames
from testing.h2peer import Peer, frame, peer, request_headers
from testing.http2_frames import ACK, GOAWAY, PING, take_frames

PING_ACK = http2_frames.frame(PING, 0, bytes(8), ACK)


def frames_from(made: Peer) -> list[tuple[int, int, bytes]]:
    return list(take_frames(bytearray(made.session.output(1 << 20))))


def goaway(last_stream: int) -> tuple[int, int, bytes]:
    return GOAWAY, 0, last_stream.to_bytes(4, "big") + bytes(4)


def test_drain_lets_calls_finish_and_then_ends() -> None:
    with peer() as p:
        stream = p.send(frame(b"x"))
        p.exchange()
        p.session.start_drain()
        p.exchange()
        goaways = [event for event in p.events if isinstance(event, ngh2.GoAwayReceived)]
        assert [event.last_stream_id for event in goaways] == [2**31 - 1, stream]
        assert not p.session.finished
        p.calls[0].send_message(b"answer")
        p.calls[0].finish()
        p.exchange()
        assert p.responses[stream].messages == [b"answer"]
        assert p.session.finished


def test_drain_of_an_idle_session_ends_it() -> None:
    with peer() as p:
        p.exchange()
        p.session.start_drain()
        p.session.start_drain()
        p.session.receive(p.client.data_to_send() or b"")
        p.client.receive_data(p.session.output(1000))
        assert not p.client.want_read
        p.session.receive(PING_ACK)
        assert p.session.output(1000)
        assert p.session.finished


def test_ping_follows_the_first_goaway() -> None:
    with peer() as p:
        p.exchange()
        p.session.start_drain()
        assert frames_from(p) == [goaway(2**31 - 1), (PING, 0, bytes(8))]


def test_call_before_the_acknowledgement_is_accepted() -> None:
    with peer() as p:
        p.exchange()
        p.session.start_drain()
        frames_from(p)
        stream = p.send(frame(b"x"))
        p.session.receive(p.client.data_to_send() + PING_ACK)
        assert [call.next_message() for call in p.calls] == [b"x"]
        assert frames_from(p) == [goaway(stream)]


@pytest.mark.parametrize("path", [b"/test/Echo", b"/test/Call"], ids=["native", "python"])
@pytest.mark.parametrize("is_acknowledged", [True, False])
def test_call_behind_the_queued_final_goaway_does_not_run(
    echo, path: bytes, is_acknowledged: bool
) -> None:
    with peer(handler := echo.Echo()) as p:
        for _ in range(2):  # so that the headers are cached
            p.ask(frame(b"x"), request_headers(b"/test/Echo"))
        p.session.start_drain()
        frames_from(p)
        if not is_acknowledged:
            p.session.end_drain()
        for _ in range(2):
            p.send(frame(b"!pending"), request_headers(path))
        p.session.receive(PING_ACK * is_acknowledged + p.client.data_to_send())
        assert (p.calls, handler.pending, p.session.call_count) == ([], [], 0)
        assert frames_from(p) == [goaway(3)]
        assert p.session.finished
