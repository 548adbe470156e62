"""Serves the gRPC calls that the native handler declines."""

from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import aclosing
from typing import TypeVar

from regatta.base import limits
from regatta.base.errors import (
    DEADLINE_PASSED,
    Code,
    DeadlineExceeded,
    RegattaError,
    Unavailable,
    Unimplemented,
)
from regatta.base.http2 import Call
from regatta.etcd import errors
from regatta.etcd.duplex import PREFIX, Duplex
from regatta.etcd.methods import Gate, check_size
from regatta.etcd.ranges import LongResponse
from regatta.server.api.call_context import Context
from regatta.server.api.router import CallDispatcher, Exchange, GrpcExchange
from regatta.server.api.service import Method

T = TypeVar("T")


class CallDuplex(Duplex):
    """A gRPC stream."""

    def __init__(self, call: Call, check: Callable[[], None]) -> None:
        """*check* is called before each request, and raises an error if it is not allowed."""
        super().__init__(call)
        self._call, self._check = call, check
        self._was_ended = False

    def take(self) -> bytes | None:
        """Return the next request, or None if there is none now."""
        message = self._call.next_message()
        if message is not None:
            self.received_count += 1
            self._check()
        return message

    @property
    def has_ended(self) -> bool:
        """Whether the client has closed its side, and all of its requests were taken."""
        return self._call.ended and not self._call.unread_bytes

    def on_change(self) -> None:
        """Wake the task, unless the client has only read responses for which nobody waits."""
        if self._awaits_output or self._call.unread_bytes or self._call.ended != self._was_ended:
            self._was_ended = self._call.ended
            self.wake()


class EtcdExchange(Exchange):
    """What the gRPC calls and the JSON requests of the etcd port have in common."""

    context: Context
    duplex: Duplex | None = None
    ending = errors.STOPPED  # the error if the node cancels the call
    _gate: Gate
    _is_cancelled = False

    @property
    def is_given_up(self) -> bool:
        """Whether the client has cancelled or abandoned the call, or its deadline has passed."""
        return self.call.cancelled or self.is_abandoned or self.context.left_s(1.0) <= 0.1

    def end_with(self, text: str) -> None:
        """End the call with UNAVAILABLE."""
        self.ending = text
        self.cancel()

    def cancel(self) -> None:
        """Cancel the task once; that of a long-lived stream in its turn."""
        if self._is_cancelled:
            return
        self._is_cancelled = True
        if self.endless:
            self._gate.cancellations.add(self.task)
        else:
            self.task.cancel()

    def stop_error(self) -> RegattaError:
        """Return the error for a call that the node has ended."""
        return Unavailable(self.ending)

    def _on_change(self) -> None:
        super()._on_change()
        if self.duplex is not None:
            self.duplex.on_change()

    async def send_each(
        self, parts: AsyncGenerator[T], send: Callable[[T], Awaitable[None]]
    ) -> None:
        """Send the parts of a response, each once the client has read the previous one."""
        async with aclosing(parts):
            while True:
                while not self.call.writable:  # the session ends a response without progress
                    await self._change()
                if self.endless:
                    part = await anext(parts, None)
                else:
                    async with self.reserve(2 * limits.etcd_page_bytes, 0):
                        part = await anext(parts, None)
                if part is None:
                    return
                await send(part)


class EtcdGrpcExchange(EtcdExchange, GrpcExchange):
    """A gRPC call."""

    def __init__(self, connection: CallDispatcher, call: Call, method: Method, gate: Gate) -> None:
        super().__init__(connection, call, method)
        self._gate = gate

    async def serve(self) -> None:
        """Run the handler, and send its responses or its error."""
        try:
            async with self.connection.router.wheel.limit(self.timeout_s, self._expired):
                with self._gate.counted(self.method):
                    await self._serve()
        except Exception as error:
            self.refuse(self._gate.explain(error, self.method, self.context))
        else:
            self._end(Code.OK)
        finally:
            if self.duplex is not None:
                self.method.counts.received += self.duplex.received_count
                self.method.counts.sent += self.duplex.sent_count
                self.duplex = None

    def refuse(self, error: RegattaError) -> None:
        """End the call with an error, without details."""
        self._end(error.code, str(error))

    def _expired(self) -> DeadlineExceeded:
        return DeadlineExceeded(DEADLINE_PASSED)

    async def _serve(self) -> None:
        method, gate = self.method, self._gate
        caller = gate.caller_of(method, self.context, self)
        if method.streams_requests:
            self.duplex = CallDuplex(self.call, lambda: gate.check_again(method, self.context))
            await method.handler(self.duplex, caller)
            return
        await self.until_complete()
        message = await self._next_message()
        if message is None or await self._next_message() is not None:
            raise Unimplemented(f"{method.path} takes one request message")
        check_size(method, message)
        request = method.decode(message)
        del message
        if method.streams_responses:
            await self.send_each(method.handler(request, caller), self._send)
        elif isinstance(response := await method.handler(request, caller), LongResponse):
            await self._send_long(response)
        else:
            await self._send(response)

    async def _send_long(self, response: LongResponse) -> None:
        """Send one message in parts. After an error it is incomplete, which clients notice."""
        size = len(response.head) + response.pages_size + len(response.tail)
        await self._send_data(PREFIX.pack(size) + response.head)
        await self.send_each(response.pages(), self._send_data)
        await self._send_data(response.tail)
        self.method.counts.sent += 1

    async def _send_data(self, data: bytes) -> None:
        self.call.send_data(data, encoded=False)
