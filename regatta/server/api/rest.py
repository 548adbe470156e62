"""The REST routes, which convert JSON to and from the messages of the gRPC handlers."""

import asyncio
import re
from collections.abc import AsyncGenerator, Callable, Hashable, Iterable, Iterator, Mapping
from contextlib import AbstractAsyncContextManager, contextmanager
from dataclasses import dataclass
from functools import partial
from typing import Any

from google.protobuf.message import Message

from regatta.base import limits
from regatta.base.errors import HTTP_STATUS, Code, InvalidArgument, NotFound, as_json
from regatta.server.api import event_stream, json_codec
from regatta.server.api.call_context import NOBODY, Context
from regatta.server.api.json_codec import Form
from regatta.server.api.memory_budget import MemoryBudget, process_semaphore
from regatta.server.api.read_freshness import max_age_header, min_revision_header
from regatta.server.api.responses import explain
from regatta.server.api.service import Method
from regatta.server.api.timeouts import TimerWheel
from regatta.server.net.client_identity import Peer

Response = tuple[int, list[tuple[str, str]], bytes]  # status, headers, body
# The body is a stream of server-sent events.
EventResponse = tuple[int, list[tuple[str, str]], AsyncGenerator[bytes]]
# Reserves memory, given the largest size of the response and the size of the request.
Reserve = Callable[[int, int], AbstractAsyncContextManager[None]]

TIMEOUT = re.compile(r"([0-9]{1,8})([HMSmun])")
UNIT_S = {"H": 3600.0, "M": 60.0, "S": 1.0, "m": 1e-3, "u": 1e-6, "n": 1e-9}
METADATA_PREFIX = "grpc-metadata-"
# Headers that are passed on as metadata without METADATA_PREFIX.
METADATA = ("authorization", min_revision_header, max_age_header, event_stream.last_id_header)

# A response's JSON is longer than the protobuf message, and both are in memory at once.
json_size_factor = 3


def _unchanged(*messages: Any) -> None:
    """Leave the messages as they are."""


def _ask_for_the_count(request: Any) -> None:
    """Make the response to a single-key delete report whether the key existed."""
    if not request.range_end:
        request.count = True


def _tell_missing_key(request: Any, response: Any) -> None:
    """Raise NotFound if a read of one key found nothing."""
    if not request.range_end and not response.count and not response.kvs:
        raise NotFound("key not found")


def _leave_out_header(request: Any, response: Any) -> None:
    """Make the response to a reset empty."""
    response.ClearField("header")


@dataclass(frozen=True, slots=True)
class Route:
    """The gRPC method behind a path, and how REST adjusts its request and response."""

    grpc_path: str
    prepare: Callable[[Any], None] = _unchanged  # changes the request
    complete: Callable[[Any, Any], None] = _unchanged  # changes the response, given the request


ROUTES = {
    "/v1/kv/range": Route("/regatta.v1.KV/Range", complete=_tell_missing_key),
    "/v1/kv/put": Route("/regatta.v1.KV/Put"),
    "/v1/kv/touch": Route("/regatta.v1.KV/Touch"),
    "/v1/kv/increment": Route("/regatta.v1.KV/Increment"),
    "/v1/kv/deleterange": Route("/regatta.v1.KV/DeleteRange", prepare=_ask_for_the_count),
    "/v1/tables/create": Route("/regatta.v1.Tables/Create"),
    "/v1/tables/delete": Route("/regatta.v1.Tables/Delete"),
    "/v1/tables/list": Route("/regatta.v1.Tables/List"),
    "/v1/tables/raiserevision": Route("/regatta.v1.Tables/RaiseRevision"),
    "/v1/maintenance/hash": Route("/regatta.v1.Maintenance/Hash"),
    "/v1/maintenance/reset": Route("/regatta.v1.Maintenance/Reset", complete=_leave_out_header),
}


WATCH = "/v1/watch"  # responds to GET with server-sent events


def no_such_path(paths: Iterable[str]) -> str:
    """Return the error text for an unknown path."""
    return f"no such path; POST a JSON object to one of {', '.join(paths)}, or GET {WATCH}"


NO_SUCH_PATH = no_such_path(ROUTES)
USE_POST = "use POST, with a JSON object as the body"
USE_GET = "use GET, with the fields of the request in the URL"


class AlwaysWritable:
    """The output of an HTTP/1.1 connection, which has one request at a time."""

    writable = True

    async def until_writable(self) -> None:
        """Return immediately."""


class Rest:
    """Passes REST requests to the methods of gRPC services."""

    def __init__(self, methods: Mapping[str, Method], wheel: TimerWheel) -> None:
        self._routes = {
            path: (route, methods[route.grpc_path])
            for path, route in ROUTES.items()
            if route.grpc_path in methods  # a service may be disabled
        }
        self._watch = methods.get("/regatta.v1.Watch/Watch")
        self._wheel = wheel
        # Requests by path ("other" for unknown paths) and status.
        paths = [*self._routes, *([WATCH] if self._watch else [])]
        self.counts: dict[tuple[str, int], int] = {(path, 200): 0 for path in paths}
        # One large body is converted at a time, since its objects take many times its size.
        self._large_body = asyncio.Lock()
        self.response_memory = process_semaphore()  # shared with gRPC calls

    async def handle(
        self,
        method: str,
        path: str,
        headers: Mapping[str, str],
        body: bytes,
        *,
        peer: Peer = NOBODY,
        client: Hashable = None,
        reserve: Reserve | None = None,
    ) -> Response | EventResponse:
        """Return the response to an HTTP request, including error responses.

        Requests with the same *client* share its limits; without *client*, the request has its own.
        *reserve* reserves memory on the client's connection; without it, large responses only count
        towards the process-wide limit.
        """
        if reserve is None:
            memory = MemoryBudget(limits.txn_answer_bytes_max, self.response_memory)
            reserve = partial(memory.reserve, output=AlwaysWritable())
        if path.partition("?")[0] == WATCH and self._watch is not None:
            response = await self._follow(self._watch, method, path, headers, peer, client)
        else:
            response = await self._handle(method, path, headers, body, peer, client, reserve)
        self.count(path, response[0])
        return response

    def count(self, path: str, status: int) -> None:
        """Count the response to a request."""
        route = path.partition("?")[0]
        key = (route if (route, 200) in self.counts else "other", status)
        self.counts[key] = self.counts.get(key, 0) + 1

    async def _handle(
        self,
        method: str,
        path: str,
        headers: Mapping[str, str],
        body: bytes,
        peer: Peer,
        client: Hashable,
        reserve: Reserve,
    ) -> Response:
        route, _, query = path.partition("?")
        found = self._routes.get(route)
        if found is None:
            return _refusal(method, 404, Code.NOT_FOUND, no_such_path(self._routes))
        if method != "POST":
            return _refusal(method, 405, Code.UNIMPLEMENTED, USE_POST, ("Allow", "POST"))
        try:
            answer = await self._answer(*found, query, headers, body, peer, client, reserve)
        except Exception as error:
            return self.error(*explain(error, path))
        return 200, [("Content-Type", "application/json")], answer

    def error(self, code: Code, text: str) -> Response:
        """Return the response for an error."""
        # RFC 9110, 15.5.2.
        how_to_ask = [("WWW-Authenticate", "Bearer")] if code is Code.UNAUTHENTICATED else []
        return _refusal("POST", HTTP_STATUS[code], code, text, *how_to_ask)

    async def _answer(
        self,
        route: Route,
        method: Method,
        query: str,
        headers: Mapping[str, str],
        body: bytes,
        peer: Peer,
        client: Hashable,
        reserve: Reserve,
    ) -> bytes:
        context, timeout_s = _context(method, headers, peer, client)
        form = form_of(query)
        async with self._wheel.limit(timeout_s, context.expired):
            request, context.hint = await self._decoded(method, body, reserve)
            if query:
                json_codec.check_query(request, query)
            route.prepare(request)
            reserved_bytes = json_size_factor * method.policy.answer_bytes_max(request)
            if reserved_bytes == 0 and len(body) > limits.slice_bytes_max:
                reserved_bytes = len(body)  # the request stays in memory during the call
            if reserved_bytes == 0:
                return await self._call(route, method, form, request, context)
            async with reserve(reserved_bytes, len(body)):
                return await self._call(route, method, form, request, context)

    async def _follow(
        self,
        watch: Method,
        method: str,
        path: str,
        headers: Mapping[str, str],
        peer: Peer,
        client: Hashable,
    ) -> Response | EventResponse:
        """Return the events of a watch, once it has begun."""
        if method != "GET":
            return _refusal(method, 405, Code.UNIMPLEMENTED, USE_GET, ("Allow", "GET"))
        query = path.partition("?")[2]
        try:
            context, timeout_s = _context(watch, headers, peer, client)
            async with self._wheel.limit(timeout_s, context.expired):
                event_id = context.metadata(event_stream.last_id_header)
                request, context.hint = event_stream.read_request(query, event_id)
                with _explaining(context):
                    responses = watch.handler(request, context)
                    first = await anext(responses)
        except Exception as error:
            return self.error(*explain(error, path))
        events = event_stream.events(responses, first, form_of(query))
        return 200, event_stream.HEADERS, events

    async def _call(
        self, route: Route, method: Method, form: Form, request: Any, context: Context
    ) -> bytes:
        with _explaining(context):
            response = await method.handler(request, context)
        size = len(response) if isinstance(response, bytes) else response.ByteSize()
        if size <= limits.slice_bytes_max:
            return _encoded(route, method, form, request, response)
        async with self._large_body:
            return await asyncio.to_thread(_encoded, route, method, form, request, response)

    async def _decoded(self, method: Method, body: bytes, reserve: Reserve) -> tuple[Message, str]:
        """Return the request, and the hint from json_codec.decode."""
        request = method.request_class()
        if len(body) <= limits.json_on_loop_bytes_max:
            return request, json_codec.decode(request, body)
        async with reserve(len(body), len(body)), self._large_body:
            return request, await asyncio.to_thread(json_codec.decode, request, body)


def _context(
    method: Method, headers: Mapping[str, str], peer: Peer, client: Hashable
) -> tuple[Context, float | None]:
    """Return the context of a request, and its timeout."""
    lowered = {name.lower(): value for name, value in headers.items()}
    timeout_s = _timeout_s(lowered.get("grpc-timeout"))
    if timeout_s is None:
        timeout_s = method.policy.timeout_s
    deadline_s = None if timeout_s is None else asyncio.get_running_loop().time() + timeout_s
    return Context(_metadata(lowered), peer, deadline_s, client), timeout_s


@contextmanager
def _explaining(context: Context) -> Iterator[None]:
    """Append the request's hint to a "table not found" error."""
    try:
        yield
    except NotFound as error:
        if context.hint:
            raise NotFound(f"{error}: {context.hint}") from None
        raise


def form_of(query: str) -> Form:
    """Return the JSON formatting options in a URL query: `text=1` and `defaults=1`."""
    options = query.split("&")
    return Form(as_text="text=1" in options, defaults="defaults=1" in options)


def _encoded(
    route: Route, method: Method, form: Form, request: Any, response: Message | bytes
) -> bytes:
    """Return the JSON of a response; encoded key-value pairs are converted without decoding."""
    if isinstance(response, bytes):
        shell, encoded = json_codec.without_list(method.response_class, response), response
    else:
        shell, encoded = response, b""
    route.complete(request, shell)
    return json_codec.encode(shell, encoded, form)


def _timeout_s(text: str | None) -> float | None:
    if text is None:
        return None
    match = TIMEOUT.fullmatch(text)
    if match is None:
        raise InvalidArgument(f"invalid grpc-timeout: {text}")
    return min(int(match[1]) * UNIT_S[match[2]], limits.call_s_max)


def _metadata(headers: Mapping[str, str]) -> list[tuple[bytes, bytes]]:
    """Return the headers that correspond to gRPC metadata."""
    return [
        (name.removeprefix(METADATA_PREFIX).encode(), value.encode(errors="surrogateescape"))
        for name, value in headers.items()
        if name.startswith(METADATA_PREFIX) or name in METADATA
    ]


def _refusal(
    method: str, status: int, code: Code, text: str, *headers: tuple[str, str]
) -> Response:
    body = b"" if method == "HEAD" else as_json(code, text)
    return status, [("Content-Type", "application/json"), *headers], body
