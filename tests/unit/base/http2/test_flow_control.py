"""Back-pressure in both directions limits the cost of a slow or greedy peer."""

from types import ModuleType

import ngh2
import pytest

from regatta.base import limits
from regatta.base.http2 import Call
from regatta.base.limits import MIB, request_bytes_max, rest_body_bytes_max
from testing.h2peer import Peer, frame, http_headers, peer, request_headers
from testing.selection import mostly_long

ECHO = request_headers(b"/test/Echo")
window_bytes = 65535
large_bytes_max = limits.connection_large_bytes_max
initial_window_size = int(ngh2.Setting.INITIAL_WINDOW_SIZE)


def large_reply(size: int) -> bytes:
    return frame(b"!r" + size.to_bytes(4, "little"))


# -- inbound --------------------------------------------------------------------------------------


def test_message_of_maximum_size_arrives() -> None:
    message = bytes(range(256)) * (request_bytes_max // 256)
    with peer() as p:
        p.send(frame(message))
        p.exchange()
        assert p.calls[0].ended
        assert p.calls[0].next_message() == message


def test_native_handler_gets_message_of_maximum_size(echo: ModuleType) -> None:
    message = bytes(range(256)) * (request_bytes_max // 256)
    with peer(echo.Echo(), settings={initial_window_size: 8 * MIB}) as p:
        p.client.set_local_window_size(8 * MIB)
        assert p.ask(frame(message), ECHO).messages == [message]


@pytest.mark.parametrize("size", [65_530, 65_531, 200_000])
def test_second_large_message_of_a_unary_call_is_noticed(echo: ModuleType, size: int) -> None:
    with peer(echo.Echo()) as p:
        p.send(frame(bytes(size)) * 2, ECHO)
        p.exchange()
        (call,) = p.calls
        assert call.next_message() == bytes(size)
        p.exchange()
        assert call.next_message() == bytes(size)


def test_unread_stream_may_send_only_one_window() -> None:
    with peer() as p:
        stream = p.send(frame(b"x" * 1000) * 200, end=False)
        p.exchange()
        assert p.client.queued_body_size(stream) == 200 * 1005 - window_bytes
        (call,) = p.calls
        for _ in range(200):
            assert call.next_message() == b"x" * 1000
            p.exchange()
        assert p.client.queued_body_size(stream) == 0
        assert call.next_message() is None


def test_messages_that_fill_the_window_unevenly_never_stall() -> None:
    sizes = [40_000, 60_000, 65_530, 65_531, 1, 300_000, 0, 70_000, 5] * 3
    with peer() as p:
        stream = p.send(b"".join(frame(bytes([n % 251]) * n) for n in sizes))
        taken: list[int] = []
        p.exchange()
        while (message := p.calls[0].next_message()) is not None:
            assert message == bytes([len(message) % 251]) * len(message)
            taken.append(len(message))
            p.exchange()
        assert taken == sizes
        assert p.calls[0].ended
        assert p.client.queued_body_size() == 0
        assert stream == 1


def test_padding_does_not_exhaust_window() -> None:
    # ngh2 cannot pad, so the frames are built by hand.
    with peer() as p:
        stream = p.send(end=False)
        p.exchange()
        padded = bytes([255]) + b"\0" + (0).to_bytes(4, "big") + bytes(255)
        header = len(padded).to_bytes(3, "big") + b"\0\x08" + stream.to_bytes(4, "big")
        for _ in range(1000):  # 261 bytes each: four windows in total
            p.session.receive(header + padded)
            assert p.calls[0].next_message() == b""
            while output := p.session.output(1 << 16):
                p.client.receive_data(output)
        p.note_events()
        updates = [event for event in p.events if isinstance(event, ngh2.WindowUpdated)]
        granted = sum(event.increment for event in updates if event.stream_id == stream)
        assert granted >= 261_000 - window_bytes


@pytest.mark.long
def test_many_large_uploads_use_limited_memory_and_all_arrive() -> None:
    message = b"v" * (1 * MIB)
    with peer() as p:
        p.exchange()
        streams = [p.send(frame(message)[:-1], end=False) for _ in range(150)]
        p.exchange()
        # The streams share large_bytes_max, in addition to each stream's own window.
        received = sum(len(message) + 4 - p.client.queued_body_size(stream) for stream in streams)
        assert large_bytes_max - MIB < received <= large_bytes_max + 150 * window_bytes
        done = 0
        while done < len(streams):
            before = done
            for stream, call in zip(streams, p.calls, strict=True):
                if p.client.queued_body_size(stream) == 0 and not call.ended:
                    p.client.send_data(stream, message[-1:], end_stream=True)
                    p.exchange()
                    assert call.next_message() == message
                    call.finish()
                    done += 1
            p.exchange()
            assert done > before
        assert all(p.responses[stream].status == 0 for stream in streams)


def test_cancelled_upload_frees_its_reservation() -> None:
    body = frame(b"v" * (4 * MIB))[:-1]
    with peer() as p:
        streams = [p.send(body, end=False) for _ in range(5)]
        p.exchange()
        waiting = [stream for stream in streams if p.client.queued_body_size(stream)]
        assert len(waiting) == 1
        p.client.reset_stream(streams[0])
        p.exchange()
        assert p.client.queued_body_size() == 0


@pytest.mark.parametrize("announced", [True, False])
def test_plain_body_of_maximum_size_arrives(announced: bool) -> None:
    body = bytes(range(256)) * (rest_body_bytes_max // 256)
    more = ((b"content-length", b"%d" % len(body)),) if announced else ()
    with peer() as p:
        p.send(body, http_headers(b"POST", b"/put", *more))
        p.exchange()
        assert p.calls[0].ended
        assert p.calls[0].take_body() == body


def test_many_plain_bodies_without_length_do_not_deadlock() -> None:
    with peer() as p:
        streams = [p.send(b"x" * MIB, http_headers(b"POST", b"/put")) for _ in range(40)]
        p.exchange()
        while p.client.queued_body_size():
            ended = [call for call in p.calls if call.ended]
            assert ended
            for call in ended:
                if len(call.take_body()):
                    call.respond(200, [], b"")
            p.exchange()
        for call in p.calls:
            call.respond(200, [], b"")
        p.exchange()
        assert all(p.responses[stream].headers[b":status"] == b"200" for stream in streams)


# -- outbound -------------------------------------------------------------------------------------


def test_output_is_returned_in_chunks_of_requested_size(echo: ModuleType) -> None:
    with peer(echo.Echo(), settings={initial_window_size: 8 * MIB}) as p:
        p.client.set_local_window_size(8 * MIB)
        stream = p.send(large_reply(2 * MIB), ECHO)
        p.session.receive(p.client.data_to_send())
        chunks = []
        while output := p.session.output(100_000):
            chunks.append(len(output))
            p.client.receive_data(output)
        p.note_events()
        assert max(chunks) < 100_000 + 17_000
        assert p.responses[stream].messages == [b"r" * (2 * MIB)]


@pytest.mark.long
def test_native_calls_wait_while_too_much_is_unsent(echo: ModuleType) -> None:
    handler = echo.Echo()
    with peer(handler) as p:
        p.exchange()
        streams = [p.send(large_reply(MIB), ECHO) for _ in range(100)]
        p.session.receive(p.client.data_to_send())
        assert handler.call_count == limits.connection_unsent_bytes_max // MIB + 1
        assert p.session.reading_paused
        # One window is sent. The peer reads no more for now, so no further calls are served.
        output = p.session.output(1 * MIB) + p.session.output(1 * MIB)
        assert len(output) < window_bytes + 2000
        assert p.session.output(1 * MIB) == b""
        assert handler.call_count == 5
        # Now the peer's window holds the output back: its window updates must be read.
        assert not p.session.reading_paused
        p.client.receive_data(output)
        p.exchange()
        assert all(p.responses[stream].messages == [b"r" * MIB] for stream in streams)
        assert handler.call_count == 100


def test_peer_that_reads_nothing_uses_little_memory(echo: ModuleType) -> None:
    handler = echo.Echo()
    with peer(handler, reads_by_itself=False, settings={initial_window_size: 0}) as p:
        p.exchange()
        for _ in range(500):
            p.send(large_reply(100_000), ECHO)
        p.exchange()
        assert p.session.held_bytes < limits.connection_stalled_bytes_max + 100_000 + 500 * 3000
        before = handler.call_count
        p.send(large_reply(100_000), ECHO)
        p.exchange()
        assert handler.call_count == before


def test_call_is_not_writable_while_its_window_is_closed() -> None:
    with peer(reads_by_itself=False, settings={initial_window_size: 0}) as p:
        streams = [p.send(frame(b"go")) for _ in range(3)]
        p.exchange()
        notified: list[int] = []
        for stream, call in zip(streams, p.calls, strict=True):
            call.listener = lambda stream=stream: notified.append(stream)
            assert not call.writable
        for _ in range(3):  # other frames don't notify it
            p.client.ping(bytes(8))
            p.exchange()
        assert notified == []
        p.client.update_settings({initial_window_size: 100_000})
        p.exchange()
        assert notified == streams
        assert all(call.writable for call in p.calls)


def test_cancelled_postponed_calls_are_dropped(echo: ModuleType) -> None:
    handler = echo.Echo()
    with peer(handler, reads_by_itself=False) as p:
        p.exchange()
        streams = [p.send(large_reply(4 * MIB), ECHO) for _ in range(10)]
        p.exchange()
        assert handler.call_count == 2
        later = p.send(frame(b"later"))
        p.exchange()
        assert p.calls == []
        for stream in streams[2:]:
            p.client.reset_stream(stream)
        p.exchange()
        assert p.session.call_count == 3
        for stream in streams[:2]:
            p.client.reset_stream(stream)
        p.exchange()
        assert handler.call_count == 2
        # The unsent data was freed with its streams, so the last call is served.
        (call,) = p.calls
        call.finish(0)
        p.exchange()
        assert p.responses[later].status == 0


def test_reading_pauses_while_transport_is_blocked(echo: ModuleType) -> None:
    with peer(echo.Echo(), settings={initial_window_size: 16 * MIB}) as p:
        p.client.set_local_window_size(256 * MIB)
        p.exchange()
        for _ in range(3):
            p.send(large_reply(2_500_000), ECHO)
        p.session.receive(p.client.data_to_send())
        assert p.session.reading_paused
        p.session.output(4 * MIB)
        assert not p.session.reading_paused
        p.exchange()
        assert not p.session.reading_paused


def stream_lazily(p: Peer, call: Call, chunk: bytes, chunks: int) -> list[int]:
    """Send *chunks* messages, each once the previous one is sent; return a counter of them."""
    sent = [0]

    def go_on() -> None:
        while sent[0] < chunks and call.writable:
            call.send_message(chunk)
            sent[0] += 1
        if sent[0] == chunks and not call.cancelled:
            call.finish()

    call.listener = go_on
    go_on()
    return sent


@pytest.mark.parametrize("count", mostly_long([20, 200]))
def test_reader_with_tiny_window_gets_huge_stream_chunk_by_chunk(count: int) -> None:
    chunk = bytes(range(256)) * 256
    with peer(settings={initial_window_size: 10_000}) as p:
        stream = p.send(frame(b"go"))
        p.exchange()
        sent = stream_lazily(p, p.calls[0], chunk, count)
        assert sent == [1]
        p.exchange()
        assert sent == [count]
        assert p.responses[stream].messages == [chunk] * count
        assert p.responses[stream].status == 0


def test_stalled_reader_costs_memory_of_one_chunk() -> None:
    chunk = b"p" * MIB
    with peer(reads_by_itself=False) as p:
        p.send(frame(b"go"))
        p.exchange()
        sent = stream_lazily(p, p.calls[0], chunk, 10_000)
        p.exchange()
        p.exchange()
        assert sent == [1]


def test_call_waits_for_others_that_fill_the_connection() -> None:
    notified: list[bool] = []
    with peer(reads_by_itself=False) as p:
        p.client.set_local_window_size(MIB)
        greedy, patient = p.send(frame(b"a")), p.send(frame(b"b"))
        p.exchange()
        first, second = p.calls
        first.send_message(b"x" * (9 * MIB))
        p.exchange()
        assert not second.writable
        second.listener = lambda: notified.append(second.writable)
        p.client.reset_stream(greedy)
        p.exchange()
        assert notified == [True]
        second.finish()
        p.exchange()
        assert p.responses[patient].status == 0


def test_empty_messages_and_empty_end_are_sent() -> None:
    with peer() as p:
        stream = p.send(frame(b"go"))
        p.exchange()
        p.calls[0].send_message(b"")
        p.exchange()
        p.calls[0].send_message(b"")
        p.exchange()
        p.calls[0].finish()
        p.exchange()
        assert p.responses[stream].messages == [b"", b""]
        assert p.responses[stream].trailers == {b"grpc-status": b"0"}
