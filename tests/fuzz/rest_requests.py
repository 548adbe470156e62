"""Fuzzes the HTTP/1.1 session, and the native REST handler over both versions of HTTP."""

import json
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from random import Random
from typing import NamedTuple
from urllib.parse import quote_from_bytes, unquote_to_bytes

from regatta.base import limits
from regatta.base.errors import Code
from regatta.base.http2 import Call, NativeHandler, live_streams, memory_state
from regatta.pb.mvcc_pb2 import Command
from regatta.pb.regatta_pb2 import (
    DeleteRangeRequest,
    IncrementRequest,
    PutRequest,
    RangeRequest,
    TouchRequest,
)
from regatta.server.api import json_codec
from regatta.server.api.rest_routes import RESOURCE
from testing import h1peer, h2peer
from testing.h1peer import Http1Peer, Response, parse_responses
from tests.fuzz import documents, messages
from tests.fuzz.handlers import VALUE, rest_handler
from tests.fuzz.mutation import below, mutate_bytes, pick
from tests.fuzz.writes import RESULTS, Writes

Run = Callable[[Random], None]

POSTS = {
    b"/v1/kv/range": RangeRequest,
    b"/v1/kv/put": PutRequest,
    b"/v1/kv/deleterange": DeleteRangeRequest,
    b"/v1/kv/touch": TouchRequest,
    b"/v1/kv/increment": IncrementRequest,
}
TABLES = (*[b"table"] * 8, b"t%61ble", b"other", b"", b"%ff", b"%e2%82%ac", b"a%2Fb", b"t" * 300)
KEYS = (
    *[quote_from_bytes(key).encode() for key in (*messages.KEYS, b"key", b"key")],
    *(b"", b"%", b"%4", b"%zz", b"%6Bey", b"a/b", b"a+b", b"..", b"%ff%ff", b"z" * 1025),
)
FLAGS = (b"1", b"0", b"true", b"false", b"", b"TRUE")
NUMBERS = (b"0", b"1", b"2", b"01", b"-1", b"1000000000", b"%d" % 2**63, b"%d" % 2**64, b"9" * 40)
TTLS = tuple(number + unit for number in NUMBERS for unit in (b"ms", b"s", b"m", b"h", b""))
LIST_OPTIONS = (
    *((b"prefix", KEYS), (b"limit", NUMBERS), (b"keys_only", FLAGS)),
    *((b"linearizable", FLAGS), (b"text", FLAGS)),
)
POST_OPTIONS = ((b"text", (b"1",)), (b"defaults", (b"1",)))
HEADERS = (
    *[(b"if-none-match", tag) for tag in (b'"a-1"', b'W/"a-1"', b"*", b'"', b"W/", b'"a", "b"')],
    *((b"if-match", b'"a-1"'), (b"accept", b"*/*"), (b"accept", b"application/jsonl")),
    *((b"authorization", b"Bearer x"), (b"authorization", b""), (b"grpc-timeout", b"1S")),
    *((b"content-type", b"application/json"), (b"content-encoding", b"gzip")),
    *((b"origin", b"null"), (b"regatta-min-revision", b"1"), (b"x-long", b"x" * 3000)),
)
READ_FIELDS = (
    *(("range_end", "AA=="), ("rangeEndText", "z"), ("limit", 2), ("keys_only", True)),
    *(("countOnly", True), ("min_mod_revision", "1"), ("linearizable", False)),
)
JSON_FIELDS = {
    RangeRequest: READ_FIELDS,
    PutRequest: (("value", "dmFsdWU="), ("value_text", 'é\n"\U0001f600'), ("ttl_ms", "0")),
    DeleteRangeRequest: (("count", False), ("prevKv", False), ("range_end", "")),
    TouchRequest: (("ttl_ms", "5000"), ("ttlMs", 1)),
    IncrementRequest: (("by", "-1"), ("by", 2**63 - 1), ("by", 7), ("ttlMs", 1000)),
}
# Header lines that affect the framing or the connection.
LINES = (
    *(b"Connection: close", b"Connection: keep-alive", b"Connection: upgrade\r\nUpgrade: h2c"),
    *(b"Expect: 100-continue", b"Expect: 100-continue", b"Expect: x", b"Host: other", b"X:"),
    *(b"Transfer-Encoding: chunked", b"Content-Length: 3", b"Content-Length: 9000000", b" folded"),
    b"X: " + b"x" * limits.http1_head_bytes_max,
)


class Request(NamedTuple):
    """A request, for either version of HTTP."""

    method: bytes
    url: bytes
    headers: list[tuple[bytes, bytes]]
    body: bytes

    @property
    def lines(self) -> list[bytes]:
        """Its headers, as HTTP/1.1 writes them."""
        return [b"%s: %s" % header for header in self.headers]


def json_body(chance: Random, path: bytes) -> bytes:
    """Return a body that is usually flat enough for the native decoder."""
    if chance.random() < 0.15:
        return documents.document(chance)
    value = {"table": "dGFibGU=", "key": "a2V5"}
    value |= dict(pick(chance, JSON_FIELDS[POSTS[path]]) for _ in range(below(chance, 3)))
    if chance.random() < 0.2:
        value = documents.change(chance, value)
    text = json.dumps(value, ensure_ascii=chance.random() < 0.5).encode(errors="surrogatepass")
    return mutate_bytes(chance, text, 2) if chance.random() < 0.2 else text


def any_request(chance: Random) -> Request:
    """Return a request for a native route, with parameters that may be invalid."""
    method = pick(chance, (b"POST", b"POST", b"GET", b"GET", b"HEAD", b"PUT", b"DELETE"))
    url, body = b"/v1/tables/%s/keys" % pick(chance, TABLES), b""
    options: tuple[tuple[bytes, tuple[bytes, ...]], ...] = LIST_OPTIONS
    if method == b"POST":
        url, options = pick(chance, [*POSTS, *list(POSTS)[:2] * 2]), POST_OPTIONS
        body = json_body(chance, url)
    elif method == b"PUT":
        url, options = url + b"/" + pick(chance, KEYS), ((b"ttl", TTLS),)
        body = pick(chance, messages.VALUES)
    elif method == b"DELETE" or chance.random() < 0.5:
        url, options = url + b"/" + pick(chance, KEYS), ((b"linearizable", FLAGS),)
    chosen = [pick(chance, options) for _ in range(pick(chance, (0, 0, 0, 1, 1, 2, 3)))]
    if chosen:
        url += b"?" + b"&".join(name + b"=" + pick(chance, values) for name, values in chosen)
    headers = [pick(chance, HEADERS) for _ in range(pick(chance, (0, 0, 0, 1, 2)))]
    return Request(method, url, headers, body)


def complete_writes(writes: Writes) -> list[bytes]:
    """Let all pending writes succeed, and return their commands."""
    commands = [write.command for write in writes.log.proposed]
    for write in writes.log.proposed:
        write.complete(Code.OK, True, RESULTS[1])
    writes.forget()
    return commands


def check_nothing_is_held() -> None:
    """Check that the sessions, which are all closed, have freed their memory."""
    state = memory_state()
    assert (live_streams(), state["received"], state["unsent"]) == (0, 0, 0)


# HTTP/1.1: any input yields well-formed responses, which do not depend on how it is split.


def chunked(chance: Random, body: bytes) -> bytes:
    """Return a body in chunks, with extensions and trailers."""
    found = b""
    for chunk in (*filter(None, split(chance, body)), b""):
        found += b"%x%s\r\n" % (len(chunk), pick(chance, (b"", b"", b";a", b';a="b"')))
        found += chunk + b"\r\n" if chunk else b""
    return found + (pick(chance, LINES) + b"\r\n" if chance.random() < 0.2 else b"") + b"\r\n"


def encode(chance: Random, request: Request) -> bytes:
    """Return a request in one of the forms that HTTP/1.1 has, or in an invalid one."""
    url = b"http://localhost" + request.url if chance.random() < 0.05 else request.url
    lines = request.lines + ([pick(chance, LINES)] if chance.random() < 0.2 else [])
    if chance.random() < 0.2:
        data = h1peer.request(request.method, url, *lines, b"Transfer-Encoding: chunked")
        data += chunked(chance, request.body)
    else:
        data = h1peer.request(request.method, url, *lines, body=request.body or None)
    if chance.random() < 0.05:
        data = data.replace(b"HTTP/1.1", b"HTTP/1.0" + pick(chance, (b"", b"\r\n" + LINES[1])), 1)
    return mutate_bytes(chance, data) if chance.random() < 0.15 else data


def split(chance: Random, data: bytes) -> list[bytes]:
    """Return *data* in chunks."""
    if len(data) < 300 and chance.random() < 0.1:
        return [data[at : at + 1] for at in range(len(data))]
    cuts = sorted(below(chance, len(data)) for _ in range(below(chance, 20)))
    return [data[start:end] for start, end in zip([0, *cuts], [*cuts, len(data)], strict=True)]


def respond(call: Call) -> None:
    """Echo a request. The length of its path determines whether the response is a stream."""
    body = b"%s %s %r %s" % (call.method, call.path, call.headers, call.take_body())
    if len(call.path) % 3:
        call.respond(200, [], body)
    else:
        call.send_head(200, [(b"content-type", b"text/event-stream")])
        call.send_data(body + b"\n\n", encoded=False)
        call.end_response()


class Conversation:
    """A session whose Python calls and writes are completed later."""

    def __init__(self, handler: NativeHandler, writes: Writes, *, at_once: bool) -> None:
        """With *at_once*, Python responds as soon as it gets a call."""
        self.peer, self.writes = Http1Peer(handler, respond if at_once else None), writes
        self.output = b""

    def complete(self) -> None:
        """Complete the request that is being served."""
        complete_writes(self.writes)
        if self.peer.calls:
            respond(self.peer.calls.pop())

    def finish(self) -> list[Response]:
        """Serve all remaining requests, close the session, and return the final responses."""
        session = self.peer.session
        session.end_input()
        self.output += self.peer.read()
        while session.is_busy:
            self.complete()
            assert self.peer.is_notified
            self.output += self.peer.read()
        assert session.finished
        assert not session.is_broken
        session.close()
        return [
            response for response in parse_responses(self.output, None) if response.status != 100
        ]


def disturb(chance: Random, talk: Conversation, data: bytes) -> None:
    """Send *data* amid timeouts, drains and failing writes, and close at a random moment."""
    session, now_s = talk.peer.session, 1.0
    for chunk in split(chance, data):
        session.receive(chunk)
        now_s += pick(chance, (0, 0, 1, limits.headers_s_max, limits.request_idle_s_max))
        turn = below(chance, 30)
        if turn < 8:
            session.sweep(now_s)
        elif turn < 16:
            talk.writes.respond_to_some(chance)
        elif turn < 20 and talk.peer.calls:
            respond(talk.peer.calls.pop())
        elif turn < 24:
            (session.start_drain, session.end_drain, session.end_input, session.close)[turn - 20]()
        if chance.random() < 0.5:
            session.output(pick(chance, (1, 100, 65_536)))
    session.close()
    talk.writes.respond_to_some(chance)
    talk.complete()
    assert talk.peer.read() == b""


@contextmanager
def http1(directory: Path) -> Iterator[Run]:
    """Fuzz a session and its native handlers with mutated HTTP/1.1 conversations."""
    with rest_handler(directory) as (handler, writes):

        def run(chance: Random) -> None:
            data = b"".join(
                encode(chance, any_request(chance)) for _ in range(1 + below(chance, 5))
            )
            if chance.random() < 0.002:
                data *= limits.http1_pipelined_max
            whole = Conversation(handler, writes, at_once=True)
            whole.peer.session.receive(data)
            expected = whole.finish()

            talk = Conversation(handler, writes, at_once=chance.random() < 0.3)
            for chunk in split(chance, data):
                talk.peer.session.receive(chunk)
                if chance.random() < 0.5:
                    talk.complete()
                if chance.random() < 0.7:
                    talk.output += talk.peer.session.output(pick(chance, (1, 100, 65_536)))
            found = talk.finish()
            # A head that is both too long and malformed may get either error.
            if found != expected and {found[-1].status, expected[-1].status} == {400, 431}:
                del found[-1], expected[-1]
            assert found == expected

            disturb(chance, Conversation(handler, writes, at_once=False), data)
            check_nothing_is_held()

        yield run


# REST: the native handler reads requests as Python does, and responds alike over both versions.


def mutated(chance: Random, request: Request) -> Request:
    """Return *request* with a changed URL or header, which has no control characters."""

    def change(text: bytes, lowest: int) -> bytes:
        return bytes(max(byte, lowest) for byte in mutate_bytes(chance, text, 2) if byte != 0x7F)

    if chance.random() < 0.3:
        at = pick(chance, (1, len(request.url) // 2, len(request.url) - 3))
        request = request._replace(url=request.url[:at] + change(request.url[at:], ord("!")))
    if request.headers and chance.random() < 0.3:
        name, value = request.headers[0]
        request.headers[0] = name, change(value, ord(" ")).strip()
    return request


Served = tuple[Response, list[bytes]] | None  # with the proposed commands; None if it was declined


def over_http1(handler: NativeHandler, writes: Writes, request: Request) -> Served:
    """Send a request over HTTP/1.1."""
    peer = Http1Peer(handler, None)
    peer.session.receive(h1peer.request(*request[:2], *request.lines, body=request.body))
    commands = complete_writes(writes)
    found = parse_responses(peer.read(), [0] if request.method == b"HEAD" else [])
    peer.session.close()
    if peer.calls:
        assert (found, commands) == ([], [])
        return None
    assert peer.session.fault is None, peer.session.fault
    (response,) = found
    del response.headers[b"server"]
    return response, commands


def over_http2(handler: NativeHandler, writes: Writes, request: Request) -> Served:
    """Send a request over HTTP/2."""
    with h2peer.peer(handler) as peer:
        response = peer.ask(request.body, h2peer.http_headers(*request[:2], *request.headers))
        commands = complete_writes(writes)
        peer.exchange()
    if peer.calls:
        assert (response.headers, commands) == ({}, [])
        return None
    assert (response.closed, response.reset_code) == (True, None)
    status = int(response.headers.pop(b":status"))
    return Response(b"1.1", status, response.headers, bytes(response.body)), commands


def named_in(request: Request) -> tuple[bytes, bytes | None, bytes]:
    """Return the table, the key and the value that Python reads. Raises for invalid JSON."""
    path = request.url.partition(b"?")[0]
    if request.method == b"POST":
        message = POSTS[path]()
        json_codec.decode(message, request.body)
        return message.table, message.key, getattr(message, "value", b"")
    resource = RESOURCE.fullmatch(path.decode("latin-1"))
    assert resource is not None
    table, key = (text and unquote_to_bytes(text.encode("latin-1")) for text in resource.groups())
    return table, key, request.body


def check_served(request: Request, response: Response, commands: list[bytes]) -> None:
    """Check a native response and its proposals."""
    table, key, value = named_in(request)
    is_value = response.headers.get(b"content-type") == b"application/octet-stream"
    assert response.status < 500, response
    assert response.status != 200 or table == messages.TABLE
    if is_value:
        assert key in messages.KEYS[:-1]
    if request.method != b"HEAD":
        assert response.body == VALUE if is_value else isinstance(json.loads(response.body), dict)
    for command in map(Command.FromString, commands):
        assert command.table == table
        if request.method == b"PUT" or request.url.startswith(b"/v1/kv/put"):
            assert (command.kv.key, command.kv.value) == (key, value)
        elif command.type == Command.DELETE:
            assert (command.kv.key, command.range_end) == (key, b"")


def check_revalidation(
    chance: Random, handler: NativeHandler, writes: Writes, request: Request, tag: bytes
) -> None:
    """Check that only the ETag of a value gets the status 304."""
    at = below(chance, len(tag))
    sent = pick(chance, (tag, b"W/" + tag, tag[:at] + tag[at + 1 :], tag[:at] + b"x" + tag[at:]))
    served = over_http2(handler, writes, request._replace(headers=[(b"if-none-match", sent)]))
    assert (served is not None and served[0].status == 304) == (sent.removeprefix(b"W/") == tag)


@contextmanager
def rest(directory: Path) -> Iterator[Run]:
    """Fuzz the native REST handler with mutated URLs, headers and JSON bodies."""
    with rest_handler(directory) as (handler, writes):

        def run(chance: Random) -> None:
            request = mutated(chance, any_request(chance))
            second = over_http2(handler, writes, request)
            # Only HTTP/2 accepts other bytes in a URL.
            first = over_http1(handler, writes, request) if request.url.isascii() else second
            assert (first and first[0]) == (second and second[0]), (request, first, second)
            for served in filter(None, (first, second)):
                check_served(request, *served)
            if second and request.method == b"GET" and b"etag" in second[0].headers:
                check_revalidation(chance, handler, writes, request, second[0].headers[b"etag"])
            check_nothing_is_held()

        yield run
