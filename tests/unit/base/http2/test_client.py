"""The client side of HTTP/2, connected to a Session without a socket."""

from collections.abc import Callable

import pytest

from regatta.base.errors import Code
from regatta.base.http2 import Call, Session
from regatta.base.http2._client import Client, ClientRequest
from testing.h2peer import exchange, frame, http_headers, request_headers

WINDOW_BYTES = 65535
CONNECTION_WINDOW_BYTES = 1 << 20


class Pair:
    """A client and a session that exchange bytes when the test asks for it."""

    def __init__(self, on_call: Callable[[Call], None] | None = None) -> None:
        self.calls: list[Call] = []
        self.woken = 0
        self.session = Session(None, on_call or self.calls.append, lambda: None)
        self.client = Client(self.wake)

    def wake(self) -> None:
        self.woken += 1

    def move(self) -> None:
        """Exchange bytes in both directions until neither side has output."""
        exchange(self.client, self.session)

    def ask(self, body: bytes = frame(b"hello"), *more: tuple[bytes, bytes]) -> ClientRequest:
        asked = self.client.ask(request_headers(b"/test/Call", *more), None)
        asked.send(body)
        asked.end()
        self.move()
        return asked

    def close(self) -> None:
        self.session.close()
        self.client.close()


def test_request_and_response_pass_as_raw_bytes() -> None:
    pair = Pair()
    seen: list[str] = []
    asked = pair.client.ask(request_headers(b"/test/Call", (b"x", b"y")), lambda: seen.append("!"))
    asked.send(frame(b"one"))
    asked.send(frame(b"two"))
    assert pair.client.pending_bytes == asked.pending_bytes == 16
    asked.end()
    pair.move()
    assert pair.client.pending_bytes == 0
    (call,) = pair.calls
    assert (b"x", b"y") in call.headers
    assert call.authority == b"localhost"
    assert call.take_messages() == frame(b"one") + frame(b"two")
    assert call.take_messages() == b""
    assert call.ended
    call.send_data(frame(b"ans"), encoded=False)
    call.send_data(frame(b"wer")[:3], encoded=False)
    call.send_data(frame(b"wer")[3:], encoded=False)
    call.finish(Code.NOT_FOUND, "grün", [(b"more", b"trailers")])
    pair.move()
    assert seen
    assert asked.ended
    assert not asked.failed
    assert asked.headers == [(b":status", b"200"), (b"content-type", b"application/grpc")]
    assert asked.take() == frame(b"ans") + frame(b"wer")
    assert dict(asked.trailers or ())[b"grpc-status"] == b"5"
    assert dict(asked.trailers or ())[b"more"] == b"trailers"
    asked.drop()
    pair.close()


def test_compressed_message_stays_compressed() -> None:
    pair = Pair()
    headers = (b"grpc-encoding", b"gzip"), (b"grpc-accept-encoding", b"gzip")
    asked = pair.ask(frame(b"packed", 1), *headers)
    (call,) = pair.calls
    assert call.take_messages() == frame(b"packed", 1)
    call.send_data(frame(b"answer", 1), encoded=True)
    call.finish()
    pair.move()
    assert (b"grpc-encoding", b"gzip") in (asked.headers or [])
    pair.close()


def test_plain_response_is_streamed_and_reset_if_incomplete() -> None:
    for complete in (True, False):
        pair = Pair()
        asked = pair.client.ask(http_headers(b"POST", b"/x"), None)
        asked.end()
        pair.move()
        (call,) = pair.calls
        call.send_head(418, [(b"content-type", b"text/tea")])
        call.send_data(b"one", encoded=False)
        pair.move()
        call.send_data(b"two", encoded=False)
        call.end_response(complete=complete)
        pair.move()
        assert (asked.headers or [])[0] == (b":status", b"418")
        assert asked.take() == b"onetwo"
        assert (asked.ended, asked.failed) == (complete, not complete)
        pair.close()


def test_peer_sends_no_more_than_stream_window() -> None:
    pair = Pair()
    asked = pair.ask()
    (call,) = pair.calls
    call.send_data(bytes(200_000), encoded=False)
    call.finish()
    pair.move()
    found = len(asked.take())
    assert found == WINDOW_BYTES
    pair.move()
    assert asked.take() == b""
    while not asked.ended:
        asked.allow()
        pair.move()
        found += len(asked.take())
    assert found == 200_000
    pair.close()


def test_all_calls_together_buffer_at_most_connection_window() -> None:
    pair = Pair()
    asked = [pair.client.ask(request_headers(), None) for _ in range(40)]
    for request in asked:
        request.end()
    pair.move()
    for call in pair.calls:
        call.send_data(bytes(100_000), encoded=False)
    pair.move()
    assert sum(len(request.take()) for request in asked) == CONNECTION_WINDOW_BYTES
    # Dropped calls free the window for others, whether or not their data was taken.
    for one in asked[:20]:
        one.drop()
    pair.move()
    assert sum(len(request.take()) for request in asked[20:]) > 0
    pair.close()


def test_request_waits_for_its_window() -> None:
    pair = Pair()
    body = frame(bytes(3_000_000))
    asked = pair.ask(body + frame(b"next"))
    (call,) = pair.calls
    taken = bytearray()
    while not call.ended:
        taken += call.take_messages()
        pair.move()
    assert taken + call.take_messages() == body + frame(b"next")
    assert asked.pending_bytes == pair.client.pending_bytes == 0
    pair.close()


def test_dropped_call_is_cancelled_at_server() -> None:
    pair = Pair()
    asked = pair.client.ask(request_headers(), None)
    asked.send(bytes(1_000_000))
    pair.client.output(1 << 20)
    asked.drop()
    assert pair.client.pending_bytes == 0
    asked.send(b"more")
    asked.end()
    asked.allow()
    asked.drop()
    pair = Pair()
    asked = pair.client.ask(request_headers(), None)
    pair.move()
    asked.drop()
    pair.move()
    assert [call.cancelled for call in pair.calls] == [True]
    pair.close()


def test_calls_beyond_the_peers_limit_wait_and_may_be_dropped() -> None:
    pair = Pair()
    pair.move()
    asked = [pair.client.ask(request_headers(), None) for _ in range(1010)]
    pair.move()
    assert len(pair.calls) == 1000
    asked[1005].drop()
    for request in asked[:20]:
        request.drop()
    pair.move()
    assert len(pair.calls) == 1009
    pair.close()


@pytest.mark.parametrize("end", ["session", "client", "nonsense"])
def test_calls_in_flight_fail_when_connection_closes(end: str) -> None:
    pair = Pair()
    notified: list[int] = []
    asked = pair.client.ask(request_headers(), lambda: notified.append(1))
    asked.send(frame(b"x"))
    pair.move()
    if end == "nonsense":
        pair.client.receive(b"\0\0\0\x04\x01\0\0\0\1" * 10)
        assert pair.client.output(1 << 20)
        assert pair.client.finished
    if end == "session":
        pair.session.close()
    pair.client.close()
    assert asked.failed
    assert notified
    assert pair.client.leaving
    late = pair.client.ask(request_headers(), None)
    assert late.failed
    late.send(b"x")
    late.drop()
    pair.close()


def test_client_finishes_its_calls_after_goaway() -> None:
    pair = Pair()
    asked = pair.ask()
    pair.session.start_drain()
    pair.move()
    assert pair.client.leaving
    pair.calls[0].finish()
    pair.move()
    assert asked.ended
    pair.close()


def test_call_reset_by_peer_fails() -> None:
    pair = Pair()
    asked = pair.client.ask([*request_headers()[:2], (b":path", b"/x")], None)  # without a host
    pair.move()
    assert asked.failed
    assert not pair.calls
    pair.close()


def test_on_output_fires_once() -> None:
    pair = Pair()
    pair.move()
    before = pair.woken
    asked = pair.client.ask(request_headers(), None)
    asked.send(b"x")
    asked.end()
    assert pair.woken == before + 1
    pair.close()
