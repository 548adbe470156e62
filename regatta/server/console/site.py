"""Serves the console on the admin port: its static files, and the API below /console/api."""

import asyncio
import json

from aiohttp import web

from regatta.base import effects
from regatta.base.error_encoding import as_json
from regatta.base.errors import (
    InvalidArgument,
    PermissionDenied,
    Reason,
    RegattaError,
    ResourceExhausted,
)
from regatta.config import Settings
from regatta.server.admin import NodeStatus
from regatta.server.admin.http1 import protocol_of, send_events
from regatta.server.admin.port import wants_gzip
from regatta.server.api import event_stream
from regatta.server.api.call_context import Context
from regatta.server.api.responses import explain
from regatta.server.console import assets
from regatta.server.console.authorization import ConsoleAuthorizer
from regatta.server.console.endpoints import Endpoints, Events
from regatta.server.console.fields import Json
from regatta.server.console.versions import value_bytes_max

ROOT = "/console"
API = f"{ROOT}/api/"
body_bytes_max = 2 * value_bytes_max  # a value in base64, plus its table and key
call_s_max = 20.0
events_s_max = 50.0  # then the page reconnects: the port closes connections after a minute
calls_max = 8  # concurrent requests; each may briefly use a few megabytes
HOW_TO_ASK = "use POST, with a JSON object as the body and Content-Type: application/json"
TOO_LONG = (
    f"console requests need a Content-Length of at most {body_bytes_max} bytes: store "
    "larger values with `regatta put TABLE KEY @FILE`"
)
JSON = {"Content-Type": "application/json", "Cache-Control": "no-store"}

# The pages run nothing but their own files, and no text can become markup.
POLICY = "; ".join(
    (
        "default-src 'none'",
        "script-src 'self'",
        "style-src 'self'",
        "img-src 'self'",
        "connect-src 'self'",
        "base-uri 'none'",
        "form-action 'none'",
        "frame-ancestors 'none'",
        "require-trusted-types-for 'script'",
        "trusted-types 'none'",
    )
)
HEADERS = {
    "Content-Security-Policy": POLICY,
    "Cross-Origin-Opener-Policy": "same-origin",
    "Cross-Origin-Resource-Policy": "same-origin",
    "Referrer-Policy": "no-referrer",
    "X-Content-Type-Options": "nosniff",
}


class Site:
    """Handles console requests that have passed the admin port's own checks."""

    def __init__(
        self, status: NodeStatus, settings: Settings, admission: ConsoleAuthorizer
    ) -> None:
        """Load the static files."""
        self._files = assets.load()
        self._calls = Endpoints(status, settings)
        self._admission = admission
        self._status = status
        self._call_slots = asyncio.Semaphore(calls_max)

    async def serve(self, request: web.BaseRequest) -> web.StreamResponse:
        """Handle a request for /console or a path below it."""
        if request.path.startswith(API):
            response = await self._serve_call(request)
        else:
            response = self._send_file(request)
        response.headers.update(HEADERS)
        return response

    def _send_file(self, request: web.BaseRequest) -> web.Response:
        name = request.path.removeprefix(ROOT).removeprefix("/") or "index.html"
        file = self._files.get(name)
        if file is None:
            return web.Response(status=404, text="Not Found\n")
        if request.method not in ("GET", "HEAD"):
            return web.Response(status=405, headers={"Allow": "GET, HEAD"})
        # A restart may bring a new version, so browsers must revalidate on every load.
        headers = {"ETag": file.etag, "Cache-Control": "no-cache", "Vary": "Accept-Encoding"}
        if file.etag in request.headers.get("If-None-Match", ""):
            return web.Response(status=304, headers=headers)
        headers["Content-Type"] = file.content_type
        if not wants_gzip(request.headers.get("Accept-Encoding", "")):
            return web.Response(body=file.plain, headers=headers)
        headers["Content-Encoding"] = "gzip"
        return web.Response(body=file.packed, headers=headers)

    async def _serve_call(self, request: web.BaseRequest) -> web.StreamResponse:
        effects.track(effects.Effects())
        try:
            response = await self._call(request)
        except Exception as error:
            return refusal(explain(error, request.raw_path))
        if not isinstance(response, dict):
            return await self._send_events(request, response)
        body = json.dumps(response, separators=(",", ":")).encode()
        return web.Response(body=body, headers=JSON)

    async def _send_events(self, request: web.BaseRequest, events: Events) -> web.StreamResponse:
        response = web.StreamResponse(headers=HEADERS | dict(event_stream.HEADERS))
        response.force_close()
        end = protocol_of(request).end_events
        self._status.on_stopping.add(end)
        try:
            await send_events(request, response, events, events_s_max)
        finally:
            self._status.on_stopping.discard(end)
        return response

    async def _call(self, request: web.BaseRequest) -> Json | Events:
        if problem := self._admission.problem(request):
            raise PermissionDenied(problem)
        if request.method != "POST" or request.content_type != "application/json":
            raise InvalidArgument(HOW_TO_ASK)
        context = self._context(request)
        try:
            async with asyncio.timeout(call_s_max):
                await self._calls.identify(context)  # before the body is read
                fields = await read_fields(request)
                async with self._call_slots:
                    return await self._calls.serve(request.path.removeprefix(API), fields, context)
        except TimeoutError:
            raise context.expired() from None

    def _context(self, request: web.BaseRequest) -> Context:
        header = request.headers.get("Authorization", "")
        headers = [(b"authorization", header.encode(errors="surrogateescape"))] if header else []
        caller = self._admission.caller(request)
        return Context(headers, caller, asyncio.get_running_loop().time() + call_s_max)


async def read_fields(request: web.BaseRequest) -> Json:
    """Return the JSON object in a request's body; an empty body is an empty object."""
    size = request.content_length
    if size is None or size > body_bytes_max:
        raise ResourceExhausted(TOO_LONG, reason=Reason.REQUEST_TOO_LARGE)
    protocol = protocol_of(request)
    protocol.hold_body(size)
    try:
        fields = json.loads(await request.content.readexactly(size) or b"{}")
    except (EOFError, OSError):
        raise InvalidArgument("the body is truncated") from None
    except (ValueError, RecursionError):
        raise InvalidArgument("the body is not JSON") from None
    finally:
        protocol.hold_body(0)
    if not isinstance(fields, dict):
        raise InvalidArgument("the body is not a JSON object")
    return fields


def refusal(error: RegattaError) -> web.Response:
    """Return an error response."""
    return web.Response(status=error.http_status, body=as_json(error), headers=JSON)
