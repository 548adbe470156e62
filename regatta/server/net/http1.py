"""REST over HTTP/1.1: aiohttp parses the requests, and the handlers are those of HTTP/2."""

import asyncio
import logging
from collections.abc import AsyncGenerator, Callable, MutableMapping
from contextlib import aclosing, suppress
from typing import Any

from aiohttp import web
from aiohttp.abc import AbstractStreamWriter
from aiohttp.http import HttpVersion10, HttpVersion11
from aiohttp.http_parser import RawRequestMessage
from aiohttp.streams import StreamReader
from aiohttp.web_protocol import RequestHandler
from multidict import CIMultiDict

from regatta.base import limits
from regatta.base.errors import HTTP_FAULTS, HTTP_STATUS, Code, as_json
from regatta.base.http2 import add_received
from regatta.base.paced_log import PacedLog
from regatta.base.printable import client_name
from regatta.server.net.client_identity import Peer
from regatta.server.net.events import last_event
from regatta.server.net.identify import peer_of
from regatta.server.net.origin import Guard
from regatta.server.net.rest_handler import RestHandler

piece_bytes = 64 * limits.KIB  # size of the chunks in which a response is written
# Bytes of a body that are parsed in one iteration of the event loop, or a sixteenth as many chunks.
read_bytes = 16 * limits.KIB
last_request_s = 1.0  # for a peer to send a last request before a drained connection is closed
fault_lines = 10, 10.0  # log lines about malformed requests, and the interval in seconds
connection_ends = "the node is closing this connection: reconnect"
MALFORMED = web.RequestKey("malformed", bool)  # the HTTP version is not supported

logger = logging.getLogger("server")


class ClientFaults(logging.LoggerAdapter[logging.Logger]):
    """The logger for aiohttp, which would log malformed requests as errors with a trace."""

    def __init__(self, found: logging.Logger) -> None:
        super().__init__(found)
        self._lines = PacedLog(found, *fault_lines)

    def exception(self, msg: object, *args: object, **kwargs: Any) -> None:
        self.debug(msg, *args)

    def debug(self, msg: object, *args: object, **kwargs: Any) -> None:
        """Write a line at a limited rate, since clients can cause it."""
        self._lines.debug(str(msg), *args)

    def process(
        self, msg: Any, kwargs: MutableMapping[str, Any]
    ) -> tuple[Any, MutableMapping[str, Any]]:
        return msg, kwargs


class Http1Protocol(RequestHandler):
    """An HTTP/1.1 connection. It is closed after a malformed request, which is not echoed."""

    peer = Peer()
    unsent_bytes = 0  # of a large response that is being sent
    headers_begun_s = 0.0  # when the first bytes of incomplete headers arrived, or 0.0
    reads_body = False  # the body of a request is being received
    body_bytes = 0  # size of that body, as counted in the process's memory
    is_draining = False  # the next response closes the connection
    events_end: asyncio.Timeout | None = None  # ends the server-sent events that are being sent
    _lost: asyncio.Event | None = None  # while it drains: set when the connection is lost
    _is_malformed = False  # a malformed request was received, so the rest cannot be parsed
    _is_resuming = False

    def __init__(self, server: web.Server, loop: asyncio.AbstractEventLoop, **options: Any) -> None:
        """*options* are those of aiohttp's RequestHandler."""
        # read_bufsize limits how much is parsed at once, since a body may have a chunk per byte.
        # Compressed bodies are not decompressed, as over HTTP/2: that could block the loop for a
        # second.
        super().__init__(
            server, loop=loop, read_bufsize=read_bytes, auto_decompress=False, **options
        )

    @property
    def idle(self) -> bool:
        """Whether no complete request is in progress."""
        return self.reads_body or (self._waiter is not None and not self._messages)

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Store the identity of the peer."""
        self.peer = peer_of(transport)
        super().connection_made(transport)

    def data_received(self, data: bytes) -> None:
        """Parse data, and record when incomplete headers began, for their time limit."""
        if self._is_malformed:
            return
        before = self._request_count
        waits = not self._messages and not self._request_in_progress
        super().data_received(data)
        if self._request_count != before:
            self.headers_begun_s = 0.0
            self._is_malformed = not isinstance(self._messages[-1][0], RawRequestMessage)
        elif waits and not self.headers_begun_s:
            self.headers_begun_s = self._loop.time()

    def resume_reading(self, resume_parser: bool = True) -> None:
        """Parse the rest of a long body in later iterations of the event loop."""
        if not resume_parser:
            super().resume_reading(resume_parser=False)
        elif self._reading_paused and not self._is_resuming:
            self._is_resuming = True
            self._loop.call_soon(self._resume)

    def _resume(self) -> None:
        self._is_resuming = False
        if self.transport is not None:
            super().resume_reading()

    def connection_lost(self, exc: BaseException | None) -> None:
        """Release the memory of the body."""
        self.hold_body(0)
        self.end_events()
        super().connection_lost(exc)
        if self._lost is not None:
            self._lost.set()

    async def drain(self) -> None:
        """Respond to one more request with `Connection: close`, and close the connection.

        If it were closed between two requests, the client could not know whether the second one was
        processed.
        """
        self.is_draining, self._lost = True, asyncio.Event()
        self.end_events()
        while self.transport is not None:
            try:
                await asyncio.wait_for(self._lost.wait(), last_request_s)
            except TimeoutError:
                if self.idle:
                    break
        self.close()
        await self.shutdown(None)

    def end_events(self) -> None:
        """End a stream of server-sent events, which might otherwise never end."""
        if self.events_end is not None and not self.events_end.expired():
            self.events_end.reschedule(self._loop.time())

    def hold_body(self, size: int) -> None:
        """Set the size of the body that is being received, and count it in the process's memory."""
        add_received(size - self.body_bytes)
        self.body_bytes = size

    def handle_error(
        self,
        request: web.BaseRequest,
        status: int = 500,
        exc: BaseException | None = None,
        message: str | None = None,
    ) -> web.StreamResponse:
        """Respond to a request that cannot be parsed."""
        fault = (message or "").partition("\n")[0]
        self.logger.debug("malformed request from %s: %s", client_name(self.peer), fault)
        if request.writer.output_size > 0:
            raise ConnectionError("the response has already begun")
        return last_answer(status)


class Http1:
    """Creates the protocol objects of HTTP/1.1 connections."""

    def __init__(self, rest: RestHandler, guard: Guard | None) -> None:
        """Pass all requests that *guard* accepts to *rest*. Needs a running loop."""
        self._rest = rest
        self._guard = guard
        self._loop = asyncio.get_running_loop()
        self._server = web.Server(
            self._answer,
            request_factory=self._make_request,
        )
        self._options: dict[str, Any] = {
            "access_log": None,
            "logger": ClientFaults(logging.getLogger("regatta.server")),
            "keepalive_timeout": limits.http1_idle_s_max,
        }

    def make_protocol(self) -> Http1Protocol:
        """Return the protocol of one new connection."""
        return Http1Protocol(self._server, self._loop, **self._options)

    def _make_request(
        self,
        message: RawRequestMessage,
        payload: StreamReader,
        protocol: RequestHandler,
        writer: AbstractStreamWriter,
        task: "asyncio.Task[None]",
    ) -> web.BaseRequest:
        malformed = message.version not in (HttpVersion10, HttpVersion11)
        request = web.BaseRequest(
            message._replace(version=HttpVersion11) if malformed else message,
            payload,
            protocol,
            writer,
            task,
            self._loop,
        )
        request[MALFORMED] = malformed
        return request

    async def _answer(self, request: web.BaseRequest) -> web.StreamResponse:
        response = await self._respond(request)
        if protocol_of(request).is_draining and not response.prepared:
            response.force_close()
        return response

    async def _respond(self, request: web.BaseRequest) -> web.StreamResponse:
        protocol = protocol_of(request)
        # The headers are complete.
        protocol.headers_begun_s = 0.0
        if request[MALFORMED]:
            return last_answer(400)
        problem = check(self._guard, request) if self._guard else ""
        if problem:
            return refusal(problem)
        try:
            if (request.content_length or 0) > limits.rest_body_bytes_max:
                return last_answer(413)
            if not await meets_expectation(request):
                return last_answer(417)
            protocol.reads_body = True
            async with asyncio.timeout(limits.body_s_max):
                body = await read_body(request.content, protocol.hold_body)
        except TooLargeError:
            return last_answer(413)
        except TimeoutError:
            return last_answer(408)
        finally:
            protocol.reads_body = False
            protocol.hold_body(0)
        try:
            status, headers, answer = await self._rest(
                request.method, request.raw_path, request.headers, body, peer=protocol.peer
            )
        except Exception:
            logger.exception("the handler of %s failed", request.raw_path)
            return last_answer(500)
        named = CIMultiDict(headers)
        named.setdefault("Server", "regatta")
        if not isinstance(answer, bytes):
            response = web.StreamResponse(status=status, headers=named)
            await send_events(request, response, answer)
            return response
        if len(answer) <= piece_bytes or request.method == "HEAD":
            return web.Response(status=status, headers=named, body=answer)
        response = web.StreamResponse(status=status, headers=named)
        await send_in_pieces(request, response, answer)
        return response


def protocol_of(request: web.BaseRequest) -> Http1Protocol:
    """Return the protocol object of a request's connection."""
    protocol = request.protocol
    assert isinstance(protocol, Http1Protocol)
    return protocol


async def send_in_pieces(
    request: web.BaseRequest, response: web.StreamResponse, body: bytes
) -> None:
    """Send a large body in chunks, each once the client has read enough.

    A TLS transport would buffer the whole body at once, and hide that the client does not read.
    """
    protocol = protocol_of(request)
    response.content_length = len(body)
    if protocol.is_draining:
        response.force_close()
    await response.prepare(request)
    await write_in_pieces(protocol, response, body)
    await response.write_eof()


async def write_in_pieces(
    protocol: Http1Protocol, response: web.StreamResponse, data: bytes
) -> None:
    """Write data in chunks, each once the client has read enough."""
    pieces = memoryview(data)
    try:
        for start in range(0, len(data), piece_bytes):
            protocol.unsent_bytes = len(data) - start
            await response.write(pieces[start : start + piece_bytes])
    finally:
        protocol.unsent_bytes = 0


async def send_events(
    request: web.BaseRequest,
    response: web.StreamResponse,
    events: AsyncGenerator[bytes],
    s_max: float | None = None,
) -> None:
    """Send server-sent events until they end, *s_max* has passed, or the connection is drained."""
    protocol = protocol_of(request)
    is_whole = True  # the last event was sent completely
    s_max = 0.0 if protocol.is_draining else s_max
    with suppress(ConnectionError):
        try:
            async with aclosing(events), asyncio.timeout(s_max) as protocol.events_end:
                async for event in events:
                    if not response.prepared:
                        await response.prepare(request)
                    is_whole = False
                    await write_in_pieces(protocol, response, event)
                    is_whole = event.endswith(b"\n\n")
        except TimeoutError:
            response.force_close()
            if protocol.writing_paused:
                protocol.force_close()  # the client is not reading
            elif is_whole:
                await response.prepare(request)
                await response.write(last_event(Code.UNAVAILABLE, connection_ends))
        finally:
            protocol.events_end = None


async def meets_expectation(request: web.BaseRequest) -> bool:
    """Send `100 Continue` to a client that waits for it (RFC 9110, 10.1.1).

    Returns False if the client expects anything else.
    """
    expected = request.headers.get("Expect", "")
    if not expected or request.version < HttpVersion11:
        return True
    if expected.lower() != "100-continue":
        return False
    await request.writer.write(b"HTTP/1.1 100 Continue\r\n\r\n")
    request.writer.output_size = 0  # the response itself has not begun
    return True


class TooLargeError(Exception):
    """The body is larger than the limit."""


async def read_body(content: StreamReader, note_size: Callable[[int], None]) -> bytes:
    """Return the whole body of a request; *note_size* is called with its size as it grows.

    Raises TooLargeError, and TimeoutError if it arrives too slowly.
    """
    body = bytearray()
    try:
        while not content.at_eof():
            progress_bytes = len(body) + limits.body_progress_bytes_min
            async with asyncio.timeout(limits.request_idle_s_max):
                while len(body) < progress_bytes and not content.at_eof():
                    body += await content.readany()
                    if len(body) > limits.rest_body_bytes_max:
                        raise TooLargeError
                    note_size(len(body))
        return bytes(body)
    finally:
        body.clear()  # the traceback of an error would keep it until the next garbage collection


def check(guard: Guard, request: web.BaseRequest) -> str:
    """Return why *guard* rejects a request, or ""."""
    names = ("Host", "Origin", "Sec-Fetch-Site")
    return guard.certificate_problem(request.get_extra_info("peercert")) or guard.problem(
        *(request.headers.getall(name, ()) for name in names)
    )


def refusal(problem: str) -> web.Response:
    """Return the response to a request that a guard has rejected; its body is not read."""
    return closing(HTTP_STATUS[Code.PERMISSION_DENIED], Code.PERMISSION_DENIED, problem)


def last_answer(status: int) -> web.Response:
    """Return the response to an invalid HTTP request, or to one whose handler has failed."""
    return closing(status, *HTTP_FAULTS.get(status, HTTP_FAULTS[500]))


def closing(status: int, code: Code, text: str) -> web.Response:
    """Return an error response that closes the connection without reading more."""
    headers = {"Server": "regatta", "Content-Type": "application/json"}
    response = web.Response(status=status, body=as_json(code, text), headers=headers)
    response.force_close()
    return response
