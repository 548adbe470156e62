"""Calls that a handler leaves pending, or batches until all of the input is processed."""

import cramjam
import pytest

from regatta.base.http2 import NativeHandler
from testing.h2peer import Peer, frame, peer, request_headers

PENDING = frame(b"!pending")
ECHO = request_headers(b"/test/Echo")
LARGE = b"!r" + (9_000_000).to_bytes(4, "little")  # over the output limit


@pytest.fixture
def handler(echo) -> NativeHandler:
    return echo.Echo()


def leave_pending(made: Peer, handler, *headers):
    """Send a call that is left pending; return its stream's id and the call."""
    stream_id = made.send(PENDING, request_headers(b"/test/Echo", *headers))
    made.exchange()
    return stream_id, handler.pending[-1]


def test_pending_call_is_completed_later(handler):
    with peer(handler) as made:
        stream_id, pending = leave_pending(made, handler)
        assert not made.responses[stream_id].headers
        assert made.session.call_count == 1
        assert not made.calls
        pending.respond(b"at last")
        assert pending.gone
        assert made.output_asks == 1
        made.exchange()
        response = made.responses[stream_id]
        assert (response.messages, response.status, response.closed) == ([b"at last"], 0, True)
        assert made.session.call_count == 0


def test_other_calls_overtake_pending_call(handler):
    with peer(handler) as made:
        _, pending = leave_pending(made, handler)
        assert made.ask(frame(b"quick"), ECHO).messages == [b"quick"]
        pending.respond(b"slow")
        made.exchange()
        assert made.responses[1].messages == [b"slow"]


def test_several_responses_fire_on_output_once(handler):
    with peer(handler) as made:
        for _ in range(5):
            made.send(PENDING, ECHO)
        made.exchange()
        for pending in reversed(handler.pending):
            pending.respond(b"now")
        assert made.output_asks == 1
        made.exchange()
        assert [response.messages for response in made.responses.values()] == [[b"now"]] * 5


def test_pending_call_may_end_with_error(handler):
    with peer(handler) as made:
        stream_id, pending = leave_pending(made, handler)
        pending.respond(code=14, text=b"100% gone")
        made.exchange()
        response = made.responses[stream_id]
        assert (response.status, response.message, response.messages) == (14, b"100%25 gone", [])


def test_handler_receives_timeout(handler):
    with peer(handler) as made:
        assert leave_pending(made, handler, (b"grpc-timeout", b"2S"))[1].timeout_ns == 2_000_000_000
        assert leave_pending(made, handler)[1].timeout_ns == -1


def test_reset_removes_pending_call(handler):
    with peer(handler) as made:
        stream_id, pending = leave_pending(made, handler)
        _, other = leave_pending(made, handler)
        made.client.reset_stream(stream_id, 8)
        made.exchange()
        assert pending.gone
        assert not other.gone
        assert made.session.call_count == 1
        other.respond(b"still here")
        made.exchange()
        assert made.responses[3].messages == [b"still here"]


def test_closing_the_session_removes_pending_calls(handler):
    with peer(handler) as made:
        _, pending = leave_pending(made, handler)
        made.session.close()
        assert pending.gone


def test_handler_may_drop_pending_call(handler):
    with peer(handler) as made:
        leave_pending(made, handler)
        handler.pending.clear()
        assert made.session.call_count == 1
        assert made.ask(frame(b"quick"), ECHO).messages == [b"quick"]


def test_drain_waits_for_pending_calls(handler):
    with peer(handler) as made:
        stream_id, pending = leave_pending(made, handler)
        made.session.start_drain()
        made.exchange()
        made.session.end_drain()
        made.exchange()
        assert not made.session.finished
        pending.respond(b"the last")
        made.exchange()
        assert made.responses[stream_id].messages == [b"the last"]
        assert made.session.finished


def test_large_response_to_pending_call_is_flow_controlled(handler):
    with peer(handler) as made:
        stream_id, pending = leave_pending(made, handler)
        pending.respond(b"x" * 9_000_000)
        assert made.session.reading_paused
        made.exchange()
        assert made.responses[stream_id].messages == [b"x" * 9_000_000]
        assert not made.session.reading_paused


def test_compressed_call_can_be_pending(handler):
    with peer(handler) as made:
        packed = bytes(cramjam.snappy.compress(b"!pending"))
        headers = request_headers(b"/test/Echo", (b"grpc-encoding", b"snappy"))
        stream_id = made.send(frame(packed, 1), headers)
        made.exchange()
        handler.pending[-1].respond(b"plain")
        made.exchange()
        assert made.responses[stream_id].messages == [b"plain"]


def send(made: Peer, *orders: bytes) -> list[int]:
    """Send a call for each command; return their stream ids."""
    return [made.send(frame(order), ECHO) for order in orders]


def test_batched_calls_are_served_at_end_of_input(handler):
    with peer(handler) as made:
        ids = send(made, b"!laterone", b"!latertwo", b"at once")
        made.session.receive(made.client.data_to_send())
        assert (handler.call_count, handler.batch_count) == (3, 1)
        assert handler.asked_again == [b"one", b"two"]
        made.exchange()
        responses = [made.responses[stream_id] for stream_id in ids]
        assert [response.messages for response in responses] == [[b"one"], [b"two"], [b"at once"]]
        assert all(response.status == 0 and response.closed for response in responses)
        assert not made.calls
        assert made.session.call_count == 0


def test_batched_call_supports_every_outcome(handler, monkeypatch):
    reported = []
    monkeypatch.setattr("sys.unraisablehook", reported.append)
    with peer(handler) as made:
        failed, pending, declined, raised = send(
            made, b"!later!error", b"!later!pending", b"!later!decline", b"!later!raise"
        )
        made.exchange()
        assert [str(report.exc_value) for report in reported] == ["requested failure"]
        assert (made.responses[failed].status, made.responses[failed].message) == (
            5,
            b"100%25 gone",
        )
        assert made.responses[raised].status == 13
        assert not made.responses[pending].headers
        handler.pending[-1].respond(b"at last")
        [call] = made.calls
        assert call.next_message() == b"!later!decline"
        assert call.ended
        call.send_message(b"from Python")
        call.finish()
        made.exchange()
        assert made.responses[pending].messages == [b"at last"]
        assert made.responses[declined].messages == [b"from Python"]


def test_handler_is_not_called_for_reset_stream(handler):
    with peer(handler) as made:
        gone, there = send(made, b"!latergone", b"!laterthere")
        data = made.client.data_to_send()
        made.client.reset_stream(gone, 8)
        made.session.receive(data + made.client.data_to_send())
        assert handler.asked_again == [b"there"]
        made.exchange()
        assert made.responses[there].messages == [b"there"]
        assert made.session.call_count == 0


def test_batched_call_over_output_limit_is_passed_to_handler_again(handler):
    with peer(handler) as made:
        large, small = send(made, b"!later" + LARGE, b"!latersmall")
        made.session.receive(made.client.data_to_send())
        assert made.session.reading_paused
        assert handler.asked_again == [LARGE]
        made.exchange()
        assert handler.batched == [LARGE, b"small", b"small"]
        assert handler.asked_again == [LARGE, b"small"]
        assert made.responses[large].messages == [b"r" * 9_000_000]
        assert made.responses[small].messages == [b"small"]


def test_batched_calls_over_output_limit_are_served_in_order(handler):
    orders = [b"!r" + (1_200_000 + number).to_bytes(4, "little") for number in range(12)]
    with peer(handler) as made:
        ids = send(made, *[b"!later" + order for order in orders])
        made.session.receive(made.client.data_to_send())
        served_at_once = len(handler.asked_again)
        assert 1 < served_at_once < 12
        made.exchange()
        assert handler.asked_again == orders
        assert handler.batched == orders + orders[served_at_once:]
        sizes = [len(made.responses[stream_id].messages[0]) for stream_id in ids]
        assert sizes == [1_200_000 + number for number in range(12)]


def test_postponed_call_can_be_batched(handler):
    with peer(handler) as made:
        _, later = send(made, LARGE, b"!laterlater")
        made.session.receive(made.client.data_to_send())
        assert not handler.batched
        made.exchange()
        assert made.responses[later].messages == [b"later"]


def test_compressed_call_can_be_batched(handler):
    with peer(handler) as made:
        response = b"answer" * 1000
        packed = bytes(cramjam.snappy.compress(b"!later" + response))
        coding = (b"grpc-encoding", b"snappy"), (b"grpc-accept-encoding", b"snappy")
        headers = request_headers(b"/test/Echo", *coding)
        stream_id = made.send(frame(packed, 1), headers)
        made.exchange()
        [(flag, message)] = made.responses[stream_id].flagged_messages
        assert flag == 1
        assert bytes(cramjam.snappy.decompress(message)) == response
