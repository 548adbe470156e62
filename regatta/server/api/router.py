"""Passes gRPC and REST calls to their handlers, and sends the responses and errors."""

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator, Iterable, Mapping
from contextlib import AbstractAsyncContextManager, aclosing
from typing import TYPE_CHECKING, Any

from google.protobuf.message import Message

from regatta.base import clock, effects, limits
from regatta.base.error_encoding import as_json
from regatta.base.errors import (
    Code,
    DeadlineExceeded,
    Reason,
    RegattaError,
    ResourceExhausted,
    Unimplemented,
)
from regatta.base.http2 import decompress
from regatta.server.api import event_stream
from regatta.server.api.call_context import NOBODY, Context
from regatta.server.api.fair_queue import FairQueue
from regatta.server.api.memory_budget import MemoryBudget
from regatta.server.api.responses import (
    explain,
    send,
    server_stopping,
    stopping,
    text_of,
    unknown_method,
)
from regatta.server.api.rest_routes import route_name
from regatta.server.api.service import Method
from regatta.server.api.timeouts import TimerWheel
from regatta.server.net.client_identity import Peer
from regatta.server.net.events import last_event
from regatta.server.net.half_close import HalfClose, half_closed
from regatta.server.net.refusals import refuse

if TYPE_CHECKING:
    from regatta.base.http2 import Call
    from regatta.server.api.rest import Rest

LIST_HEADERS = ("accept", "content-encoding", "if-match", "if-none-match")


class Router:
    """All methods of the node, and all calls in flight."""

    def __init__(self, methods: Mapping[str, Method], wheel: TimerWheel, rest: "Rest") -> None:
        self.methods = {path.encode(): method for path, method in methods.items()}
        self.wheel = wheel
        self.rest = rest
        self.stopped = False
        self.exchanges: set[Exchange] = set()
        self.scheduler = FairQueue()
        # Large messages are decompressed in a thread, one at a time, since they may expand a lot.
        self.decompressing = asyncio.Lock()
        self.decoding = asyncio.Lock()

    def connection(self, peer: Peer = NOBODY) -> "CallDispatcher":
        """Return the handler for the calls of a new connection of *peer*."""
        return CallDispatcher(self, peer)

    def end_endless_calls(self) -> None:
        """Cancel the long-lived streams, since a graceful shutdown cannot wait for them."""
        for exchange in list(self.exchanges):
            if exchange.endless:
                exchange.task.cancel()

    async def close(self) -> None:
        """Cancel all calls in flight, reject new ones, and wait for all tasks to finish."""
        self.stopped = True
        tasks = [exchange.task for exchange in self.exchanges]
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        # Since Python 3.12, gather does not wait for the callbacks of tasks that were done.
        await asyncio.sleep(0)


class CallDispatcher:
    """Starts an Exchange for each call on one connection. Invoked by the session."""

    def __init__(self, router: Router, peer: Peer) -> None:
        self.router = router
        self.peer = peer
        self.memory = MemoryBudget(shared=router.rest.response_memory)
        self.scheduler = router.scheduler
        self.decompressing = asyncio.Lock()
        self.decoding = asyncio.Lock()
        self.admitting = asyncio.Lock()
        self.half_close = HalfClose()

    def on_half_close(self) -> None:
        """End the calls that wait for others, since the client has closed its side."""
        self.half_close.begin()

    def __call__(self, call: "Call") -> None:
        """Start a task that handles *call*, or reject the call if its method does not exist."""
        if not call.is_grpc:
            RestExchange(self, call).start()
            return
        method = self.router.methods.get(call.path)
        if method is None:
            refuse(call, unknown_method(call.path, self.router.methods))
        else:
            method.counts.started += 1
            GrpcExchange(self, call, method).start()


class Exchange:
    """One call and the task that handles it."""

    endless = False
    is_abandoned = False  # it was ended for a half-close

    def __init__(self, connection: CallDispatcher, call: "Call") -> None:
        self.connection = connection
        self.call = call
        self._effects = effects.Effects()
        self._changed: asyncio.Future[None] | None = None

    def start(self) -> None:
        """Start the task."""
        router = self.connection.router
        if router.stopped:
            self.refuse(self._effects.settle(server_stopping()))
            return
        self.task = asyncio.get_running_loop().create_task(self._run())
        router.exchanges.add(self)
        self.task.add_done_callback(self._done)
        self.call.listener = self._on_change

    async def serve(self) -> None:
        """Read the request, run the handler and send the response."""
        raise NotImplementedError

    def refuse(self, error: RegattaError) -> None:
        """End the call with an error."""
        raise NotImplementedError

    @property
    def name(self) -> str:
        """The method or route, for the log."""
        return text_of(self.call.path)

    def reserve(
        self, response_bytes_max: int, request_bytes: int
    ) -> AbstractAsyncContextManager[None]:
        """Reserve memory for a large response; see MemoryBudget.reserve."""
        return self.connection.memory.reserve(response_bytes_max, request_bytes, self)

    @property
    def writable(self) -> bool:
        """Whether the session accepts the next part of the response now."""
        return self.call.writable

    async def until_writable(self) -> None:
        """Wait until *writable* is true. Raises ResourceExhausted if that takes too long."""
        wait_s = None if self.call.writable else limits.response_idle_s_max
        async with self.connection.router.wheel.limit(wait_s, _unread):
            while not self.call.writable:
                await self._change()

    async def until_complete(self) -> None:
        """Wait for the end of the request, or for a second message, which is an error."""
        if self.call.ended or self.call.has_second_message:
            return
        while not self.call.ended and not self.call.has_second_message:
            await self._change()
        async with self.connection.admitting:
            await self.connection.scheduler.until_admitted(self.call.unread_bytes)

    async def _change(self) -> None:
        """Wait for the next change of the call's state. Only one task may wait."""
        self._changed = asyncio.get_running_loop().create_future()
        await self._changed

    def cancel(self) -> None:
        """Cancel the task."""
        self.task.cancel()

    def set_open_ended(self, *, ends_at_once: bool = False) -> None:
        """Mark the call as waiting for others, so that a half-close ends it."""
        self.connection.half_close.add(self._abandon, at_once=ends_at_once)

    def _abandon(self) -> None:
        self.is_abandoned = True
        self.cancel()

    def _on_change(self) -> None:
        if self.call.cancelled:
            self.call.listener = None  # cancel the task only once
            self.cancel()
        elif self._changed is not None and not self._changed.done():
            self._changed.set_result(None)

    async def _run(self) -> None:
        effects.track(self._effects)
        try:
            await self.serve()
        except Exception as error:
            self.refuse(explain(error, self.name))

    def _done(self, task: "asyncio.Task[None]") -> None:
        self.connection.router.exchanges.discard(self)
        self.connection.half_close.discard(self._abandon)
        self.call.listener = None
        # A cancelled task keeps its frames, which refer to this object and to read snapshots: avoid
        # a reference cycle.
        del self.task
        if task.cancelled() and self.call.cancelled:
            self.on_cancelled()
        elif task.cancelled():
            error = half_closed() if self.is_abandoned else self.stop_error()
            self.refuse(self._effects.settle(error))
            if self.is_abandoned:
                self.on_abandoned()

    def on_cancelled(self) -> None:
        """Handle the client's cancellation of the call."""

    def on_abandoned(self) -> None:
        """Handle the end of a call whose client has closed its side."""

    def stop_error(self) -> RegattaError:
        """Return the error for a call that is ended by shutdown."""
        return server_stopping()


class GrpcExchange(Exchange):
    """A gRPC call with unary or streaming requests and responses."""

    def __init__(self, connection: CallDispatcher, call: "Call", method: Method) -> None:
        super().__init__(connection, call)
        self.method = method
        self.endless = method.policy.timeout_s is None
        if self.endless:
            call.set_endless()
        client_timeout_s = None if call.timeout_ns is None else call.timeout_ns / 1e9
        if client_timeout_s is not None and not self.endless:
            client_timeout_s = min(client_timeout_s, limits.call_s_max)
        if method.streams_requests:
            call.allow_silence()
        self.timeout_s = method.policy.timeout_s if client_timeout_s is None else client_timeout_s
        # The default timeout of a stream applies only to its first response.
        self.timeout_is_for_opening = client_timeout_s is None and method.streams_responses
        deadline_s = None
        if self.timeout_s is not None and not self.timeout_is_for_opening:
            deadline_s = asyncio.get_running_loop().time() + self.timeout_s
        self.context = Context(call.headers, connection.peer, deadline_s, connection)
        if method.streams_responses and self.timeout_s is None:
            self.context.call = call

    async def serve(self) -> None:
        """Read the requests, run the handler and send its responses."""
        if self.method.policy.is_open_ended:
            self.set_open_ended()
        if self.method.streams_responses:
            await self._stream()
        else:
            async with self.connection.router.wheel.limit(self.timeout_s, self.context.expired):
                await self._serve_once()
        if not self.context.is_handed_over:
            self._end(Code.OK)

    def refuse(self, error: RegattaError) -> None:
        """End the call with an error and its details."""
        refuse(self.call, error)
        self._count(error.code)

    def on_cancelled(self) -> None:
        """Count the call as cancelled."""
        self._end(Code.CANCELLED)

    def on_abandoned(self) -> None:
        """Count the call's error as one that its client has caused by leaving."""
        self.method.counts.abandoned += 1

    def _end(self, code: Code, text: str = "") -> None:
        # For a cancelled call this sends nothing.
        self.call.finish(code, text)
        self._count(code)

    def _count(self, code: Code) -> None:
        self.method.counts.finish(code, clock.monotonic() - self.context.begun_s)

    def stop_error(self) -> RegattaError:
        """Return the error for a call that is ended by shutdown."""
        in_doubt = f"{stopping}: the write may still take effect"
        return server_stopping(in_doubt if self.context.proposed else stopping)

    async def _serve_once(self) -> None:
        request, reserved_bytes, request_bytes = await self._request()
        if reserved_bytes == 0:
            await self._send(await self.method.handler(request, self.context))
            return
        async with self.reserve(reserved_bytes, request_bytes):
            await self._send(await self.method.handler(request, self.context))

    async def _stream(self) -> None:
        policy, wheel = self.method.policy, self.connection.router.wheel
        async with wheel.limit(self.timeout_s, self.context.expired) as opening:
            request, reserved_bytes, request_bytes = await self._request()
            async with aclosing(self.method.handler(request, self.context)) as responses:
                while True:
                    async with (
                        wheel.limit(policy.idle_s_max, _snapshot_expired),
                        self.reserve(reserved_bytes, request_bytes),
                    ):
                        response = await anext(responses, None)
                        if response is None:
                            return
                        await self._send(response)
                    if self.timeout_is_for_opening:
                        opening.cancel()

    async def _request(self) -> tuple[Any, int, int]:
        """Return the request, the largest size of its response, and the request's size."""
        if self.method.streams_requests:
            return self._requests(), 0, 0
        # Incomplete requests stay in the session, which enforces their memory and time limits.
        await self.until_complete()
        if self.call.unread_bytes <= limits.inline_decoding_bytes_max or not self.call.ended:
            request = self.method.decode(message := await self._only_message())
        else:
            # One message at a time, and connections take turns, as for decompression.
            async with self.connection.decoding, self.connection.router.decoding:
                message = await self._only_message()
                request = await asyncio.to_thread(self.method.decode, message)
        return request, self.method.policy.response_bytes_max(request), len(message)

    async def _only_message(self) -> bytes:
        first = await self._next_message()
        if first is None or await self._next_message() is not None:
            found = "none" if first is None else "more"
            raise Unimplemented(f"{self.method.path} takes one request message, got {found}")
        return first

    async def _requests(self) -> AsyncIterator[Message]:
        while (message := await self._next_message()) is not None:
            yield self.method.decode(message)

    async def _next_message(self) -> bytes | None:
        """Return the next request message, or None at the end."""
        while (message := await self._take_message()) is None and not self.call.ended:
            await self._change()
        if message is not None:
            self.method.counts.received += 1
        return message

    async def _take_message(self) -> bytes | None:
        """Return the next message, or None if it is not complete; decompress it if necessary."""
        if not self.call.next_is_compressed:
            return self.call.next_message()
        # One message at a time, and connections take turns. Waiting messages stay in the session,
        # which counts their memory.
        async with self.connection.decompressing, self.connection.router.decompressing:
            packed = self.call.take_compressed()
            bytes_max = self.method.policy.request_bytes_max
            return await asyncio.to_thread(decompress, self.call.encoding, packed, bytes_max)

    async def _send(self, response: Message | bytes) -> None:
        message = response if isinstance(response, bytes) else response.SerializeToString()
        await send(self.call, message)
        self.method.counts.sent += 1


class RestExchange(Exchange):
    """A REST request, over HTTP/2 or HTTP/1.1."""

    has_begun = False  # a part of the response was sent
    sends_lines = False  # the response is a stream of JSON Lines

    @property
    def name(self) -> str:
        """The route, without the key that the path may contain."""
        return route_name(text_of(self.call.method), text_of(self.call.path).partition("?")[0])

    async def serve(self) -> None:
        """Read the body, pass the request to Rest, and send the response."""
        router = self.connection.router
        if not self.call.ended:
            async with router.wheel.limit(limits.write_timeout_s, _too_slow):
                await self.until_complete()
        status, headers, body = await router.rest.handle(
            text_of(self.call.method),
            self.call.path.decode(errors="surrogateescape"),
            decoded(self.call.headers),
            self.call.take_body(),
            peer=self.connection.peer,
            client=self.connection,
            reserve=self.reserve,
            on_wait=self._set_endless,
            on_poll=self._wait_for_changes,
        )
        if not isinstance(body, bytes):
            await self._respond_with_stream(status, headers, body)
        elif len(body) <= limits.response_chunk_bytes:
            self._respond(status, headers, body)
        else:
            await self._respond_in_chunks(status, with_length(status, headers, body), body)

    def _set_endless(self) -> None:
        self.endless = True
        self.call.set_endless()

    def _wait_for_changes(self) -> None:
        self._set_endless()
        self.set_open_ended()

    async def _respond_with_stream(
        self, status: int, headers: list[tuple[str, str]], parts: AsyncGenerator[bytes]
    ) -> None:
        """Send events or lines, each part once the client has read the previous ones."""
        self.has_begun, self.sends_lines = True, headers != event_stream.HEADERS
        if not self.sends_lines:
            self._wait_for_changes()
        self.call.send_head(status, encoded(headers))
        async with aclosing(parts):
            async for part in parts:
                self.call.send_data(part, encoded=False)
                del part  # the session accounts for its copy
                # A page of lines is long, and the session ends a response without progress.
                while self.sends_lines and not self.call.writable:
                    await self._change()
                await self.until_writable()
        self.call.end_response()

    async def _respond_in_chunks(
        self, status: int, headers: list[tuple[str, str]], body: bytes
    ) -> None:
        """Send a large body in chunks, one per event loop iteration."""
        self.has_begun, self.endless, is_complete = True, False, False
        self.connection.half_close.discard(self._abandon)
        self.call.send_head(status, encoded(headers))
        try:
            for start in range(0, len(body), limits.response_chunk_bytes):
                self.call.send_data(
                    body[start : start + limits.response_chunk_bytes], encoded=False
                )
                await asyncio.sleep(0)
            is_complete = True
        finally:
            self.call.end_response(complete=is_complete)

    def refuse(self, error: RegattaError) -> None:
        """Respond with an error. Once a response has begun, only a stream can report it."""
        call = self.call
        if not self.has_begun:
            rest = self.connection.router.rest
            status, headers, body = rest.refuse(text_of(call.method), text_of(call.path), error)
            self._respond(status, headers, body)
        elif self.sends_lines:
            call.send_data(as_json(error) + b"\n", encoded=False)
            call.end_response(complete=False)
        elif self.endless:
            call.send_data(last_event(error), encoded=False)
            call.end_response()

    def _respond(self, status: int, headers: list[tuple[str, str]], body: bytes) -> None:
        self.call.respond(status, encoded(with_length(status, headers, body)), body)


def with_length(status: int, headers: list[tuple[str, str]], body: bytes) -> list[tuple[str, str]]:
    """Add Content-Length, which a response to HEAD has, too."""
    return headers if status == 304 else [*headers, ("Content-Length", str(len(body)))]


def decoded(headers: Iterable[tuple[bytes, bytes]]) -> dict[str, str]:
    """Return a request's headers by name. Lists are joined; otherwise the first value counts."""
    found: dict[str, str] = {}
    for name, value in headers:
        key, text = text_of(name), value.decode(errors="surrogateescape")
        if key not in found:
            found[key] = text
        elif key in LIST_HEADERS:
            found[key] += f", {text}"
    return found


def encoded(headers: Iterable[tuple[str, str]]) -> list[tuple[bytes, bytes]]:
    """Encode the headers of a response, with names in lower case."""
    return [(name.lower().encode(), value.encode()) for name, value in headers]


def _too_slow() -> RegattaError:
    return DeadlineExceeded(
        "the request body did not arrive in time", reason=Reason.CLIENT_TOO_SLOW
    )


def _unread() -> RegattaError:
    return ResourceExhausted(
        "the client is not reading earlier responses", reason=Reason.CLIENT_TOO_SLOW
    )


def _snapshot_expired() -> RegattaError:
    return ResourceExhausted("snapshot expired", reason=Reason.SNAPSHOT_EXPIRED)
