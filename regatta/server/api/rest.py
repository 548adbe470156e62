"""Dispatches REST requests, and converts JSON to and from the messages of the gRPC handlers."""

from collections import Counter
from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from typing import Any

from google.protobuf.message import Message

from regatta.base import limits
from regatta.base.error_encoding import as_json
from regatta.base.errors import Code, InvalidArgument, NotFound, Reason, RegattaError, Unimplemented
from regatta.pb.regatta_pb2 import ChangesResponse, DiffResponse, HistoryStatusResponse, TxnResponse
from regatta.server.api import event_stream, json_codec
from regatta.server.api._native_rest import COUNT_NUMBERS, counts_in
from regatta.server.api.call_context import NOBODY, Context
from regatta.server.api.json_codec import Form
from regatta.server.api.memory_budget import MemoryBudget, process_semaphore
from regatta.server.api.responses import explain
from regatta.server.api.rest_calls import (
    JSON,
    Headers,
    MethodCaller,
    Reserve,
    Response,
    RestRequest,
    StatusError,
    reserved,
)
from regatta.server.api.rest_keys import KeyRoutes, RevisionOf
from regatta.server.api.rest_lists import ListRoute
from regatta.server.api.rest_routes import (
    DELETE_KEY,
    GET_KEY,
    KEY_LIST_HEADERS,
    KEY_PATH,
    KEYS_PATH,
    LIST,
    PUT_KEY,
    RESOURCE,
    RESOURCE_HEADERS,
    ROUTES,
    WATCH,
    Route,
    route_name,
)
from regatta.server.api.rest_urls import percent_decoded
from regatta.server.api.service import Method
from regatta.server.api.timeouts import TimerWheel
from regatta.server.net.client_identity import Peer


def no_such_path(paths: Iterable[str]) -> str:
    """Return the error text for an unknown path."""
    return (
        f"no such path; use {KEY_PATH} for a key, GET {KEYS_PATH} for a list, GET {WATCH}, or "
        f"POST a JSON object to one of {', '.join(paths)}"
    )


USE_POST = "use POST, with a JSON object as the body"
USE_GET = "use GET, with the fields of the request in the URL"
USE_PUT = "use GET to read a key, PUT to write it, or DELETE to delete it"
USE_KEY = f"use GET to list keys, {KEY_PATH} to write one, or /v1/kv/deleterange to delete a range"
NO_KEY = "key must be set; to list keys, remove the slash after keys"
# The items of these responses are converted one by one, which is slow even if they are short.
LONG_LISTS = (ChangesResponse, DiffResponse, HistoryStatusResponse)
list_on_loop_bytes_max = 2 * limits.KIB


class AlwaysWritable:
    """The output of a caller that takes the whole response."""

    writable = True

    async def until_writable(self) -> None:
        """Return immediately."""


class Rest:
    """Passes REST requests to the methods of gRPC services."""

    def __init__(
        self,
        methods: Mapping[str, Method],
        wheel: TimerWheel,
        revision_of: RevisionOf = lambda table: (0, b""),
    ) -> None:
        self._routes = {
            path: (route, methods[route.grpc_path])
            for path, route in ROUTES.items()
            if route.grpc_path in methods  # a service may be disabled
        }
        self._watch = methods.get("/regatta.v1.Watch/Watch")
        self._caller = MethodCaller(methods, wheel)
        self._keys, self._lists = KeyRoutes(self._caller, revision_of), ListRoute(self._caller)
        names = [*self._routes, *([WATCH] if self._watch else [])]
        names += [GET_KEY, PUT_KEY, DELETE_KEY, LIST]
        self._counts = {(name, 200): 0 for name in names}
        # The memory in which native handlers count: that of this process, then of reader processes.
        self.native_counts = [memoryview(bytearray(8 * COUNT_NUMBERS)).cast("Q")]
        self.response_memory = process_semaphore()  # shared with gRPC calls

    @property
    def counts(self) -> dict[tuple[str, int], int]:
        """The responses of all processes, by route ("other" if unknown) and status. Thread-safe."""
        found = Counter(self._counts.copy())
        for numbers in self.native_counts:
            for key, count in counts_in(numbers):
                found[key] += count
        return dict(found)

    async def handle(
        self,
        method: str,
        url: str,
        headers: Mapping[str, str],
        body: bytes,
        *,
        peer: Peer = NOBODY,
        client: Hashable = None,
        reserve: Reserve | None = None,
        on_wait: Callable[[], None] = lambda: None,
        on_poll: Callable[[], None] = lambda: None,
    ) -> Response:
        """Return the response to an HTTP request, including error responses.

        Requests with the same *client* share its limits; without *client*, the request has its own.
        *reserve* reserves memory on the client's connection; without it, large responses only count
        towards the process-wide limit. *on_wait* is called before a method without a timeout, and
        *on_poll* when a long poll begins to wait.
        """
        if reserve is None:
            memory = MemoryBudget(limits.txn_response_bytes_max, self.response_memory)
            reserve = partial(memory.reserve, output=AlwaysWritable())
        if method not in ("POST", "PUT"):
            body = b""  # or it would stay in memory throughout a long poll
        path, _, query = url.partition("?")
        lowered = {name.lower(): value for name, value in headers.items()}
        request = RestRequest(
            method, path, query, lowered, body, peer, client, reserve, on_wait, on_poll
        )
        try:
            response = await self._dispatch(request)
        except StatusError as error:
            body = as_json(error.error)
            response = error.status, [JSON, *error.headers], body
        except Exception as error:
            response = error_response(explain(error, route_name(method, path)))
        status, sent, content = response
        return status, self._finish(method, path, status, sent), content

    def refuse(self, method: str, url: str, error: RegattaError) -> tuple[int, Headers, bytes]:
        """Return the response to a request that has failed outside of handle()."""
        status, headers, body = error_response(error)
        return status, self._finish(method, url.partition("?")[0], status, headers), body

    def _finish(self, method: str, path: str, status: int, headers: Headers) -> Headers:
        """Count a response, and return its headers with those of its route."""
        name = route_name(method, path)
        key = (name if (name, 200) in self._counts else "other", status)
        self._counts[key] = self._counts.get(key, 0) + 1
        resource = RESOURCE.fullmatch(path)
        if resource is None:
            return [*headers]
        return [*headers, *(KEY_LIST_HEADERS if resource["key"] is None else RESOURCE_HEADERS)]

    async def _dispatch(self, request: RestRequest) -> Response:
        if request.path in self._routes:
            check_method(request, USE_POST, "POST")
            return 200, [JSON], await self._post(request, *self._routes[request.path])
        if request.path == WATCH and self._watch is not None:
            check_method(request, USE_GET, "GET")
            return await self._follow(request, self._watch)
        resource = RESOURCE.fullmatch(request.path)
        if resource is None:
            raise NotFound(no_such_path(self._routes), reason=Reason.UNKNOWN_METHOD)
        table = percent_decoded(resource["table"], "table")
        if table.decode(errors="ignore").encode() != table:
            request = replace(request, hint="percent-encode the UTF-8 bytes of the table's name")
        if resource["key"] is None:
            check_method(request, USE_KEY, "GET", "HEAD")
            return await self._lists.get(request, table)
        check_method(request, USE_PUT, "GET", "HEAD", "PUT", "DELETE")
        if not resource["key"]:
            raise InvalidArgument(NO_KEY)
        handler = {"PUT": self._keys.put, "DELETE": self._keys.delete}.get(request.method)
        key = percent_decoded(resource["key"], "key")
        return await (handler or self._keys.get)(request, table, key)

    async def _post(self, request: RestRequest, route: Route, method: Method) -> bytes:
        """Call a method with the JSON in the body, and return its response as JSON."""
        size = len(request.body)
        is_long = size > limits.json_on_loop_bytes_max
        async with self._caller.timed(method, request) as context:
            decode = partial(_decoded, route, method, request)
            if is_long:
                async with request.reserve(size, size):
                    message, context.hint = await self._caller.convert(decode, is_large=True)
            else:
                message, context.hint = decode()
            if method.policy.timeout_s is None:
                request.on_wait()
            async with reserved(method, message, request):
                with _explaining(context):
                    response = await method.handler(message, context)
                size = len(response) if isinstance(response, bytes) else response.ByteSize()
                # Each operation of a transaction takes time, however short its response is.
                has_many = is_long and method.response_class is TxnResponse
                has_many |= size > list_on_loop_bytes_max and method.response_class in LONG_LISTS
                return await self._caller.convert(
                    partial(_encoded, route, method, form_of(request.query), message, response),
                    is_large=size > limits.slice_bytes_max or has_many,
                )

    async def _follow(self, request: RestRequest, watch: Method) -> Response:
        """Return the events of a watch, once it has begun."""
        async with self._caller.timed(watch, request) as context:
            event_id = context.metadata(event_stream.last_id_header)
            message, context.hint = event_stream.read_request(request.query, event_id)
            with _explaining(context):
                responses = watch.handler(message, context)
                first = await anext(responses)
        events = event_stream.events(responses, first, form_of(request.query))
        return 200, event_stream.HEADERS, events


def check_method(request: RestRequest, advice: str, *allowed: str) -> None:
    """Raise an error with the status 405 unless the request has one of the *allowed* methods."""
    if request.method not in allowed:
        raise StatusError(
            405, Unimplemented(advice, reason=Reason.UNKNOWN_METHOD), ("Allow", ", ".join(allowed))
        )


def error_response(error: RegattaError) -> tuple[int, Headers, bytes]:
    """Return the response for an error."""
    headers: Headers = [JSON]
    if error.code is Code.UNAUTHENTICATED:
        headers.append(("WWW-Authenticate", "Bearer"))  # RFC 9110, 15.5.2
    return error.http_status, headers, as_json(error)


@contextmanager
def _explaining(context: Context) -> Iterator[None]:
    """Append the request's hint to a "table not found" error."""
    try:
        yield
    except NotFound as error:
        if context.hint:
            raise error.replace(f"{error}: {context.hint}") from None
        raise


def form_of(query: str) -> Form:
    """Return the JSON formatting options in a URL query: `text=1` and `defaults=1`."""
    options = query.split("&")
    return Form(as_text="text=1" in options, defaults="defaults=1" in options)


def _decoded(route: Route, method: Method, request: RestRequest) -> tuple[Any, str]:
    """Return the request for the handler, and the hint from json_codec.decode."""
    message = method.request_class()
    hint = json_codec.decode(message, request.body)
    if request.query:
        json_codec.check_query(message, request.query)
    route.prepare(message)
    if method.policy.decode is None:
        return message, hint
    return method.decode(message.SerializeToString()), hint


def _encoded(
    route: Route, method: Method, form: Form, request: Any, response: Message | bytes
) -> bytes:
    """Return the JSON of a response; encoded key-value pairs are converted without decoding."""
    if not isinstance(response, bytes):
        shell, encoded = response, b""
    elif method.response_class is TxnResponse:
        return json_codec.encode_txn(response, form)
    else:
        shell, encoded = json_codec.without_list(method.response_class, response), response
    route.complete(request, shell)
    return json_codec.encode(shell, encoded, form)
