"""The connections of the admin port, which aiohttp serves."""

import asyncio
import logging
from collections.abc import AsyncGenerator, MutableMapping
from contextlib import aclosing, suppress
from typing import Any

from aiohttp import StreamReader, web
from aiohttp.http_parser import RawRequestMessage
from aiohttp.web_protocol import RequestHandler

from regatta.base import limits
from regatta.base.error_encoding import as_json
from regatta.base.errors import (
    HTTP_FAULTS,
    HTTP_STATUS,
    Code,
    Internal,
    PermissionDenied,
    RegattaError,
)
from regatta.base.http2 import add_received
from regatta.base.paced_log import PacedLog
from regatta.base.printable import client_name
from regatta.server.net.client_identity import Peer
from regatta.server.net.events import CONNECTION_ENDS
from regatta.server.net.identify import peer_of
from regatta.server.net.origin import Guard

chunk_bytes = 64 * limits.KIB  # size of the chunks in which a response is written
# Bytes of a body that are parsed in one iteration of the event loop, or a sixteenth as many chunks.
read_bytes = 16 * limits.KIB
fault_lines = 10, 10.0  # log lines about malformed requests, and the interval in seconds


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
    body_bytes = 0  # size of the body that is being received, as counted in the process's memory
    events_end: asyncio.Timeout | None = None  # ends the server-sent events that are being sent
    has_eof = False  # the peer has closed its side
    _first_body: StreamReader | None = None  # of the first request, until it has its response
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

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Store the identity of the peer."""
        self.peer = peer_of(transport)
        super().connection_made(transport)

    def data_received(self, data: bytes) -> None:
        """Parse data, unless a malformed request came before it."""
        if self._is_malformed:
            return
        before = self._request_count
        super().data_received(data)
        if self._request_count != before:
            self._is_malformed = not isinstance(self._messages[-1][0], RawRequestMessage)
            if before == 0:
                self._first_body = self._messages[0][1]

    def eof_received(self) -> bool:  # type: ignore[override]
        """Stay open for the response to the first request, if that is complete."""
        self.has_eof = True
        self.end_events()  # a browser that leaves the page looks the same
        return self._first_body is not None and self._first_body.is_eof()

    async def finish_response(
        self, request: web.BaseRequest, resp: web.StreamResponse, start_time: float | None
    ) -> tuple[web.StreamResponse, bool]:
        """Send a response, which is the last one if the peer has closed its side."""
        try:
            return await super().finish_response(request, resp, start_time)
        finally:
            self._first_body = None
            if self.has_eof:
                self.close()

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
        return closing(status, HTTP_FAULTS.get(status, Internal("internal error")))


def protocol_of(request: web.BaseRequest) -> Http1Protocol:
    """Return the protocol object of a request's connection."""
    protocol = request.protocol
    assert isinstance(protocol, Http1Protocol)
    return protocol


async def send_events(
    request: web.BaseRequest,
    response: web.StreamResponse,
    events: AsyncGenerator[bytes],
    s_max: float,
) -> None:
    """Send server-sent events until they end, *s_max* has passed, or end_events() is called."""
    protocol = protocol_of(request)
    is_whole = True  # the last event was sent completely
    if protocol.has_eof:
        s_max = 0
    with suppress(ConnectionError):
        try:
            async with aclosing(events), asyncio.timeout(s_max) as protocol.events_end:
                async for event in events:
                    if not response.prepared:
                        await response.prepare(request)
                    is_whole = False
                    # In chunks, since a TLS transport would hide that the client does not read.
                    for start in range(0, len(event), chunk_bytes):
                        await response.write(event[start : start + chunk_bytes])
                    is_whole = event.endswith(b"\n\n")
        except TimeoutError:
            response.force_close()
            if protocol.writing_paused:
                protocol.force_close()  # the client is not reading
            elif is_whole:
                await response.prepare(request)
                await response.write(CONNECTION_ENDS)
        finally:
            protocol.events_end = None


def check(guard: Guard, request: web.BaseRequest) -> str:
    """Return why *guard* rejects a request, or ""."""
    names = ("Host", "Origin", "Sec-Fetch-Site")
    return guard.certificate_problem(request.get_extra_info("peercert")) or guard.problem(
        *(request.headers.getall(name, ()) for name in names)
    )


def refusal(problem: str) -> web.Response:
    """Return the response to a request that a guard has rejected; its body is not read."""
    return closing(HTTP_STATUS[Code.PERMISSION_DENIED], PermissionDenied(problem))


def closing(status: int, error: RegattaError) -> web.Response:
    """Return an error response that closes the connection without reading more."""
    headers = {"Server": "regatta", "Content-Type": "application/json"}
    response = web.Response(status=status, body=as_json(error), headers=headers)
    response.force_close()
    return response
