"""Calls gRPC handlers on behalf of REST requests, within their time and memory limits."""

import asyncio
import re
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Hashable, Mapping
from contextlib import AbstractAsyncContextManager, asynccontextmanager, nullcontext
from dataclasses import dataclass
from typing import Any, TypeVar

from regatta.base import limits
from regatta.base.errors import InvalidArgument, RegattaError
from regatta.server.api.call_context import Context
from regatta.server.api.event_stream import last_id_header
from regatta.server.api.read_freshness import max_age_header, min_revision_header
from regatta.server.api.response_sizes import max_response_header
from regatta.server.api.service import Method
from regatta.server.api.timeouts import TimerWheel
from regatta.server.net.client_identity import Peer

Headers = list[tuple[str, str]]
Response = tuple[int, Headers, bytes | AsyncGenerator[bytes]]  # status, headers, body
# Reserves memory, given the largest size of the response and the size of the request.
Reserve = Callable[[int, int], AbstractAsyncContextManager[None]]
Result = TypeVar("Result")

RANGE, ITERATE, PUT, DELETE, TXN = (
    f"/regatta.v1.KV/{name}" for name in ("Range", "IterateRange", "Put", "DeleteRange", "Txn")
)
JSON = ("Content-Type", "application/json")
TIMEOUT = re.compile(r"([0-9]{1,8})([HMSmun])")
UNIT_S = {"H": 3600.0, "M": 60.0, "S": 1.0, "m": 1e-3, "u": 1e-6, "n": 1e-9}
METADATA_PREFIX = "grpc-metadata-"
# Headers that are passed on as metadata without METADATA_PREFIX.
METADATA = (
    *("authorization", min_revision_header, max_age_header, max_response_header),
    last_id_header,
)

# A response's JSON is longer than the protobuf message, and both are in memory at once.
json_size_factor = 3


class StatusError(Exception):
    """An error with a more specific HTTP status than its gRPC code has.

    Its outcome is sent as it is, since a write whose condition is false has no effect.
    """

    def __init__(self, status: int, error: RegattaError, *headers: tuple[str, str]) -> None:
        super().__init__(error)
        self.status, self.error, self.headers = status, error, headers


@dataclass(frozen=True, slots=True)
class RestRequest:
    """An HTTP request. In its texts, bytes that are not UTF-8 are surrogate escapes."""

    method: str
    path: str
    query: str
    headers: Mapping[str, str]  # by lower-case name
    body: bytes
    peer: Peer
    client: Hashable  # requests with the same client share its limits
    reserve: Reserve
    on_wait: Callable[[], None]  # to be called before a wait that a shutdown must not wait for
    on_poll: Callable[[], None]  # the same, for a wait that only another client ends
    hint: str = ""  # see Context.hint

    @property
    def timeout_s(self) -> float | None:
        """The client's timeout, or None. Raises InvalidArgument."""
        text = self.headers.get("grpc-timeout")
        if text is None:
            return None
        match = TIMEOUT.fullmatch(text)
        if match is None:
            raise InvalidArgument(f"invalid grpc-timeout: {text}")
        return min(int(match[1]) * UNIT_S[match[2]], limits.call_s_max)


class MethodCaller:
    """The gRPC methods of a node, for REST."""

    def __init__(self, methods: Mapping[str, Method], wheel: TimerWheel) -> None:
        self.methods = methods
        self._wheel = wheel
        # One large body is converted at a time, since its objects take many times its size.
        self._converting = asyncio.Lock()

    async def call(self, path: str, message: Any, request: RestRequest) -> tuple[Any, Context]:
        """Call a method, and return its response and its context."""
        method = self.methods[path]
        async with self.timed(method, request) as context, reserved(method, message, request):
            return await method.handler(message, context), context

    @asynccontextmanager
    async def timed(self, method: Method, request: RestRequest) -> AsyncIterator[Context]:
        """Create the context for a call, and enforce its timeout."""
        timeout_s = request.timeout_s
        if timeout_s is None:
            timeout_s = method.policy.timeout_s
        deadline_s = None if timeout_s is None else asyncio.get_running_loop().time() + timeout_s
        context = Context(_metadata(request.headers), request.peer, deadline_s, request.client)
        context.hint = request.hint
        async with self._wheel.limit(timeout_s, context.expired):
            yield context

    async def convert(self, function: Callable[[], Result], *, is_large: bool) -> Result:
        """Call a function that converts a body; for a large one, in a thread."""
        if not is_large:
            return function()
        async with self._converting:
            return await asyncio.to_thread(function)


def reserved(
    method: Method, message: Any, request: RestRequest
) -> AbstractAsyncContextManager[None]:
    """Reserve memory for the response to *message*, unless that is small."""
    size = json_size_factor * method.policy.response_bytes_max(message)
    if size == 0 and len(request.body) > limits.slice_bytes_max:
        size = len(request.body)  # the request stays in memory during the call
    return request.reserve(size, len(request.body)) if size else nullcontext()


def _metadata(headers: Mapping[str, str]) -> list[tuple[bytes, bytes]]:
    """Return the headers that correspond to gRPC metadata."""
    return [
        (name.removeprefix(METADATA_PREFIX).encode(), value.encode(errors="surrogateescape"))
        for name, value in headers.items()
        if name.startswith(METADATA_PREFIX) or name in METADATA
    ]
