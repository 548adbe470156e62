"""The same request, split at any byte, gets the same response from the real read path."""

from pathlib import Path

import pytest

from regatta.base.http2 import Call
from regatta.cluster.replica._leaders import Leaders
from regatta.pb.regatta_pb2 import RangeRequest, RangeResponse
from regatta.storage import BatchReader
from regatta.tables.kv._read import ReadHandler
from testing import dataset
from testing.h2peer import Peer, Response, frame, http_headers, peer, request_headers

RANGE = b"/regatta.v1.KV/Range"
TIMEOUT = (b"grpc-timeout", b"5S")
found = RangeRequest(table=b"fleet", key=b"key-3").SerializeToString()
missing = RangeRequest(table=b"fleet", key=b"key-x").SerializeToString()
no_table = RangeRequest(table=b"none", key=b"key-3").SerializeToString()

REQUESTS = {
    "found": (request_headers(RANGE, TIMEOUT), frame(found)),
    "missing": (request_headers(RANGE), frame(missing)),
    "declined": (request_headers(RANGE), frame(no_table)),
    "malformed": (request_headers(RANGE), frame(b"\xff\xff")),
    "two messages": (request_headers(RANGE), frame(found) * 2),
    "no message": (request_headers(RANGE), b""),
    "cut": (request_headers(RANGE), frame(found)[:-1]),
    "bad timeout": (request_headers(RANGE, (b"grpc-timeout", b"5s")), frame(found)),
    "rest": (http_headers(b"POST", b"/v1/kv/range", (b"content-length", b"7")), b'{"a":1}'),
}


@pytest.fixture(scope="module")
def handler(tmp_path_factory: pytest.TempPathFactory) -> ReadHandler:
    folder: Path = tmp_path_factory.mktemp("data")
    keys = [b"key-%d" % n for n in range(10)]
    return ReadHandler(
        BatchReader(dataset.make(folder, "fleet", keys, b"value" * 20)),
        replica=1,
        leaders=Leaders(),
    )


def respond(call: Call) -> None:
    """Respond to calls that the handler declines: echo their messages, then send an error."""

    def go_on() -> None:
        if not call.ended or call.cancelled:
            return
        if call.is_grpc:
            while (message := call.next_message()) is not None:
                call.send_message(message)
            call.finish(5, "not here: 100 %\n")
        else:
            call.respond(200, [(b"x-kind", b"rest")], call.take_body())

    call.listener = go_on
    go_on()


def play(handler: ReadHandler, request: str, cuts: list[int]) -> Response:
    """Send one request, splitting the connection's bytes at *cuts*; return its response."""
    headers, body = REQUESTS[request]
    with peer(handler, respond) as p:
        stream = p.send(body, headers)
        data = p.client.data_to_send()
        for begin, end in zip([0, *cuts], [*cuts, len(data)], strict=True):
            p.session.receive(data[begin:end])
            while output := p.session.output(1000):
                p.client.receive_data(output)
        p.exchange()
        found = p.responses[stream]
        assert found.closed
        # An error found early ends with a reset that stops the client; that depends on the cuts.
        found.reset_code = None
        return found


def size_of(request: str) -> int:
    headers, body = REQUESTS[request]
    p = Peer()
    p.send(body, headers)
    size = len(p.client.data_to_send())
    p.session.close()
    return size


@pytest.mark.parametrize("request_name", REQUESTS)
def test_split_at_any_byte_gives_same_response(handler: ReadHandler, request_name: str) -> None:
    whole = play(handler, request_name, [])
    size = size_of(request_name)
    assert size > 80
    for cut in range(1, size):
        assert play(handler, request_name, [cut]) == whole
    assert play(handler, request_name, list(range(1, size))) == whole


def test_two_splits_give_same_response(handler: ReadHandler) -> None:
    whole = play(handler, "found", [])
    (message,) = whole.messages
    assert RangeResponse.FromString(message).kvs[0].value == b"value" * 20
    size = size_of("found")
    for first in range(1, size - 1):
        for second in range(first + 1, size, 41):
            assert play(handler, "found", [first, second]) == whole


def test_sample_requests_get_expected_statuses(handler: ReadHandler) -> None:
    statuses = {name: play(handler, name, []) for name in REQUESTS if name != "rest"}
    assert {name: found.status for name, found in statuses.items()} == {
        "found": 0,
        "missing": 0,
        "declined": 5,
        "malformed": 5,
        "two messages": 5,
        "no message": 5,
        "cut": 13,
        "bad timeout": 13,
    }
    assert statuses["two messages"].messages == [found, found]
    assert play(handler, "rest", []).body == b'{"a":1}'
