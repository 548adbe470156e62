"""Messages to idle streams arrive complete, in order, and within the client's windows."""

from collections.abc import Iterator
from typing import Any

import ngh2
import pytest

from testing.h2peer import Peer, frame, peer

INITIAL_WINDOW_SIZE = 4


@pytest.fixture
def made() -> Iterator[Peer]:
    with peer() as found:
        yield found


def open_stream(made: Peer, echo: Any, first: bytes = b"first") -> tuple[int, Any]:
    """Begin a response, and hand it to a feeder; return the stream's id and the feeder."""
    stream_id = made.send(frame(b"watch"))
    made.exchange()
    made.calls[-1].send_message(first)
    return stream_id, echo.Feeder(made.calls[-1])


def messages(made: Peer, stream_id: int) -> list[bytes]:
    made.exchange()
    return made.responses[stream_id].messages


def test_stream_is_idle_once_everything_is_sent(made, echo):
    stream_id, feeder = open_stream(made, echo)
    assert not feeder.is_idle
    assert messages(made, stream_id) == [b"first"]
    assert feeder.is_idle
    assert made.session.call_count == 1
    assert 0 < made.session.held_bytes < 1024


def test_messages_arrive_in_order(made, echo):
    stream_id, feeder = open_stream(made, echo)
    sent = [b"%d" % number * (number % 50) for number in range(200)]
    feeder.push(frame(sent[0]))  # before the headers are sent
    made.exchange()
    for number in range(1, 200, 3):
        feeder.push(frame(sent[number]) + b"".join(map(frame, sent[number + 1 : number + 3])))
        if number % 7 == 0:
            made.exchange()
    assert messages(made, stream_id) == [b"first", *sent]


def test_large_messages_arrive_complete(made, echo):
    stream_id, feeder = open_stream(made, echo)
    sent = [b"a" * 16_379, b"b" * 16_380, b"c" * 300_000, b"d"]  # a frame has 16,384 bytes
    made.exchange()
    for message in sent:
        feeder.push(frame(message))
    assert messages(made, stream_id) == [b"first", *sent]
    assert feeder.is_idle
    assert feeder.sent_count > 0


def test_windows_of_slow_client_are_respected(echo):
    # libnghttp2 ends a connection whose peer sends more than the windows allow.
    with peer(settings={INITIAL_WINDOW_SIZE: 1000}, reads_by_itself=False) as made:
        stream_id, feeder = open_stream(made, echo, b"")
        made.exchange()
        for number in range(100):
            feeder.push(frame(b"%03d" % number * 30))
        made.exchange()
        assert len(made.responses[stream_id].body) == 1000
        assert not feeder.is_idle
        read = 0
        while (got := len(made.responses[stream_id].body)) > read:
            assert got - read <= 1000
            made.client.acknowledge_received_data(got - read, stream_id)
            read = got
            made.exchange()
        assert made.responses[stream_id].messages[1:] == [b"%03d" % n * 30 for n in range(100)]


def test_other_calls_proceed_alongside_idle_stream(made, echo):
    stream_id, feeder = open_stream(made, echo)
    made.exchange()
    other = made.send(frame(b"ask"))
    made.exchange()
    feeder.push(frame(b"second"))
    made.calls[-1].send_message(b"answer")
    made.calls[-1].finish()
    feeder.push(frame(b"third"))
    assert messages(made, other) == [b"answer"]
    assert messages(made, stream_id) == [b"first", b"second", b"third"]
    assert made.responses[other].status == 0


def test_python_call_can_resume_idle_stream(made, echo):
    stream_id, feeder = open_stream(made, echo)
    made.exchange()
    feeder.push(frame(b"second"))
    call = feeder.take_back()
    call.send_message(b"third")
    again = echo.Feeder(call)
    made.exchange()
    again.push(frame(b"fourth"))
    call = again.take_back()
    call.finish(5, "gone")
    assert messages(made, stream_id) == [b"first", b"second", b"third", b"fourth"]
    response = made.responses[stream_id]
    assert (response.status, response.message, response.closed) == (5, b"gone", True)
    assert made.session.call_count == 0
    assert made.session.held_bytes == 0


@pytest.mark.parametrize("while_idle", [True, False])
def test_source_is_notified_when_its_stream_closes(made, echo, while_idle):
    stream_id, feeder = open_stream(made, echo)
    if while_idle:
        made.exchange()
    assert feeder.is_idle == while_idle
    made.client.reset_stream(stream_id, ngh2.ErrorCode.CANCEL)
    made.exchange()
    assert feeder.closed_count == 1
    assert (made.session.call_count, made.session.held_bytes) == (0, 0)


def test_sources_are_notified_when_connection_closes(made, echo):
    feeders = [open_stream(made, echo)[1] for _ in range(3)]
    made.exchange()
    feeders[0].push(frame(b"not read"))
    made.session.close()
    assert [feeder.closed_count for feeder in feeders] == [1, 1, 1]
    assert made.session.held_bytes == 0
