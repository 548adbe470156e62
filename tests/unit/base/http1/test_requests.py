"""Parsing: where a request ends, what Python gets of it, and which requests are rejected."""

import pytest

from regatta.base import limits
from testing.h1peer import parse_responses, request

POST = b"POST / HTTP/1.1\r\nHost: localhost\r\n"
CHUNKED = POST + b"Transfer-Encoding: chunked\r\n\r\n"
EMPTY = b"0\r\n\r\n"
SMUGGLED = request(b"GET", b"/smuggled")
EXPECT = b"Expect: 100-continue"


def test_call_has_all_parts_of_request(waiting):
    lines = b"X-One: \t a  b \t", b"Empty:", b"Blank:  ", b"x-one: \xe9"
    assert waiting.ask(request(b"PUT", b"/a%20b?c=d", *lines, body=b"body")) == []
    [call] = waiting.calls
    assert (call.method, call.path, call.authority) == (b"PUT", b"/a%20b?c=d", b"localhost")
    assert call.headers == [
        (b"host", b"localhost"),
        (b"x-one", b"a  b"),
        (b"empty", b""),
        (b"blank", b""),
        (b"x-one", b"\xe9"),
        (b"content-length", b"4"),
    ]
    assert (call.ended, call.cancelled, call.needs_check) == (True, False, False)
    assert (call.unread_bytes, call.take_body(), call.take_body()) == (4, b"body", b"")


def test_grpc_content_type_does_not_make_a_grpc_call(peer):
    peer.ask(request(b"POST", b"/regatta.v1.KV/Put", b"Content-Type: application/grpc", body=b""))
    assert not peer.calls[0].is_grpc


def test_empty_lines_between_requests_are_ignored(peer):
    assert len(peer.ask(b"\r\n" + request() + b"\r\n\r\n" + request() + b"\r\n")) == 2
    assert peer.session.sweep(1.0) == 0


@pytest.mark.parametrize("method", [b"GET", b"HEAD", b"DELETE", b"OPTIONS"])
def test_body_of_any_method_is_not_taken_for_a_request(peer, method):
    peer.session.receive(request(method, body=SMUGGLED))
    assert [call.path for call in peer.calls] == [b"/"]


@pytest.mark.parametrize(
    "chunks",
    [
        b"b\r\nhello world\r\n0\r\n\r\n",
        b"1\r\nh\r\nA\r\nello world\r\n0\r\n\r\n",
        b"000b\r\nhello world\r\n000\r\n\r\n",
        b'5;a\r\nhello\r\n6;a=b;c="d;e"\r\n world\r\n0;last\r\n\r\n',
        b"b\r\nhello world\r\n0\r\nX-Sum: 1\r\nX-Empty:\r\n\r\n",
    ],
)
def test_chunks_are_joined(peer, chunks):
    bodies = [response.body for response in peer.ask(CHUNKED + chunks + request())]
    assert bodies == [b"POST / hello world", b"GET / "]


@pytest.mark.parametrize(
    "trailer",
    [
        b"Authorization: Bearer secret",
        b"Host: other",
        b"Origin: https://other.example",
        b"Expect: nothing",
        b"Connection: close",
        b"Connection: upgrade\r\nUpgrade: h2c",
    ],
)
def test_trailers_do_not_count_as_headers(peer, trailer):
    found = peer.ask(CHUNKED + b"0\r\n" + trailer + b"\r\n\r\n" + request())
    assert [(response.status, response.closes) for response in found] == [(200, False)] * 2
    first, second = peer.calls
    assert first.headers == [(b"host", b"localhost"), (b"transfer-encoding", b"chunked")]
    assert (first.authority, first.needs_check) == (b"localhost", False)
    assert second.headers == [(b"host", b"localhost")]


def with_headers(*lines: bytes, body: bytes = EMPTY) -> bytes:
    return POST + b"\r\n".join([*lines, b"", body])


LENGTH, CODING = b"Content-Length: 5", b"Transfer-Encoding: chunked"
MALFORMED = {
    "length and chunked": with_headers(LENGTH, CODING),
    "chunked and length": with_headers(CODING, LENGTH),
    "length and empty coding": with_headers(LENGTH, b"Transfer-Encoding:"),
    "equal lengths": with_headers(LENGTH, LENGTH),
    "different lengths": with_headers(b"Content-Length: 0", LENGTH),
    **{
        f"length {value!r}": with_headers(b"Content-Length: " + value)
        for value in (b"", b"5, 5", b"+5", b"-5", b"0x5", b"5.0", b"0 5", b"5\v", b"9" * 20)
    },
    **{
        f"coding {value!r}": with_headers(b"Transfer-Encoding: " + value)
        for value in (
            *(b"", b"identity", b"gzip, chunked", b"chunked, gzip", b"chunked, chunked"),
            *(b"xchunked", b'"chunked"', b"chunked;a=b", b",chunked", b"chunked,", b"\vchunked"),
        )
    },
    "chunked twice": with_headers(CODING, CODING),
    "space before colon": with_headers(b"Content-Length : 5"),
    "tab before colon": with_headers(b"Transfer-Encoding\t: chunked"),
    "no colon": with_headers(b"X"),
    "no name": with_headers(b": x"),
    "pseudo-header": with_headers(b":path: /other"),
    "folded value": with_headers(b"X: a", b" b"),
    "folded header": with_headers(b"X: a", b"\t" + LENGTH),
    "folded empty value": with_headers(b"X:", b" " + LENGTH),
    "folded coding": with_headers(b"Transfer-Encoding:", b" chunked"),
    "folded length": with_headers(b"Content-Length:", b" 5"),
    "space before first header": b"GET / HTTP/1.1\r\n Host: localhost\r\n\r\n",
    "LF after request line": b"GET / HTTP/1.1\nHost: localhost\r\n\r\n",
    "LF after header": with_headers(b"X: a\n" + LENGTH),
    "LF after empty header": with_headers(b"X:\n" + LENGTH),
    "LF after head": POST + b"\n",
    "CR in value": with_headers(b"X: a\r" + LENGTH),
    "NUL in value": with_headers(b"X: a\0b"),
    "chunked in HTTP/1.0": CHUNKED.replace(b"1.1", b"1.0") + EMPTY,
    "LF after chunk size": CHUNKED + b"1\nx\r\n" + EMPTY,
    "LF after chunk": CHUNKED + b"1\r\nx\n" + EMPTY,
    "LF in extension": CHUNKED + b"1;a\nb\r\nx\r\n" + EMPTY,
    "LF in quoted extension": CHUNKED + b'1;a="\n"\r\nx\r\n' + EMPTY,
    "LF after last chunk": CHUNKED + b"0\r\n\n",
    "long chunk": CHUNKED + b"1\r\nxyz" + EMPTY,
    **{
        f"chunk size {size!r}": CHUNKED + size + b"\r\nx\r\n" + EMPTY
        for size in (b"", b"-1", b"+1", b"0x1", b" 1", b"1 ", b"1_0", b"1" + b"0" * 15 + b"1")
    },
    "length in trailer": CHUNKED + b"0\r\n" + LENGTH + b"\r\n\r\n",
    "request in trailer": CHUNKED + b"0\r\n",
    "HTTP/1.0 PUT without length": b"PUT / HTTP/1.0\r\n\r\nvalue",
    "no host": b"GET / HTTP/1.1\r\n\r\n",
    "no host with absolute URL": b"GET http://localhost/ HTTP/1.1\r\n\r\n",
    "two hosts": with_headers(b"Host: localhost"),
    "CONNECT": request(b"CONNECT", b"localhost:443"),
    "unknown method": request(b"get"),
    "space in URL": request(b"GET", b"/a b"),
    "UTF-8 in URL": request(b"GET", "/?prefix=é".encode()),
    "relative URL": request(b"GET", b"a"),
    "HTTP/2 preface": b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
    **{
        version: request().replace(b"HTTP/1.1", version.encode())
        for version in ("HTTP/0.9", "HTTP/1.2", "HTTP/2.0", "HTTP/1.10", "http/1.1", "RTSP/1.0")
    },
}


def test_unescaped_url_gets_advice(peer):
    (response,) = peer.ask(MALFORMED["UTF-8 in URL"])
    assert "percent-encode" in response.message


@pytest.mark.parametrize("step", [1, 1000])
@pytest.mark.parametrize("data", MALFORMED.values(), ids=MALFORMED)
def test_malformed_request_gets_400_and_ends_connection(peer, data, step):
    data = request() + data + SMUGGLED
    for at in range(0, len(data), step):
        peer.session.receive(data[at : at + step])
    good, bad = peer.ask()
    assert (good.status, bad.status, bad.closes) == (200, 400, True)
    assert bad.message.startswith("invalid HTTP request: ")
    assert peer.session.fault == bad.message
    assert peer.session.finished
    assert peer.ask(request()) == []
    assert len(peer.calls) == 1


@pytest.mark.parametrize(
    ("url", "authority", "path"),
    [
        (b"http://kv.test/a?b", b"kv.test", b"/a?b"),
        (b"HTTPS://kv.test:1/", b"kv.test:1", b"/"),
        (b"http://[::1]:1", b"[::1]:1", b"/"),
        (b"http://kv.test?a/b", b"kv.test", b"/"),
        (b"//kv.test/a", b"localhost", b"//kv.test/a"),
        (b"*", b"localhost", b"*"),
    ],
)
def test_host_in_absolute_url_replaces_host_header(peer, url, authority, path):
    peer.ask(request(b"OPTIONS", url))
    assert (peer.calls[0].authority, peer.calls[0].path) == (authority, path)


def test_request_for_unaccepted_host_is_checked_by_python(native):
    asked = []

    def accepts_host(host: bytes) -> bool:
        asked.append(host)
        return host == b"localhost"

    native.session.accepts_host = accepts_host
    path = b"/v1/tables/table/keys/key"
    for url in (path, path, b"http://other" + path, b"http://localhos" + path, path):
        native.ask(request(b"GET", url))
    assert asked == [b"localhost", b"other", b"localhos"]
    assert [call.needs_check for call in native.calls] == [True, True]


@pytest.mark.parametrize("body", [None, b"body"])
@pytest.mark.parametrize("protocol", [b"h2c", b"websocket"])
def test_upgrade_is_ignored(peer, protocol, body):
    upgrade = request(b"POST", b"/", b"Connection: Upgrade", b"Upgrade: " + protocol, body=body)
    bodies = [response.body for response in peer.ask(upgrade + request())]
    assert bodies == [b"POST / " + (body or b""), b"GET / "]


@pytest.mark.parametrize(
    ("framing", "body"), [(LENGTH, b"hello"), (CODING, b"5\r\nhello\r\n" + EMPTY)]
)
def test_100_continue_is_sent_once_after_the_headers(peer, framing, body):
    head = with_headers(EXPECT, framing, body=b"")
    for _ in range(2):
        assert peer.ask(head[:-1]) == []
        assert [response.status for response in peer.ask(head[-1:])] == [100]
        assert peer.ask(body[:2]) == []
        assert [response.body for response in peer.ask(body[2:])] == [b"POST / hello"]


def test_100_continue_is_also_sent_for_a_complete_request(peer):
    data = request(b"POST", b"/", EXPECT, body=b"body") + request(b"GET", b"/", EXPECT)
    found = peer.ask(data + with_headers(LENGTH, body=b""))
    assert [response.status for response in found] == [100, 200, 100, 200]


def test_100_continue_waits_for_earlier_responses(waiting):
    assert waiting.ask(request() + with_headers(EXPECT, LENGTH, body=b"")) == []
    waiting.calls[0].respond(200, [], b"")
    assert [response.status for response in waiting.ask()] == [200, 100]


def test_expect_is_ignored_in_http_1_0(peer):
    assert peer.ask(with_headers(EXPECT, LENGTH, body=b"").replace(b"1.1", b"1.0")) == []
    assert [response.status for response in peer.ask(b"hello")] == [200]


def test_other_expectation_gets_417(peer):
    [response] = peer.ask(request(b"POST", b"/", b"Expect: 200-ok", body=SMUGGLED))
    assert (response.status, response.closes, peer.calls) == (417, True, [])


@pytest.mark.parametrize("lines", [(), (EXPECT,)])
def test_announced_body_above_limit_gets_413_at_once(peer, lines):
    length = b"Content-Length: %d" % (limits.rest_body_bytes_max + 1)
    [response] = peer.ask(with_headers(*lines, length, body=b""))
    assert (response.status, response.closes, peer.session.was_cut_short) == (413, True, True)
    assert peer.ask(SMUGGLED) == []
    assert peer.session.held_bytes == 0


@pytest.mark.parametrize(("last", "status"), [(b"", 200), (b"1\r\nx\r\n", 413)])
def test_chunked_body_is_limited(peer, last, status):
    size = limits.rest_body_bytes_max
    assert peer.ask(CHUNKED + b"%x\r\n%s\r\n" % (size, bytes(size))) == []
    assert [response.status for response in peer.ask(last + EMPTY)] == [status]


LONG = b"x" * limits.http1_head_bytes_max
TOO_LONG = {
    "URL": b"GET /" + LONG,
    "name": POST + LONG,
    "value": POST + b"X: " + LONG,
    "many headers": POST + b"a:\r\n" * (len(LONG) // 32),
    "trailer": CHUNKED + b"0\r\nX: " + LONG,
    "many trailers": CHUNKED + b"0\r\n" + b"a:\r\n" * (len(LONG) // 32),
}


@pytest.mark.parametrize("data", TOO_LONG.values(), ids=TOO_LONG)
def test_head_above_limit_gets_431_before_it_ends(peer, data):
    [response] = peer.ask(data)
    assert (response.status, response.closes) == (431, True)
    assert response.message == "the URL and the headers exceed 64 KiB"


def test_limit_applies_to_each_head_separately(peer):
    assert [response.status for response in peer.ask(request(b"GET", b"/" + LONG[100:]) * 3)] == [
        200
    ] * 3


CONVERSATION = b"".join(
    [
        request(b"GET", b"http://localhost/v1/tables/table/keys/key", b"Empty:"),
        request(b"HEAD", b"/v1/tables/table/keys/key"),
        request(b"POST", b"/v1/kv/range", body=b'{"table":"dGFibGU=","key":"aw=="}'),
        CHUNKED + b"2;a=b\r\nab\r\n1\r\nc\r\n0\r\nX: y\r\n\r\n",
        b"\r\nGET /old HTTP/1.0\r\nConnection: keep-alive\r\n\r\n",
        request(b"PUT", b"/", b"Connection: Upgrade", b"Upgrade: h2c", body=b"body"),
    ]
)


@pytest.mark.parametrize(
    "last", [request(b"GET", b"/", b"Connection: close"), MALFORMED["two hosts"]]
)
def test_every_split_gives_same_responses_and_calls(connect, handlers, last):
    data = CONVERSATION + last + SMUGGLED

    def outcome(chunks: list[bytes]) -> tuple[list[object], list[object]]:
        peer, output = connect(handlers[0]), b""
        for chunk in chunks:
            peer.session.receive(chunk)
            output += peer.read(len(chunks[0]) + 1)
        assert peer.session.finished
        calls = [(call.authority, call.headers) for call in peer.calls]
        return parse_responses(output, heads=[1]), calls

    expected = outcome([data])
    assert len(expected[0]) == 7
    assert outcome([bytes([byte]) for byte in data]) == expected
    for at in range(len(data)):
        assert outcome([data[:at], data[at:]]) == expected, at
