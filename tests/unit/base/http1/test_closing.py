"""The ends of a connection: half-close, timeouts, drain and disconnect; and its memory."""

import pytest

from regatta.base import limits
from regatta.base.errors import Code
from regatta.base.http1 import Http1Session
from regatta.base.http2 import live_streams, memory_state
from testing import virtual_time
from testing.h1peer import echo, parse_responses, request

HEAD = request(b"POST", b"/", b"Content-Length: %d" % limits.rest_body_bytes_max)
PROGRESS = bytes(limits.body_progress_bytes_min)
WRITE = request(b"PUT", b"/v1/tables/table/keys/key", body=b"new")
EVENTS = [(b"content-type", b"text/event-stream")]
START_S = 1000.0


@pytest.mark.parametrize("rest", [b"", b"\r\n", b"GET / HT", HEAD + b"part"])
def test_complete_requests_are_served_after_half_close(waiting, rest):
    waiting.ask(request() * 2 + rest)
    waiting.session.end_input()
    for number in range(2):
        assert not waiting.session.finished
        echo(waiting.calls[number])
        assert not waiting.session.finished
        assert len(waiting.ask()) == 1
    assert (waiting.session.finished, len(waiting.calls)) == (True, 2)


def test_headers_time_out_although_they_grow(peer):
    peer.ask(b"GET / HTTP/1.1\r\nX: ")
    for elapsed_s in (0, limits.headers_s_max - 0.001, limits.headers_s_max):
        assert not peer.session.is_broken
        peer.ask(b"x")
        assert peer.session.sweep(START_S + elapsed_s) == 1
    assert peer.session.is_broken


def test_each_request_has_its_own_time_limits(peer):
    data = request(b"POST", body=b"body")
    for number in range(3):
        for at, chunk in enumerate((data[:10], data[10:-1])):
            peer.ask(chunk)
            peer.session.sweep(START_S + number * limits.body_s_max + at)
        assert [response.status for response in peer.ask(data[-1:])] == [200]
    assert not peer.session.is_broken


def test_no_time_limit_applies_while_a_request_is_served(native, writes):
    assert native.session.sweep(START_S) == 0
    native.ask(WRITE + b"GET / HT")
    assert [native.session.sweep(START_S * factor) for factor in (1, 100)] == [0, 0]
    assert (native.ask(), native.session.is_broken) == ([], False)


@pytest.mark.parametrize(
    ("head", "chunk"),
    [
        (HEAD, PROGRESS[1:]),
        (request(b"POST", b"/", b"Transfer-Encoding: chunked") + b"1;", b"x" * len(PROGRESS)),
    ],
    ids=["body", "chunk extension"],
)
def test_body_without_enough_progress_gets_408(peer, head, chunk):
    peer.ask(head)
    peer.session.sweep(START_S)
    peer.ask(chunk)
    peer.session.sweep(START_S + limits.request_idle_s_max - 0.001)
    assert peer.ask() == []
    peer.session.sweep(START_S + limits.request_idle_s_max)
    [response] = peer.ask()
    assert (response.status, response.closes, peer.session.finished) == (408, True, True)


def test_body_with_progress_gets_408_only_at_the_total_limit(peer):
    peer.ask(HEAD)
    for elapsed_s in range(0, int(limits.body_s_max), int(limits.request_idle_s_max) - 1):
        peer.session.sweep(START_S + elapsed_s)
        assert peer.ask(PROGRESS) == []
    peer.session.sweep(START_S + limits.body_s_max)
    assert [response.status for response in peer.ask()] == [408]


@pytest.mark.usefixtures("frozen_time")
def test_idle_time_begins_with_the_last_response(connect):
    peer = connect(on_call=None)
    opened_s = peer.session.idle_since_s
    peer.ask(request())
    virtual_time.advance(5)
    echo(peer.calls[0])
    virtual_time.advance(5)
    peer.ask(b"\r\n")
    assert peer.session.idle_since_s - opened_s == pytest.approx(5)


def test_drain_closes_connection_with_next_response(peer):
    peer.session.start_drain()
    assert not peer.session.finished
    assert [response.closes for response in peer.ask(request() * 2)] == [True]
    assert (peer.session.finished, len(peer.calls)) == (True, 1)


def test_drain_waits_for_pending_write(native, writes):
    native.ask(WRITE * 2)
    native.session.start_drain()
    native.session.end_drain()
    assert not native.session.finished
    writes.log.proposed[0].complete(Code.OK, True, b"")
    assert [(response.status, response.closes) for response in native.ask()] == [(200, True)]
    assert (native.session.finished, len(writes.log.proposed)) == (True, 1)


@pytest.mark.parametrize("data", [b"", b"GET / HT", HEAD[:-1]])
def test_end_of_drain_closes_connection_without_complete_headers(peer, data):
    peer.ask(data)
    peer.session.start_drain()
    peer.session.end_drain()
    assert (peer.is_notified, peer.session.finished, peer.ask(request())) == (True, True, [])


def test_drain_waits_for_body_that_pauses(peer):
    peer.ask(request(b"PUT", body=b"body")[:-2])
    peer.session.start_drain()
    peer.session.end_drain()
    assert [(response.status, response.closes) for response in peer.ask(b"dy")] == [(200, True)]
    assert peer.session.finished


@pytest.mark.parametrize(
    ("sent", "end"),
    [(b"one\n\n", b"6\r\nlast\n\n\r\n0\r\n\r\n"), (b"one\n", b"")],
    ids=["between events", "amid an event"],
)
def test_last_event_only_follows_a_complete_event(waiting, sent, end):
    waiting.ask(request() * 2)
    [call] = waiting.calls
    call.send_head(200, EVENTS)
    call.send_data(sent, encoded=False)
    waiting.read()
    assert waiting.session.end_events(b"last\n\n")
    assert (waiting.read(), call.cancelled, waiting.session.finished) == (end, True, True)


def test_other_streams_are_not_ended_like_events(waiting):
    assert not waiting.session.end_events(b"last\n\n")
    waiting.ask(request())
    waiting.calls[0].send_head(200, [])
    assert not waiting.session.end_events(b"last\n\n")
    waiting.calls[0].end_response()
    assert [response.body for response in parse_responses(waiting.read())] == [b""]


def test_close_cancels_call(waiting):
    waiting.ask(request() * 2)
    [call], notified = waiting.calls, []
    call.listener = lambda: notified.append(call.cancelled)
    waiting.session.close()
    echo(call)
    assert (notified, waiting.ask(request()), waiting.calls) == ([True], [], [call])


def test_pending_write_may_complete_after_close(native, writes):
    native.ask(WRITE)
    native.session.close()
    writes.log.proposed[0].complete(Code.OK, True, b"")
    assert (native.is_notified, native.ask()) == (False, [])


def test_handler_may_close_session_with_buffered_requests(connect):
    peer = connect(on_call=lambda call: call.path == b"/close" and peer.session.close())
    peer.ask(request() + request(b"GET", b"/close") + request() * 1000)
    echo(peer.calls[0])
    assert (len(peer.ask()), len(peer.calls)) == (1, 2)


def counted() -> int:
    return memory_state()["received"] + memory_state()["unsent"]


LONG = b"x" * 50_000


@pytest.mark.parametrize(
    "data",
    [
        b"GET /" + LONG,
        b"GET / HTTP/1.1\r\n" + LONG,
        b"GET / HTTP/1.1\r\nX: " + LONG,
        b"GET / HTTP/1.1\r\nX: " + LONG + b"\r\nY",
        HEAD + LONG,
        request(body=LONG),
        request() + LONG,
    ],
    ids=["URL", "name", "value", "header", "partial body", "untaken body", "pipelined"],
)
def test_received_bytes_are_counted_until_session_is_freed(data):
    before, streams = counted(), live_streams()
    session = Http1Session(None, lambda call: None, lambda: None)
    session.receive(data)
    assert counted() - before == session.held_bytes >= len(LONG)
    if session.is_busy:
        session.close()  # its call refers to it
    del session
    assert (counted(), live_streams()) == (before, streams)


def test_memory_returns_to_zero_after_each_response(waiting):
    before = counted()
    waiting.ask(request(b"POST", b"/" + LONG, body=LONG))
    body = waiting.calls[0].take_body()
    assert counted() == before
    waiting.calls[0].respond(200, [], body)
    waiting.session.output(len(body))
    assert counted() - before == waiting.session.held_bytes >= len(body)
    waiting.read()
    assert (counted(), waiting.session.held_bytes) == (before, 0)
