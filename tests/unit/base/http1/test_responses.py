"""How responses are framed, and when they end the connection."""

import pytest

from regatta.base import limits
from testing.h1peer import parse_responses, request
from tests.fuzz.handlers import VALUE

KEY = b"/v1/tables/table/keys/key"
OLD = b"GET / HTTP/1.0\r\n\r\n"
OLD_KEPT = b"GET / HTTP/1.0\r\nConnection: Keep-Alive\r\n\r\n"


def stream(call):
    call.send_head(200, [])
    for part in (b"one", b"", b"-" * 26):
        call.send_data(part, encoded=False)
    call.end_response()


def test_header_names_have_usual_capitals(waiting):
    waiting.ask(request())
    names = b"content-type", b"etag", b"www-authenticate", b"regatta-ttl-ms"
    waiting.calls[0].respond(401, [(name, b"x") for name in names], b"body")
    assert waiting.read().startswith(
        b"HTTP/1.1 401 Unauthorized\r\nContent-Type: x\r\nETag: x\r\nWWW-Authenticate: x\r\n"
        b"Regatta-Ttl-Ms: x\r\nContent-Length: 4\r\nServer: regatta\r\nDate: "
    )


@pytest.mark.parametrize("status", [204, 304])
def test_status_without_body_has_no_length(connect, status):
    peer = connect(on_call=lambda call: call.respond(status, [], b"dropped"))
    assert [response.headers for response in peer.ask(request() * 2)] == [
        {b"server": b"regatta"}
    ] * 2


def test_status_without_phrase_is_well_formed(connect):
    [response] = connect(on_call=lambda call: call.respond(499, [], b"")).ask(request())
    assert response.status == 499


@pytest.mark.parametrize(
    ("data", "version", "connection"),
    [
        (request(), b"1.1", None),
        (request(b"GET", b"/", b"Connection: TE, Close"), b"1.1", b"close"),
        (OLD, b"1.0", b"close"),
        (OLD_KEPT, b"1.0", b"keep-alive"),
    ],
)
def test_connection_is_kept_as_the_client_asks(peer, data, version, connection):
    found = peer.ask(data * 2)
    assert (found[0].version, found[0].headers.get(b"connection")) == (version, connection)
    assert (len(found), peer.session.finished) == ((1, True) if found[0].closes else (2, False))


def test_body_of_unknown_size_is_chunked(connect):
    found = connect(on_call=stream).ask(request() * 2)
    assert [(response.body, response.closes) for response in found] == [
        (b"one" + b"-" * 26, False)
    ] * 2


def test_body_of_unknown_size_closes_http_1_0_connection(connect):
    peer = connect(on_call=stream)
    [response] = peer.ask(OLD_KEPT * 2)
    assert (response.body, response.closes) == (b"one" + b"-" * 26, True)
    assert peer.session.finished


def test_incomplete_response_closes_connection_without_last_chunk(waiting):
    waiting.ask(request() * 2)
    [call] = waiting.calls
    call.send_head(200, [])
    call.send_data(b"part", encoded=False)
    call.end_response(complete=False)
    assert waiting.read().endswith(b"\r\n\r\n4\r\npart\r\n")
    assert (waiting.session.finished, waiting.calls) == (True, [call])


@pytest.mark.parametrize("url", [KEY, KEY + b"-missing", b"/v1/tables/table/keys"])
def test_native_head_has_headers_of_get(native, url):
    head, get = native.ask(request(b"HEAD", url) + request(b"GET", url), heads=[0])
    assert (head, native.calls) == (get._replace(body=b""), [])
    assert get.body == VALUE or url != KEY


@pytest.mark.parametrize("on_call", [stream, lambda call: call.respond(200, [], b"body")])
def test_body_of_python_response_to_head_is_dropped(connect, on_call):
    head, get = connect(on_call=on_call).ask(request(b"HEAD") + request(), heads=[0])
    assert head == get._replace(body=b"") != get


def test_error_has_body_unless_its_own_request_is_head(connect):
    assert connect().ask(b"HEAD / HTTP/1.1\r\n\r\n", heads=[0])[0].status == 400
    assert connect().ask(request(b"HEAD") + b"?", heads=[0])[1].message


def test_finished_call_cannot_write_into_next_response(waiting):
    waiting.ask(request() * 2)
    first = waiting.calls[0]
    first.respond(200, [], b"first")
    assert len(waiting.ask()) == 1
    first.respond(200, [], b"again")
    stream(first)
    assert waiting.ask() == []
    assert (first.writable, first.cancelled, waiting.session.is_busy) == (False, False, True)


def test_blocked_call_is_notified_once_output_is_taken(waiting):
    waiting.ask(request())
    [call], notified = waiting.calls, []
    call.listener = lambda: notified.append(call.writable)
    call.send_head(200, [])
    assert not call.buffer_full
    call.send_data(bytes(limits.connection_stalled_bytes_max), encoded=False)
    assert (call.buffer_full, call.writable) == (True, False)
    waiting.session.output(1000)
    assert notified == []
    waiting.read()
    assert notified == [True]


def test_handler_exception_gets_500(connect, caplog):
    peer = connect(on_call=lambda call: 1 / 0)
    [response] = peer.ask(request() * 2)
    assert (response.status, response.closes, response.message) == (500, True, "internal error")
    assert "ZeroDivisionError" in caplog.text


def test_handler_exception_during_response_breaks_connection(connect):
    peer = connect(on_call=lambda call: (call.send_head(200, []), 1 / 0))
    peer.session.receive(request() * 2)
    assert peer.session.is_broken
    assert [response.status for response in parse_responses(peer.read(), heads=[0])] == [200]
