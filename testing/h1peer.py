"""A client connected to an Http1Session without a socket, and a strict parser of responses."""

import json
import re
from collections.abc import Callable, Collection
from typing import NamedTuple

from regatta.base.http1 import Http1Session
from regatta.base.http2 import Call, NativeHandler

STATUS_LINE = re.compile(rb"HTTP/(1\.[01]) ([1-5]\d\d) [ -~]*")
HEADER_LINE = re.compile(rb"([A-Za-z0-9-]+): ([\t -~\x80-\xff]*)")
CHUNK_LINE = re.compile(rb"([0-9a-f]+)\r\n")


class Response(NamedTuple):
    """A response; *headers* has names in lower case, and no Date."""

    version: bytes
    status: int
    headers: dict[bytes, bytes]
    body: bytes

    @property
    def closes(self) -> bool:
        """Whether it announces the end of the connection."""
        return self.headers.get(b"connection") == b"close"

    @property
    def message(self) -> str:
        """The message of an error."""
        return str(json.loads(self.body)["message"])


def request(
    method: bytes = b"GET", url: bytes = b"/", *headers: bytes, body: bytes | None = None
) -> bytes:
    """Return a request with the given header lines, Host, and the length of *body*."""
    lines = [b"%s %s HTTP/1.1" % (method, url), b"Host: localhost", *headers]
    if body is not None:
        lines.append(b"Content-Length: %d" % len(body))
    return b"\r\n".join([*lines, b"", body or b""])


def parse_head(data: bytes, at: int) -> tuple[Response, int]:
    """Return the response that begins at *at*, without its body, and where that begins."""
    end = data.index(b"\r\n\r\n", at)
    first, *lines = data[at:end].split(b"\r\n")
    status_line = STATUS_LINE.fullmatch(first)
    assert status_line, first
    headers: dict[bytes, bytes] = {}
    for line in lines:
        header = HEADER_LINE.fullmatch(line)
        assert header, line
        assert header[1].lower() not in headers, line
        headers[header[1].lower()] = header[2]
    status = int(status_line[2])
    assert status == 100 or headers.pop(b"date").endswith(b" GMT")
    assert not {b"content-length", b"transfer-encoding"} <= headers.keys()
    return Response(status_line[1], status, headers, b""), end + 4


def parse_body(head: Response, data: bytes, at: int) -> tuple[bytes, int]:
    """Return the body that begins at *at*, and where it ends."""
    if b"content-length" in head.headers:
        end = at + int(head.headers[b"content-length"])
        assert end <= len(data), "the body is incomplete"
        return data[at:end], end
    if b"transfer-encoding" not in head.headers:
        assert head.closes, "the body has no end"
        return data[at:], len(data)
    assert (head.version, head.headers[b"transfer-encoding"]) == (b"1.1", b"chunked")
    chunks: list[bytes] = []
    while not chunks or chunks[-1]:
        line = CHUNK_LINE.match(data, at)
        assert line, "the body is incomplete"
        at = line.end() + int(line[1], 16) + 2
        assert data[at - 2 : at] == b"\r\n"
        chunks.append(data[line.end() : at - 2])
    return b"".join(chunks), at


def parse_responses(data: bytes, heads: Collection[int] | None = ()) -> list[Response]:
    """Parse complete responses. Those at the positions in *heads* are responses to HEAD.

    If *heads* is None, a response to HEAD is recognized by what follows its headers.
    """
    found: list[Response] = []
    at = 0
    while at < len(data):
        assert not found or not found[-1].closes, "output after Connection: close"
        response, at = parse_head(data, at)
        if heads is None:
            is_head = at == len(data) or data.startswith(b"HTTP/1.", at)
        else:
            is_head = len(found) in heads
        if not is_head and response.status not in (100, 204, 304):
            body, at = parse_body(response, data, at)
            response = response._replace(body=body)
        found.append(response)
    return found


def echo(call: Call) -> None:
    """Respond with the method, the URL and the body."""
    call.respond(200, [], b"%s %s %s" % (call.method, call.path, call.take_body()))


class Http1Peer:
    """A session, and the calls that it has passed to Python."""

    def __init__(
        self, handler: NativeHandler | None = None, on_call: Callable[[Call], None] | None = echo
    ) -> None:
        """Without *on_call*, the test responds to *calls*."""
        self.calls: list[Call] = []
        self.is_notified = False
        self._on_call = on_call
        self.session = Http1Session(handler, self._note_call, self._note_output)

    def _note_call(self, call: Call) -> None:
        self.calls.append(call)
        if self._on_call is not None:
            self._on_call(call)

    def _note_output(self) -> None:
        self.is_notified = True

    def flush(self, bytes_max: int = 1 << 20) -> bytes:
        """Return the output of one iteration of the event loop."""
        self.is_notified = False
        return b"".join(iter(lambda: self.session.output(bytes_max), b""))

    def read(self, bytes_max: int = 1 << 20) -> bytes:
        """Return the output, until the session no longer asks for another iteration."""
        chunks = [self.flush(bytes_max)]
        while self.is_notified:
            chunks.append(self.flush(bytes_max))
        return b"".join(chunks)

    def ask(self, data: bytes = b"", heads: Collection[int] = ()) -> list[Response]:
        """Send *data*, and return the new responses."""
        self.session.receive(data)
        return parse_responses(self.read(), heads)
