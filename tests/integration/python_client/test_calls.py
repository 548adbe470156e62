"""The compiled modules without a socket: responses of servers and proxies, and the codec."""

import random
from pathlib import Path

import ngh2
import pytest
from hypothesis import given, strategies as st

from regatta_client import Internal, NoConnection, _messages, messages
from regatta_client._calls import Call, Session
from regatta_client.errors import error_of_call
from testing.h2peer import frame
from tests.fuzz import client
from tests.fuzz.client import BEGIN, HEADERS
from tests.integration.python_client.scripted_server import reset

ONE_WAY = True
OK = [(b"grpc-status", b"0")]
REFUSED_STREAM, CANCEL, ENHANCE_YOUR_CALM = 7, 8, 11


class Joined:
    """A session connected to a server that the test controls."""

    def __init__(self, settings: dict[int, int] | None = None) -> None:
        self.session = Session(HEADERS, 100_000)
        self.server = ngh2.Connection(ngh2.Role.SERVER)
        self.server.initiate_connection(settings or {})
        self.events: list[ngh2.Event] = []
        self.move()

    def begin(self, request: bytes = b"asked", timeout_s: float = 5.0) -> Call:
        call = self.session.begin("/test/Call", request, timeout_s, [("more", "1")])
        self.move()
        return call

    def move(self) -> None:
        while any(moved := (self.session.output(1 << 20), self.server.data_to_send())):
            self.server.receive_data(moved[0])
            self.session.receive(moved[1])
        self.events += self.server.events()

    def respond(self, body: bytes, trailers: list = OK, stream: int = 1) -> None:
        self.server.send_response(stream, BEGIN)
        self.server.send_data(stream, body)
        self.server.send_trailers(stream, trailers)
        self.move()

    def seen(self, kind: type) -> list:
        return [event for event in self.events if type(event) is kind]


def reported(call: Call) -> tuple[str, str]:
    error = error_of_call(call, "")
    return error.code, error.text


@pytest.mark.parametrize("size", [0, 1, 16_379, 16_380, 100_000])
@pytest.mark.parametrize("window", [3, 65_535])
def test_messages_survive_any_frame_size(size: int, window: int) -> None:
    message = random.Random(size).randbytes(size if window > 3 else size % 100)
    joined = Joined({4: window})
    call = joined.begin(message)
    assert b"".join(one.data for one in joined.seen(ngh2.DataReceived)) == frame(message)
    joined.respond(frame(message))
    assert (call.code, call.response) == (0, message)
    assert not joined.session.calls


@pytest.mark.parametrize(
    ("timeout_s", "sent"),
    [(1e-9, b"1m"), (4.9993, b"5000m"), (61.234, b"61300m"), (86_400.5, b"86500S"),
     (2_592_000, b"2600000S"), (float("inf"), b"10000000S"), (0, None)],
)  # fmt: skip
def test_timeout_header_is_rounded_up(timeout_s: float, sent: bytes | None) -> None:
    joined = Joined()
    joined.begin(timeout_s=timeout_s)
    headers = dict(joined.seen(ngh2.RequestReceived)[0].headers)
    assert (headers.get(b"grpc-timeout"), headers[b"more"]) == (sent, b"1")


@pytest.mark.parametrize(
    ("body", "trailers", "code", "text"),
    [
        (b"", [(b"grpc-status", b"5"), (b"grpc-message", b"gr%C3%BCn %z%ff")], "NOT_FOUND",
         "grün %z\ufffd"),
        (frame(b"a"), [(b"grpc-status", b"14")], "UNAVAILABLE", "no reason was given"),
        (frame(b"a"), [(b"grpc-status", b"99")], "UNKNOWN", "no reason was given"),
        (frame(b"a"), [(b"grpc-status", b"-0")], "UNKNOWN", "no reason was given"),
        (frame(b"a"), [(b"other", b"0")], "UNAVAILABLE", "without a gRPC status"),
        (b"", OK, "INTERNAL", "no complete message"),
        (frame(b"ab")[:-1], OK, "INTERNAL", "no complete message"),
        (frame(b"a") * 2, OK, "INTERNAL", "not one uncompressed gRPC message"),
        (frame(b"a", 1), OK, "INTERNAL", "not one uncompressed gRPC message"),
        (b"<html>", OK, "INTERNAL", "not one uncompressed gRPC message"),
        (frame(bytes(100_001))[:5], OK, "RESOURCE_EXHAUSTED", "(100001 vs. 100000)"),
    ],
)  # fmt: skip
def test_invalid_response_fails_only_its_call(body: bytes, trailers: list, code: str, text: str):
    joined = Joined()
    wrong, right = joined.begin(), joined.begin()
    joined.respond(body, trailers)
    joined.respond(frame(b"right"), stream=3)
    assert (wrong.response, right.response) == (None, b"right")
    assert (reported(wrong)[0], text in reported(wrong)[1]) == (code, True)


@pytest.mark.parametrize(
    ("status", "code"), [(401, "UNAUTHENTICATED"), (404, "UNIMPLEMENTED"), (502, "UNAVAILABLE")]
)
def test_proxy_error_page_is_mapped_by_http_status(status: int, code: str) -> None:
    joined = Joined()
    call = joined.begin()
    joined.server.send_response(1, [(b":status", b"%d" % status)])
    joined.server.send_data(1, b"<html></html>", end_stream=True)
    joined.move()
    assert (reported(call)[0], f"(HTTP {status})" in reported(call)[1]) == (code, True)


@pytest.mark.parametrize("error", [0, 2, REFUSED_STREAM, CANCEL, ENHANCE_YOUR_CALM])
def test_reset_stream_is_retryable_only_if_refused_before_fully_sent(error: int) -> None:
    joined = Joined({4: 10})
    whole, part = (joined.session.begin("/test/Call", bytes(size), 1.0, ()) for size in (5, 6))
    joined.session.output(1 << 20)
    joined.session.receive(reset(error)(1) + reset(error)(3))
    assert reported(whole)[0] == reported(part)[0] == "UNAVAILABLE"
    assert (whole.is_refused, part.is_refused) == (False, error == REFUSED_STREAM)
    assert isinstance(error_of_call(part, ""), NoConnection) == part.is_refused


def test_goaway_separates_unaccepted_calls_from_calls_in_doubt() -> None:
    joined = Joined({3: 2})
    taken, behind, waiting = joined.begin(), joined.begin(), joined.begin()
    joined.session.receive(bytes.fromhex("000008 07 00 00000000 00000001 00000000"))  # GOAWAY
    joined.session.output(1 << 20)
    late = joined.session.begin("/test/Call", b"", 1.0, ())
    assert (behind.is_refused, waiting.is_refused, late.is_refused) == (True, True, True)
    assert (taken.code, joined.session.finished) == (-1, False)
    joined.session.close()
    assert not taken.is_refused
    assert "the connection was lost" in reported(taken)[1]


def test_call_is_in_doubt_once_fully_sent() -> None:
    joined = Joined({4: 10})
    joined.server = ngh2.Connection(ngh2.Role.SERVER)  # the first server would open its windows
    whole, part = (joined.session.begin("/test/Call", bytes(size), 1.0, ()) for size in (5, 6))
    joined.session.output(1 << 20)
    joined.session.close()
    assert (whole.is_refused, part.is_refused) == (False, True)


def test_call_cancelled_before_sending_is_never_sent() -> None:
    joined = Joined({3: 1})
    first, second = joined.begin(b"first"), joined.begin(b"second")
    for call in second, first:
        joined.session.cancel(call, 4, b"late")
    joined.begin(b"third")
    assert [one.data[5:] for one in joined.seen(ngh2.DataReceived)] == [b"first", b"third"]
    assert reported(first) == reported(second) == ("DEADLINE_EXCEEDED", "late")


texts = st.binary(max_size=3) | st.sampled_from([bytes(size) for size in (120, 124, 128, 20_000)])


@given(texts, st.lists(st.tuples(texts, st.none() | texts), min_size=1, max_size=4), st.booleans())
def test_compiled_encoder_matches_protobuf(table: bytes, writes: list, linearizable: bool) -> None:
    keys = [key for key, _ in writes]
    for name, arguments in {
        "encode_get": (table, keys[0], linearizable),
        "encode_gets": (table, keys, linearizable),
        "encode_writes": (table, writes),
    }.items():
        assert getattr(_messages, name)(*arguments) == getattr(messages, name)(*arguments)


@pytest.mark.parametrize("codec", [_messages, messages])
def test_undecodable_response_raises_internal(codec) -> None:
    for decode in codec.decode_pair, codec.decode_pairs, codec.decode_revision:
        with pytest.raises(Internal, match="cannot decode the response"):
            decode(b"\x1a\x05ab")


@pytest.mark.parametrize("target", [client.conversations, client.responses])
def test_random_responses_do_not_crash_client(target, tmp_path: Path) -> None:
    with target(tmp_path) as run:
        for seed in range(300):
            run(random.Random(seed))
