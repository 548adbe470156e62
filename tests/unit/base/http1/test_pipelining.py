"""Pipelined requests are served one at a time, in order, and within limits."""

import pytest

from regatta.base import limits
from regatta.base.errors import Code, Unavailable
from regatta.base.http1 import Http1Session
from regatta.pb.mvcc_pb2 import Command, CommandResult
from testing.h1peer import echo, parse_responses, request
from tests.fuzz.handlers import VALUE

KEY = b"/v1/tables/table/keys/key"
READ, WRITE = request(b"GET", KEY), request(b"PUT", KEY, body=b"new")
RESULT = CommandResult(revision=3).SerializeToString()


def numbered(count: int) -> bytes:
    return b"".join(request(b"GET", b"/%d" % number) for number in range(count))


def test_native_python_and_pending_requests_keep_their_order(connect, handlers, writes):
    peer = connect(handlers[0], None)
    found = peer.ask(READ + WRITE + READ + request() + WRITE + READ)
    assert ([response.body for response in found], peer.calls) == ([VALUE], [])

    [write] = writes.log.proposed
    assert Command.FromString(write.command).kv.value == b"new"
    write.complete(Code.OK, True, RESULT)
    assert peer.is_notified
    written, read = peer.ask()
    assert (written.headers[b"regatta-revision"], read.body) == (b"3", VALUE)
    assert len(writes.log.proposed) == 1

    peer.calls[0].respond(200, [], b"python")
    assert peer.is_notified
    assert [response.body for response in peer.ask()] == [b"python"]

    writes.log.proposed[1].fail(Unavailable("no leader"))
    failed, read = peer.ask()
    assert (failed.status, failed.message, read.body) == (503, "no leader", VALUE)
    assert (peer.session.is_busy, peer.session.held_bytes) == (False, 0)


def test_later_input_does_not_overtake_buffered_requests(waiting):
    waiting.ask(request(b"GET", b"/0") + request(b"GET", b"/1"))
    echo(waiting.calls[0])
    waiting.session.receive(request(b"GET", b"/2"))
    for number in (1, 2):
        waiting.read()
        echo(waiting.calls[number])
    assert [call.path for call in waiting.calls] == [b"/0", b"/1", b"/2"]


def test_error_waits_for_earlier_responses(waiting):
    assert waiting.ask(request() + b"nonsense\r\n") == []
    echo(waiting.calls[0])
    assert [response.status for response in waiting.ask()] == [200, 400]


@pytest.mark.parametrize("data", [READ, request()], ids=["native", "python"])
def test_requests_per_iteration_are_limited(native, data):
    most = limits.http1_pipelined_max
    native.session.receive(data * (2 * most + 1))
    for count, asks_again in ((most, True), (most, True), (1, False)):
        assert len(parse_responses(native.flush())) == count
        assert native.is_notified == asks_again


def test_reading_pauses_while_many_requests_wait(waiting):
    count = 2 * limits.http1_buffered_bytes_max // len(request())
    waiting.ask(request())
    assert not waiting.session.reading_paused  # so that a disconnect is noticed
    data = numbered(count)
    waiting.ask(data)
    left_bytes = len(data)
    for number in range(count):
        assert waiting.session.reading_paused == (left_bytes >= limits.http1_buffered_bytes_max)
        echo(waiting.calls[-1])
        assert len(waiting.ask()) == 1
        assert waiting.calls[-1].path == b"/%d" % number
        left_bytes -= len(request(b"GET", b"/%d" % number))


def test_client_that_does_not_read_gets_few_responses(connect):
    body = bytes(limits.connection_stalled_bytes_max // 4)
    peer = connect(on_call=lambda call: call.respond(200, [(b"x-path", call.path)], body))
    for _ in range(100):
        peer.session.receive(numbered(50))
        if peer.session.reading_paused:
            break
    assert (peer.session.reading_paused, len(peer.calls)) == (True, 4)
    assert peer.session.held_bytes < 3 * limits.connection_stalled_bytes_max
    output = b""
    while len(peer.calls) <= 50:
        output += peer.session.output(len(body))
        assert len(peer.calls) <= len(output) // len(body) + 5
    assert output.index(b"X-Path: /40\r\n") < output.index(b"X-Path: /41\r\n")


def test_call_waits_for_the_scheduler():
    class Handler(list):
        """Collects calls, and admits none by itself."""

        __call__ = list.append

        @property
        def scheduler(self):
            return self

        def admit(self, session):
            return False

    calls = Handler()
    resumed, closed = (Http1Session(None, calls, lambda: None) for _ in range(2))
    for session in (resumed, closed):
        session.receive(request() * 2)
        assert (session.is_busy, calls) == (True, [])
    closed.close()
    assert (resumed.resume(), closed.resume(), len(calls)) == (False, False, 1)
    resumed.close()
