"""Memory is counted and limited, per connection and per process."""

from collections.abc import Iterator
from types import ModuleType

import ngh2
import pytest

from regatta.base import limits
from regatta.base.errors import Code
from regatta.base.http2 import Session, live_streams, memory_state, set_memory_max
from regatta.base.limits import KIB, MIB
from testing.h2peer import frame, http_headers, peer, request_headers

ECHO = request_headers(b"/test/Echo")
initial_window_size = int(ngh2.Setting.INITIAL_WINDOW_SIZE)


def large_reply(size: int) -> bytes:
    return frame(b"!r" + size.to_bytes(4, "little"))


@pytest.fixture(autouse=True)
def nothing_stays_counted() -> Iterator[None]:
    before = memory_state()
    yield
    after = memory_state()
    for kind in ("received", "unsent", "max"):
        assert after[kind] == before[kind], kind


def test_memory_is_counted_by_kind(echo: ModuleType) -> None:
    before = memory_state()
    with peer(echo.Echo(), settings={initial_window_size: 0}) as p:
        p.send(large_reply(MIB), ECHO)
        p.send(frame(bytes(50_000))[:-1], ECHO, end=False)
        p.exchange()
        state = memory_state()
        assert MIB <= state["unsent"] - before["unsent"] < 1.1 * MIB
        assert 50_000 <= state["received"] - before["received"] < 60_000
        assert p.session.held_bytes >= MIB + 50_000


@pytest.mark.long
def test_memory_is_released_however_call_ends(echo: ModuleType) -> None:
    with peer(echo.Echo()) as p:
        for order in (b"x", b"!decline", b"!error", b"!pending", b"!r\0\0\2\0"):
            p.send(frame(order), ECHO)
        p.send(b"plain", http_headers(b"POST", b"/put"))
        p.send(frame(b"x" * 1000)[:500], ECHO, end=False)
        p.exchange()
        for call in p.calls:
            if call.is_grpc:
                call.send_message(b"answer")
                call.finish()
            else:
                call.respond(200, [], b"answer")
        p.exchange()
        assert p.session.call_count == 2
        for stream, response in p.responses.items():
            if not response.closed:
                p.client.reset_stream(stream)
        p.exchange()
        assert p.session.held_bytes == 0


def test_native_call_drops_large_headers(echo: ModuleType) -> None:
    many = [(b"x-%d" % number, b"v" * 1000) for number in range(14)]
    short = [(b"x-short", b"kept")]
    with peer(echo.Echo()) as p:
        for _ in range(20):
            p.send(frame(b"x")[:3], [*ECHO, *many, *short], end=False)
        p.exchange()
        assert p.session.held_bytes < 20 * 4 * KIB
        stream = p.send(frame(b"!decline"), [*ECHO, *many, *short])
        p.exchange()
        (call,) = p.calls
        assert call.path == b"/test/Echo"
        assert call.method == b"POST"
        assert (b"x-short", b"kept") in call.headers
        call.finish()
        p.exchange()
        assert p.responses[stream].status == 0


def test_oversized_header_list_uses_no_memory() -> None:
    with peer(reads_by_itself=False) as p:
        large = [(b"x-%d" % n, b"v" * 3000) for n in range(6)]
        streams = [p.send(b"", [*ECHO, *large], end=False) for _ in range(50)]
        p.exchange()
        assert all(p.responses[stream].headers[b":status"] == b"431" for stream in streams)
        assert p.session.held_bytes < 50 * 4 * KIB


def test_peer_that_repeats_oversized_header_lists_is_disconnected() -> None:
    with peer() as p:
        large = [(b"x-%d" % n, b"v" * 3000) for n in range(6)]
        for _ in range(limits.header_lists_refused_max + 1):
            p.send(b"", [*ECHO, *large])
        p.exchange()
        goaways = [event for event in p.events if isinstance(event, ngh2.GoAwayReceived)]
        assert [event.error_code for event in goaways] == [ngh2.ErrorCode.ENHANCE_YOUR_CALM]


def test_unfinished_requests_are_limited_per_connection(echo: ModuleType) -> None:
    with peer(echo.Echo()) as p:
        streams = [p.send(frame(bytes(60_000))[:-1], ECHO, end=False) for _ in range(900)]
        p.exchange()
        assert p.session.held_bytes < limits.connection_received_bytes_max + MIB
        refused = [stream for stream in streams if p.responses[stream].closed]
        assert 300 < len(refused) < 500
        assert {p.responses[stream].status for stream in refused} == {Code.RESOURCE_EXHAUSTED}
        # The other requests can be completed, which frees their memory.
        for stream in set(streams) - set(refused):
            p.client.send_data(stream, b"\0", end_stream=True)
        p.exchange()
        assert p.session.held_bytes == 0
        assert p.ask(frame(bytes(60_000)), ECHO).status == 0


def test_body_buffer_is_not_overallocated(echo: ModuleType) -> None:
    with peer(echo.Echo()) as p:
        p.send(frame(bytes(3 * MIB))[:-1], ECHO, end=False)
        p.send(
            bytes(3 * MIB - 1),
            http_headers(b"POST", b"/put", (b"content-length", b"%d" % (3 * MIB))),
            end=False,
        )
        p.exchange()
        assert p.session.held_bytes < 2 * 3 * MIB + 100_000


def test_large_memory_users_are_rejected_while_budget_is_exhausted(echo: ModuleType) -> None:
    whole = memory_state()["max"]
    refused_before = memory_state()["refusals"]
    with peer(echo.Echo(), reads_by_itself=False) as holder, peer(echo.Echo()) as other:
        holder.send(large_reply(2 * MIB), ECHO)
        holder.exchange()
        other.exchange()
        set_memory_max(MIB)
        try:
            assert holder.ask(frame(b"x"), ECHO).status == Code.UNAVAILABLE
            assert holder.ask(b"x", http_headers(b"POST", b"/p")).headers[b":status"] == b"503"
            assert other.ask(frame(b"x"), ECHO).messages == [b"x"]
        finally:
            set_memory_max(whole)
        assert memory_state()["refusals"] == refused_before + 2


def test_dropped_session_leaks_no_streams(echo: ModuleType) -> None:
    """Drop it without close(), while some streams have reserved memory and others wait for it."""
    before = live_streams()
    session = Session(echo.Echo(), lambda call: None, lambda: None)
    client = ngh2.Connection(ngh2.Role.CLIENT)
    client.initiate_connection({})
    for _ in range(20):
        stream = client.send_request(ECHO)
        client.send_data(stream, b"\0" + (4 * MIB).to_bytes(4, "big"))
    session.receive(client.data_to_send())
    session.output(1 << 20)
    assert live_streams() == before + 20
    del session
    assert live_streams() == before
