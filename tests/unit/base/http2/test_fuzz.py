"""Any split of the same bytes gives the same responses, and no input crashes or leaks."""

from types import ModuleType

from hypothesis import HealthCheck, given, settings, strategies as st

from regatta.base.http2 import Call, Session, live_streams
from testing.h2peer import Peer, Response, frame, http_headers, peer, request_headers
from testing.selection import examples

ECHO = request_headers(b"/test/Echo")
relaxed = settings(
    max_examples=examples(150), suppress_health_check=[HealthCheck.function_scoped_fixture]
)

small = st.binary(max_size=40)
orders = [b"!decline", b"!error", b"!lateranswer", b"!later!decline", b"!later!error"]
message = st.one_of(small, st.sampled_from(orders), st.just(70_000).map(bytes))
request = st.fixed_dictionaries(
    {
        "kind": st.sampled_from(["handler", "python", "plain"]),
        "messages": st.lists(message, max_size=3),
        "flags": st.sampled_from([0, 0, 0, 0, 1, 7]),
        "cut": st.sampled_from([0, 0, 0, 1, 6]),
        "timeout": st.sampled_from([b"", b"", b"1S", b"x"]),
        "cancelled": st.booleans(),
    }
)


def echo_request(call: Call) -> None:
    def go_on() -> None:
        if call.is_grpc:
            while (message := call.next_message()) is not None:
                call.send_message(message)
            if call.ended:
                call.finish(3, "ended", [(b"x-more", b"yes")])
        elif call.ended and not call.cancelled:
            call.respond(200, [(b"content-type", b"text/plain")], call.take_body())

    call.listener = go_on
    go_on()


def start(p: Peer, request: dict) -> bytes:
    """Send a request, and cancel it if specified; return the client's bytes before the reset."""
    body = b"".join(frame(message, request["flags"]) for message in request["messages"])
    body = body[: len(body) - request["cut"]]
    headers = http_headers(b"POST", b"/v1/kv/put")
    if request["kind"] != "plain":
        headers = ECHO if request["kind"] == "handler" else request_headers()
    if request["kind"] != "plain" and request["timeout"]:
        headers = [*headers, (b"grpc-timeout", request["timeout"])]
    stream = p.send(body, headers)
    sent = p.client.data_to_send()
    if request["cancelled"]:
        p.client.reset_stream(stream)
    return sent


def start_all(p: Peer, requests: list[dict]) -> bytes:
    return b"".join([start(p, request) for request in requests]) + p.client.data_to_send()


def play(handler: object, requests: list[dict], chunk_bytes: list[int]) -> dict[int, Response]:
    """Send all requests, splitting the client's bytes into chunks of the given sizes in turn."""
    with peer(handler, echo_request) as p:
        data = start_all(p, requests)
        turn = 0
        while data:
            offset = 0
            while offset < len(data):
                size = chunk_bytes[turn % len(chunk_bytes)]
                turn += 1
                p.session.receive(data[offset : offset + size])
                offset += size
            while output := p.session.output(chunk_bytes[0] * 100):
                p.client.receive_data(output)
            data = p.client.data_to_send()
        p.note_events()
        assert p.session.call_count == 0
        return p.responses


def comparable(responses: dict[int, Response], requests: list[dict]) -> list[object]:
    """Return the parts of the responses that must not depend on timing.

    A cancelled call may or may not have got a response first. A failing call may or may not have
    got responses to its first messages.
    """
    found: list[object] = []
    for response, request in zip(responses.values(), requests, strict=True):
        if request["flags"] or request["cut"]:
            found.append(None if request["cancelled"] else response.closed)
        elif not request["cancelled"]:
            found.append(response)
    return found


@relaxed
@given(
    requests=st.lists(request, min_size=1, max_size=6),
    chunk_bytes=st.lists(st.integers(1, 300), min_size=1, max_size=8),
)
def test_responses_do_not_depend_on_how_input_is_split(
    echo: ModuleType, requests: list[dict], chunk_bytes: list[int]
) -> None:
    whole = play(echo.Echo(), requests, [1 << 20])
    split = play(echo.Echo(), requests, chunk_bytes)
    assert comparable(split, requests) == comparable(whole, requests)


def recorded(requests: list[dict]) -> bytearray:
    p = Peer()
    data = start_all(p, requests)
    p.session.close()
    return bytearray(data)


def survive(handler: object, data: bytes) -> None:
    """Feed *data* to a session, respond to its calls, and check that no stream leaks."""
    before = live_streams()
    session = Session(handler, echo_request, lambda: None)
    for offset in range(0, len(data), 777):
        session.receive(data[offset : offset + 777])
        while session.output(5000):
            pass
    session.close()
    assert live_streams() == before


@relaxed
@given(
    requests=st.lists(request, min_size=1, max_size=4),
    changes=st.lists(st.tuples(st.integers(0, 1 << 16), st.integers(0, 255)), max_size=12),
    cut=st.one_of(st.none(), st.integers(24, 3000)),
)
def test_corrupted_input_does_not_crash_or_leak(
    echo: ModuleType, requests: list[dict], changes: list[tuple[int, int]], cut: int | None
) -> None:
    data = recorded(requests)
    for place, byte in changes:
        data[24 + place % (len(data) - 24)] = byte  # the preface stays
    survive(echo.Echo(), bytes(data[:cut]))


preface = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + b"\0\0\0\4\0\0\0\0\0"
any_frame = st.builds(
    lambda kind, flags, stream, payload: (
        len(payload).to_bytes(3, "big") + bytes([kind, flags]) + stream.to_bytes(4, "big") + payload
    ),
    st.integers(0, 12),
    st.integers(0, 255),
    st.sampled_from([0, 1, 1, 3, 5, 2, 2**31 - 1]),
    st.one_of(
        st.binary(max_size=60), st.sampled_from([bytes(4), bytes(8), b"\x82\x87\x84\x41\x00"])
    ),
)


@relaxed
@given(frames=st.lists(any_frame, max_size=20))
def test_arbitrary_frames_do_not_crash_or_leak(echo: ModuleType, frames: list[bytes]) -> None:
    survive(echo.Echo(), preface + b"".join(frames))


@relaxed
@given(data=st.binary(max_size=200))
def test_arbitrary_bytes_do_not_crash_or_leak(echo: ModuleType, data: bytes) -> None:
    survive(echo.Echo(), data)


def test_calls_cancelled_at_any_byte_do_not_leak(echo: ModuleType) -> None:
    p = Peer()
    p.send(frame(b"one"), ECHO)
    p.send(frame(b"two") + frame(b"three"))
    p.send(b"body", http_headers(b"POST", b"/v1/kv/put"))
    data = p.client.data_to_send()
    p.session.close()
    for size in range(len(data)):
        survive(echo.Echo(), data[:size])
