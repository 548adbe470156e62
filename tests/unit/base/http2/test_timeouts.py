"""Timeouts of requests and responses; the tests set the time."""

from types import ModuleType

import ngh2
import pytest

from regatta.base import limits
from regatta.base.errors import Code
from regatta.base.http2 import memory_state, set_memory_max
from regatta.base.limits import MIB
from testing.h2peer import Peer, frame, http_headers, peer, request_headers

ECHO = request_headers(b"/test/Echo")
PLAIN = http_headers(b"POST", b"/put")
initial_window_size = int(ngh2.Setting.INITIAL_WINDOW_SIZE)
START_S = 1000.0


def large_reply(size: int) -> bytes:
    return frame(b"!r" + size.to_bytes(4, "little"))


def sweep(p: Peer, now: float) -> int:
    """Make the session check its timeouts, and exchange the resulting frames."""
    looked_at = p.session.sweep(now)
    p.exchange()
    return looked_at


def test_idle_session_needs_no_sweep(echo: ModuleType) -> None:
    with peer(echo.Echo()) as p:
        assert sweep(p, START_S) == 0
        p.ask(frame(b"x"), ECHO)
        assert sweep(p, START_S) == 0
        p.send(frame(b"x")[:3], ECHO, end=False)
        p.exchange()
        assert sweep(p, START_S) == 1


@pytest.mark.parametrize("body", [b"", frame(b"x" * 100)[:50]])
@pytest.mark.parametrize("path", [b"/test/Echo", b"/test/Call"])
def test_request_without_progress_times_out(echo: ModuleType, path: bytes, body: bytes) -> None:
    with peer(echo.Echo()) as p:
        stream = p.send(body, request_headers(path), end=False)
        p.exchange()
        sweep(p, START_S)
        sweep(p, START_S + limits.request_idle_s_max - 0.1)
        assert p.session.call_count == 1
        sweep(p, START_S + limits.request_idle_s_max)
        response = p.responses[stream]
        assert response.status == Code.DEADLINE_EXCEEDED
        assert response.message == b"the request made no progress for 30 s"
        assert all(call.cancelled for call in p.calls)
        assert p.session.call_count == 0
        assert p.session.held_bytes == 0


def test_body_that_makes_no_progress_is_408() -> None:
    with peer() as p:
        stream = p.send(b"x" * 100, PLAIN, end=False)
        p.exchange()
        sweep(p, START_S)
        sweep(p, START_S + limits.request_idle_s_max)
        assert p.responses[stream].headers[b":status"] == b"408"
        assert p.calls[0].cancelled


def test_slow_upload_completes_but_trickle_times_out(echo: ModuleType) -> None:
    message = frame(bytes(64_000))
    with peer(echo.Echo()) as p:
        slow, trickle = (p.send(message[:32_000], ECHO, end=False) for _ in range(2))
        p.exchange()
        now, sent = START_S, 32_000
        while sent < len(message):
            sweep(p, now)
            now += limits.request_idle_s_max - 1
            p.client.send_data(slow, message[sent : sent + 6_000], end_stream=sent > 58_000)
            if not p.responses[trickle].closed:
                p.client.send_data(trickle, b"\0")
            sent += 6_000
            p.exchange()
        assert p.responses[slow].status == 0
        assert p.responses[trickle].status == Code.DEADLINE_EXCEEDED


def test_client_stream_may_be_silent_between_messages_only() -> None:
    with peer() as p:
        streams = [p.send(frame(b"a"), end=False) for _ in range(2)]
        p.exchange()
        for call in p.calls:
            call.allow_silence()
            assert call.next_message() == b"a"
        p.client.send_data(streams[1], frame(b"bcd")[:6])
        p.exchange()
        for second in range(0, 4000, 10):
            sweep(p, START_S + second)
        assert [call.cancelled for call in p.calls] == [False, True]
        p.client.send_data(streams[0], frame(b"e"), end_stream=True)
        p.exchange()
        assert p.calls[0].next_message() == b"e"
        p.calls[0].finish()
        p.exchange()
        assert p.responses[streams[0]].status == 0


@pytest.mark.parametrize("native", [True, False])
def test_unread_response_is_reset(echo: ModuleType, native: bool) -> None:
    with peer(echo.Echo() if native else None, reads_by_itself=False) as p:
        stream = p.send(large_reply(MIB), ECHO)
        p.exchange()
        if not native:
            p.calls[0].send_message(bytes(MIB))
            p.calls[0].finish()
            p.exchange()
        sweep(p, START_S)
        # Data that was already sent is freed.
        assert p.session.held_bytes < MIB - 30_000
        sweep(p, START_S + limits.response_idle_s_max - 1)
        assert p.responses[stream].reset_code is None
        sweep(p, START_S + limits.response_idle_s_max)
        assert p.responses[stream].reset_code == ngh2.ErrorCode.CANCEL
        assert p.session.held_bytes == 0


def test_slowly_read_response_completes(echo: ModuleType) -> None:
    with peer(echo.Echo(), reads_by_itself=False) as p:
        stream = p.send(large_reply(MIB), ECHO)
        p.exchange()
        now = START_S
        while not p.responses[stream].closed:
            sweep(p, now)
            now += limits.response_idle_s_max - 1
            p.client.acknowledge_received_data(65_000, stream)
            p.exchange()
        assert p.responses[stream].messages == [b"r" * MIB]


def test_postponed_call_times_out(echo: ModuleType) -> None:
    with peer(echo.Echo(), reads_by_itself=False) as p:
        for _ in range(2):
            p.send(large_reply(4 * MIB), ECHO)
        waits = p.send(frame(b"x"), ECHO)
        p.exchange()
        for second in range(int(limits.response_idle_s_max) + 1):
            sweep(p, START_S + second)
        response = p.responses[waits]
        assert response.status == Code.RESOURCE_EXHAUSTED or response.messages == [b"x"]
        assert p.session.call_count == 0


def test_header_block_times_out_after_ten_seconds() -> None:
    with peer() as p:
        p.exchange()
        # HEADERS without END_HEADERS, and a CONTINUATION now and then.
        p.session.receive(b"\0\0\1\1\0" + (1).to_bytes(4, "big") + b"\x83")
        p.session.sweep(START_S)
        p.session.receive(b"\0\0\0\x09\0" + (1).to_bytes(4, "big"))
        p.session.sweep(START_S + limits.headers_s_max - 0.1)
        assert not p.session.finished
        p.session.sweep(START_S + limits.headers_s_max)
        while output := p.session.output(1 << 16):
            p.client.receive_data(output)
        p.note_events()
        (goaway,) = [event for event in p.events if isinstance(event, ngh2.GoAwayReceived)]
        assert goaway.error_code == ngh2.ErrorCode.ENHANCE_YOUR_CALM
        assert p.session.finished


def test_unread_response_times_out_sooner_under_memory_pressure(echo: ModuleType) -> None:
    whole = memory_state()["max"]
    with peer(echo.Echo(), reads_by_itself=False) as p:
        stream = p.send(large_reply(2 * MIB), ECHO)
        p.exchange()
        set_memory_max(2 * MIB)
        try:
            sweep(p, START_S)
            sweep(p, START_S + limits.response_idle_tight_s_max)
        finally:
            set_memory_max(whole)
        assert p.responses[stream].reset_code == ngh2.ErrorCode.CANCEL
