"""Malformed requests of every kind, over gRPC and REST, on the sockets of a running daemon.

Each request gets a status code and message that describe the problem, and the connection stays
open wherever the protocol allows.
"""

import http.client
import json
import ssl
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

import grpc
import pytest

from regatta.pb.mvcc_pb2 import RequestOp
from regatta.pb.regatta_pb2 import PutRequest, RangeRequest, TxnRequest, WatchRequest, WatchResponse
from regatta.server.api.rest import no_such_path
from regatta.server.api.rest_routes import ROUTES
from testing.daemon import Daemon
from testing.unknown_groups import GROUPS, put_with, txn_with
from testing.waiting import TIMEOUT_S
from tests.integration.daemon.raw_http2 import H2, connected, frame
from tests.integration.daemon.tables import Table

PUT, RANGE, TXN = PutRequest, RangeRequest, TxnRequest


# Protobuf.

OVERLONG = b"\x80" * 10 + b"\x01"
BAD_TXN = b"\x0a\x01t\x1a\x08\x12\x06\x0a\x01k\x12\x09v"

MALFORMED = [
    (PUT, "Put", b"\x0a\x05t", "table: expected 5 bytes, found 1"),
    (PUT, "Put", b"\x0a\x01t\x12\xff\xff\xff\xff\x0fk", "key: expected 4294967295 bytes, found 1"),
    (PUT, "Put", b"\x0a\x01t\x12" + OVERLONG, "key: a varint has more than 10 bytes"),
    (PUT, "Put", b"\x0a\x01t\x20\xff", "prev_kv: truncated"),
    (PUT, "Put", b"\x0a\x01t\xff", "the tag at byte 3: truncated"),
    (PUT, "Put", b"\x07", "invalid field number 0"),
    (PUT, "Put", b"\x1e", "value: invalid wire type 6"),
    (PUT, "Put", b"\x1f\x01", "value: invalid wire type 7"),
    (PUT, "Put", b"\x1b\x08\x01", "value: unterminated group"),
    (PUT, "Put", b"\x1c", "value: end-group tag without a start-group tag"),
    (RANGE, "Range", b"\x0a\x01t\x20" + OVERLONG, "limit: a varint has more than 10 bytes"),
    (RANGE, "IterateRange", b"\x0a\x01t\x12\x02k", "key: expected 2 bytes, found 1"),
    (TXN, "Txn", BAD_TXN, "success[0].request_put.value: expected 9 bytes, found 1"),
]  # fmt: skip


@pytest.fixture(scope="module")
def channel(shared_daemon: Daemon) -> Iterator[grpc.Channel]:
    """One connection for all malformed messages of this module."""
    with shared_daemon.channel() as channel:
        yield channel


def sender(channel: grpc.Channel, method: str) -> Callable[[bytes], bytes]:
    """Return a function that sends a raw request and returns the last raw response."""
    call: Any = channel.unary_stream(f"/regatta.v1.KV/{method}")
    return lambda data: list(call(data, timeout=TIMEOUT_S))[-1]


def code_and_text(send: Callable[[bytes], bytes], data: bytes) -> tuple[str, str]:
    """Return the status code and message of the error response to a request."""
    with pytest.raises(grpc.RpcError) as caught:
        send(data)
    return caught.value.code().name, caught.value.details() or ""


@pytest.mark.parametrize(
    ("kind", "method", "data", "fault"), MALFORMED, ids=[case[-1] for case in MALFORMED]
)
def test_error_for_malformed_message_names_field(
    channel: grpc.Channel, kind: type, method: str, data: bytes, fault: str
) -> None:
    name = kind.DESCRIPTOR.full_name  # type: ignore[attr-defined]
    expected = ("INVALID_ARGUMENT", f"cannot decode {name}: {fault}")
    assert code_and_text(sender(channel, method), data) == expected


def test_field_with_wrong_wire_type_is_treated_as_unknown(channel: grpc.Channel) -> None:
    # Standard protobuf behaviour. Here, key is a varint and table is a fixed32.
    for data, text in (
        (b"\x0a\x01t\x10\x05", "key must be set"),
        (b"\x0dabcd\x12\x01k", "table must be set"),
        (b"\x0a\x01t\x13\x08\x01\x14", "key must be set"),
    ):
        for method in ("Put", "Range", "IterateRange", "DeleteRange"):
            assert code_and_text(sender(channel, method), data) == ("INVALID_ARGUMENT", text)


@pytest.mark.parametrize("name", GROUPS)
def test_watch_reads_transaction_that_protobuf_rejects(
    shared_daemon: Daemon, channel: grpc.Channel, table: Table, name: str
) -> None:
    table.put(b"key")
    revision = put_with(GROUPS[name], shared_daemon, table.name)
    request = WatchRequest(table=table.name, key=b"odd", since_revision=revision - 1)
    call = channel.unary_stream("/regatta.v1.Watch/Watch")
    responses = map(WatchResponse.FromString, call(request.SerializeToString(), timeout=TIMEOUT_S))
    assert next(response for response in responses if response.changes).changes[0].put.value == b"1"


@pytest.mark.parametrize("name", GROUPS)
def test_transaction_that_protobuf_rejects_is_invalid_in_missing_table(
    channel: grpc.Channel, name: str
) -> None:
    delete = RequestOp(request_delete_range=RequestOp.DeleteRange(key=b"key"))
    code, text = code_and_text(sender(channel, "Txn"), txn_with(GROUPS[name], b"absent", delete))
    assert (code, "unknown field" in text) == ("INVALID_ARGUMENT", True)


def test_truncated_message_is_rejected_or_parsed_like_protobuf(
    channel: grpc.Channel, table: Table
) -> None:
    table.put(b"key")
    operation = RequestOp(request_range=RequestOp.Range(key=b"key", limit=300))
    data = TxnRequest(table=table.name, success=[operation, operation]).SerializeToString()
    send = sender(channel, "Txn")
    for size in range(len(data) + 1):
        try:
            TxnRequest.FromString(data[:size])
        except Exception:
            code, text = code_and_text(send, data[:size])
            assert code == "INVALID_ARGUMENT"
            assert text.startswith("cannot decode regatta.v1.TxnRequest: ")
            assert "not a valid message" not in text
        else:
            if size <= len(table.name) + 1:
                assert code_and_text(send, data[:size])[1] == "table must be set"
            else:
                assert send(data[:size])


@pytest.fixture(scope="module")
def h2(shared_daemon: Daemon) -> H2:
    """One HTTP/2 connection that all the requests of this module share."""
    return H2(shared_daemon)


GOOD = RangeRequest(table=b"no table", key=b"k").SerializeToString()


@pytest.mark.parametrize("method", ["Range", "Put", "Txn"])
@pytest.mark.parametrize(
    ("body", "code"),
    [
        (b"", 12),
        (b"\0\0", 13),
        (frame(GOOD, size=len(GOOD) + 1), 13),
        (frame(GOOD) + b"\0", 13),
        (frame(GOOD, flag=1), 13),
        (frame(GOOD, flag=2), 13),
        (frame(GOOD, flag=0xFF), 13),
        (frame(b"", size=0xFFFFFFFF), 8),
        (frame(GOOD) + frame(GOOD), 12),
    ],
    ids=["none", "prefix cut", "cut", "rest", "compressed", "flag 2", "flag 255", "4 GiB", "two"],
)
def test_malformed_frame_fails_only_its_own_rpc(
    h2: H2, method: str, body: bytes, code: int
) -> None:
    headers, _ = h2.ask(f"/regatta.v1.KV/{method}", body)
    assert headers[":status"] == "200"
    assert headers["grpc-status"] == str(code), headers
    assert headers["grpc-message"]
    assert h2.ask("/regatta.v1.KV/Range", frame(GOOD))[0]["grpc-status"] == "5"


def test_non_grpc_content_type_is_routed_to_rest(h2: H2) -> None:
    for content_type in ("application/json", "text/plain", "", None, "application/grp"):
        headers, body = h2.ask("/regatta.v1.KV/Range", frame(GOOD), content_type)
        assert (headers[":status"], json.loads(body)["message"]) == ("404", no_such_path(ROUTES))
        headers, body = h2.ask("/v1/kv/range", b"{}", content_type)
        assert (headers[":status"], json.loads(body)["message"]) == ("400", "table must be set")


def test_grpc_request_to_rest_route_is_unimplemented(h2: H2) -> None:
    headers, _ = h2.ask("/v1/kv/range", frame(GOOD))
    assert (headers["grpc-status"], headers["grpc-message"]) == ("12", "unknown service v1/kv")


# JSON.


class Rest(NamedTuple):
    """The REST routes over a single connection that is never reopened."""

    send: Callable[[str, bytes], tuple[int, bytes]]

    def refusal(self, body: bytes, path: str = "/v1/kv/range") -> str:
        """Return the error message of a 400 response."""
        status, response = self.send(path, body)
        assert status == 400, response
        fields = json.loads(response)
        assert fields.pop("reason") in ("INVALID_ARGUMENT", "TXN_TOO_LARGE")
        assert fields.pop("outcome") == "NOT_APPLIED"
        assert fields == {"error": fields["message"], "code": 3, "message": fields["message"]}
        return str(fields["message"])


@pytest.fixture(scope="module")
def rest_http1(shared_daemon: Daemon) -> Iterator[Rest]:
    """REST over HTTP/1.1."""
    trust = ssl.create_default_context(cafile=str(shared_daemon.certificate.certificate_path))
    connection = http.client.HTTPSConnection(
        "localhost", shared_daemon.port, timeout=TIMEOUT_S, context=trust
    )
    connection.connect()
    connection.auto_open = 0  # fail instead of reconnecting

    def send(path: str, body: bytes) -> tuple[int, bytes]:
        connection.request("POST", path, body)
        response = connection.getresponse()
        return response.status, response.read()

    yield Rest(send)
    connection.close()


@pytest.fixture(params=["HTTP/1.1", "HTTP/2"])
def rest(request: pytest.FixtureRequest, rest_http1: Rest, h2: H2) -> Rest:
    """REST over each version of HTTP."""
    if request.param == "HTTP/1.1":
        return rest_http1

    def send(path: str, body: bytes) -> tuple[int, bytes]:
        headers, response = h2.ask(path, body, "application/json")
        return int(headers[":status"]), response

    return Rest(send)


HOSTILE = [
    (b"\xef\xbb\xbf{}", "invalid JSON: Unexpected UTF-8 BOM"),
    ("{}".encode("utf-16"), "invalid JSON: not UTF-8 at byte 0"),
    (b'{"table":"\xc3\x28"}', "invalid JSON: not UTF-8 at byte 10"),
    (b'{"table":"\xed\xa0\x80"}', "invalid JSON: not UTF-8 at byte 10"),
    (b'{"table":"\\ud800"}', "table: illegal base64 data at input byte 0"),
    (b'{"table":"dA==","table":"dA=="}', 'invalid JSON: "table" is given twice'),
    (b'{"a":{"b":1,"b":1}}', 'invalid JSON: "b" is given twice'),
    (b'{"key":"aw==","rangeEnd":"AA==","range_end":"AA=="}', "range_end: given twice"),
    (b"[]", "the body is not an object"),
    (b'[{"table":"dA=="}]', "the body is not an object"),
    (b"null null", "invalid JSON: Extra data"),
    (b"1", "the body is not an object"),
    (b'"{}"', "the body is not an object"),
    (b"{} {}", "invalid JSON: Extra data"),
    (b'{"table":"dA=="}\0', "invalid JSON: Extra data"),
    (b'{"table":"dA==",}', "invalid JSON: "),
    (b"{'table':1}", "invalid JSON: "),
    (b'{"table":"dA=="', "invalid JSON: "),
    (b'{"limit":NaN}', "invalid JSON: NaN is not a number"),
    (b'{"limit":-Infinity}', "invalid JSON: -Infinity is not a number"),
    (b'{"limit":1e400}', "limit: out of range"),
    (b'{"limit":1e-400}', "limit: not an integer"),
    (b'{"limit":01}', "invalid JSON: "),
    (b'{"limit":' + b"9" * 100_000 + b"}", ""),
    (b'{"limit":"0x10"}', "limit: not an integer"),
    (b'{"limit":"' + b"9" * 100_000 + b'"}', "limit: out of range"),
    (b'{"keys_only":"yes"}', "keys_only: not true or false"),
    (b'{"table":{"a":1}}', "table: not a base64 string"),
    (b'{"table":["dA=="]}', "table: not a base64 string"),
    (b'{"table":"dA=","key":"aw=="}', "table: illegal base64 data at input byte 2"),
    (b'{"table":"dA==","key":"a w="}', "key: illegal base64 data at input byte 1"),
    (b'{"table":"dA==","key":"a===="}', "key: illegal base64 data at input byte 1"),
    (b'{"table":"d+-_/w=="} ', "key must be set"),
    (b'{"a":' * 33 + b"1" + b"}" * 33, "invalid JSON: nested deeper than 32 levels"),
    (b'{"a":' + b"[" * 1_000_000, "invalid JSON: "),
    (b"[" * 8_000_000, "invalid JSON: nested deeper than 32 levels"),
    (b'{"a' * 100_000, "invalid JSON: "),
]  # fmt: skip


@pytest.mark.parametrize(("body", "text"), HOSTILE, ids=[repr(body[:30]) for body, _ in HOSTILE])
def test_hostile_body_is_rejected_and_connection_stays_open(
    rest: Rest, body: bytes, text: str
) -> None:
    assert rest.refusal(body).startswith(text)
    assert rest.send("/v1/maintenance/hash", b"")[0] == 200


# Ambiguous HTTP/1.1 requests, which two parsers could read differently.

HEAD = b"POST /v1/maintenance/hash HTTP/1.1\r\nHost: localhost\r\n"
SMUGGLED = b"GET /smuggled HTTP/1.1\r\nHost: localhost\r\n\r\n"

AMBIGUOUS = {
    "both lengths": b"Content-Length: 4\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
    "both, chunked first": b"Transfer-Encoding: chunked\r\nContent-Length: 4\r\n\r\n0\r\n\r\n",
    "two different lengths": b"Content-Length: 0\r\nContent-Length: 5\r\n\r\nabcde",
    "two lengths in one": b"Content-Length: 0, 5\r\n\r\nabcde",
    "signed length": b"Content-Length: +0\r\n\r\n",
    "negative length": b"Content-Length: -1\r\n\r\n",
    "hexadecimal length": b"Content-Length: 0x0\r\n\r\n",
    "spaced length": b"Content-Length: 1 0\r\n\r\n0123456789",
    "empty length": b"Content-Length:\r\n\r\n",
    "space before colon": b"Content-Length : 0\r\n\r\n",
    "unknown coding": b"Transfer-Encoding: cow\r\n\r\n",
    "chunked in the middle": b"Transfer-Encoding: chunked, identity\r\n\r\n0\r\n\r\n",
    "chunked twice": b"Transfer-Encoding: chunked\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
    "control byte before chunked": b"Transfer-Encoding: \x0bchunked\r\n\r\n0\r\n\r\n",
    "folded header": b"Transfer-Encoding:\r\n chunked\r\n\r\n0\r\n\r\n",
    "invalid chunk size": b"Transfer-Encoding: chunked\r\n\r\nxyz\r\n\r\n",
    "signed chunk": b"Transfer-Encoding: chunked\r\n\r\n-1\r\n\r\n",
    "prefixed chunk": b"Transfer-Encoding: chunked\r\n\r\n0x2\r\n{}\r\n0\r\n\r\n",
    "underscored chunk": b"Transfer-Encoding: chunked\r\n\r\n0_2\r\n{}\r\n0\r\n\r\n",
    "huge chunk size": b"Transfer-Encoding: chunked\r\n\r\n" + b"f" * 40 + b"\r\n",
    "chunk longer than declared": b"Transfer-Encoding: chunked\r\n\r\n1\r\n{}\r\n0\r\n\r\n",
    "bare line feed in a chunk": b"Transfer-Encoding: chunked\r\n\r\n2\n{}\r\n0\r\n\r\n",
    "zero byte in a header": b"X: a\0b\r\n\r\n",
    "bare carriage return": b"X: a\rContent-Length: 5\r\n\r\n",
    "header without a name": b": a\r\n\r\n",
    "header without a colon": b"Content-Length\r\n\r\n",
}  # fmt: skip


def read_all(connection: ssl.SSLSocket) -> bytes:
    """Read until the daemon closes the connection."""
    received = b""
    try:
        while data := connection.recv(65536):
            received += data
    except (ConnectionResetError, ssl.SSLEOFError):
        pass
    return received


@pytest.mark.parametrize("rest_of_request", AMBIGUOUS.values(), ids=AMBIGUOUS)
@pytest.mark.quick_cases(5)
def test_ambiguous_request_gets_400_and_closes_connection(
    shared_daemon: Daemon, rest_of_request: bytes
) -> None:
    with connected(shared_daemon, "http/1.1") as connection:
        connection.sendall(HEAD + rest_of_request + SMUGGLED)
        received = read_all(connection)
    assert received.startswith(b"HTTP/1.1 400 "), received[:200]
    # The smuggled request gets no response.
    assert received.count(b"HTTP/1.") == 1


@pytest.mark.parametrize(
    ("request_line", "reason"),
    [
        (b"POST /v1/kv/range HTTP/1.1 x", "version"),
        (b"POST /v1/kv/range", "version"),
        (b"POST /v1/kv/range HTTP/0.9", "version"),
        (b"POST /v1/kv/range HTTP/2.0", "version"),
        (b"POST /v1/kv/range HTTP/9.9.9", "version"),
        (b"P\0ST / HTTP/1.1", "method"),
        (b"PO ST / HTTP/1.1", "method"),
        (b"GET /\x7f\x01 HTTP/1.1", "url"),
        (b"x" * 100_000, "method"),
    ],
    ids=lambda line: repr(line[:28]),
)
def test_malformed_request_line_gets_400(
    shared_daemon: Daemon, request_line: bytes, reason: str
) -> None:
    with connected(shared_daemon, "http/1.1") as connection:
        connection.sendall(request_line + b"\r\nHost: localhost\r\n\r\n")
        received = read_all(connection)
    assert received.startswith(b"HTTP/1.1 400 ")
    fault = json.loads(received.partition(b"\r\n\r\n")[2])
    assert fault["message"].startswith("invalid HTTP request: ")
    assert reason in fault["message"]


def test_well_formed_chunked_and_pipelined_requests_are_served(
    shared_daemon: Daemon,
) -> None:
    chunked = HEAD + b"Transfer-Encoding: chunked\r\n\r\n1\r\n{\r\n1;x=y\r\n}\r\n0\r\n\r\n"
    last = (
        b"POST /v1/kv/put HTTP/1.1\r\nHost: localhost\r\n"
        b"Connection: close\r\nContent-Length: 2\r\n\r\n{}"
    )
    with connected(shared_daemon, "http/1.1") as connection:
        connection.sendall(chunked + HEAD + b"Content-Length: 0\r\n\r\n" + last)
        received = read_all(connection)
    assert received.count(b"HTTP/1.1 200 OK") == 2
    assert received.count(b"HTTP/1.1 400 Bad Request") == 1


def test_bad_input_caused_no_internal_error(shared_daemon: Daemon) -> None:
    # Must be last in the module: checks that all errors above were handled deliberately.
    assert "Traceback" not in shared_daemon.stderr
    assert "ERROR" not in shared_daemon.stderr
