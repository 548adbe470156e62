"""Limits the memory of responses that are being built, per connection and per process."""

import asyncio
from collections import deque
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from typing import Protocol

from regatta.base import limits
from regatta.base.errors import Reason, ResourceExhausted
from regatta.base.http2 import add_making, count_refusal, memory_is_spent, memory_state

waiting_bytes_max = limits.connection_waiting_bytes_max


class Output(Protocol):
    """The call to which a response is sent."""

    @property
    def writable(self) -> bool:
        """Whether the session accepts the next part of the response now."""

    async def until_writable(self) -> None:
        """Wait until *writable* is true."""


class ByteSemaphore:
    """A semaphore for a number of bytes, first come, first served."""

    def __init__(self, bytes_max: int, note: Callable[[int], None] = lambda change: None) -> None:
        """*note* is called with each change of the number of bytes in use."""
        self._bytes_max = bytes_max
        self._bytes_taken = 0
        self._note = note
        self._queue: deque[tuple[int, asyncio.Future[None]]] = deque()

    async def acquire(self, size: int) -> int:
        """Wait for *size* bytes, capped at the limit; return the amount to pass to release()."""
        taken = min(size, self._bytes_max)
        if taken == 0:
            return 0
        if not self._queue and self._bytes_taken + taken <= self._bytes_max:
            self._change(taken)
            return taken
        granted: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._queue.append((taken, granted))
        try:
            await granted
        except asyncio.CancelledError:
            # The bytes may have been granted just before the cancellation: return them.
            if granted.done() and not granted.cancelled():
                self.release(taken)
            elif (taken, granted) in self._queue:
                self._queue.remove((taken, granted))
                self._admit()
            raise
        return taken

    def release(self, taken: int) -> None:
        """Return the bytes that acquire() has granted."""
        self._change(-taken)
        self._admit()

    def _change(self, change: int) -> None:
        self._bytes_taken += change
        self._note(change)

    def _admit(self) -> None:
        while self._queue and self._bytes_taken + self._queue[0][0] <= self._bytes_max:
            taken, granted = self._queue.popleft()
            # The waiter may have been cancelled without having run yet.
            if not granted.cancelled():
                self._change(taken)
                granted.set_result(None)


def process_semaphore() -> ByteSemaphore:
    """Return the semaphore for all connections, with half of the memory for responses."""
    return ByteSemaphore(memory_state()["max"] // 2, add_making)


class MemoryBudget:
    """One connection's share of the process's memory for responses that are being built.

    Memory is released when the response is passed to the session, which accounts for it from then
    on. So however many requests a connection has, it uses at most *bytes_max*, plus the unsent
    bytes that its session allows, plus its waiting requests, which are also limited.
    """

    def __init__(
        self,
        bytes_max: int = limits.connection_making_bytes_max,
        shared: ByteSemaphore | None = None,
    ) -> None:
        self._own = ByteSemaphore(bytes_max)
        self._shared = shared or ByteSemaphore(limits.txn_response_bytes_max)
        self._bytes_waiting = 0

    @asynccontextmanager
    async def reserve(
        self, response_bytes_max: int, request_bytes: int, output: Output
    ) -> AsyncIterator[None]:
        """Reserve *response_bytes_max* for one response while the body of the `with` builds it.

        The body starts when *output* is writable. Meanwhile the caller keeps a request of
        *request_bytes* in memory. Raises ResourceExhausted if too many bytes are already waiting,
        on this connection or on all connections together.
        """
        if self._bytes_waiting and self._bytes_waiting + request_bytes > waiting_bytes_max:
            raise ResourceExhausted(
                "too many requests are waiting on this connection", reason=Reason.OVERLOADED
            )
        if request_bytes > limits.slice_bytes_max and memory_is_spent():
            count_refusal()
            raise ResourceExhausted(
                "the memory for requests and responses is exhausted: retry",
                reason=Reason.OVERLOADED,
            )
        self._wait(request_bytes)
        try:
            taken = await self._acquire(response_bytes_max)
            # Release the memory while the client is not reading: a call with unread responses must
            # not block the client's other calls.
            while not output.writable:
                self._release(*taken)
                await output.until_writable()
                taken = await self._acquire(response_bytes_max)
        finally:
            self._wait(-request_bytes)
        try:
            yield
        finally:
            self._release(*taken)

    def _wait(self, change: int) -> None:
        self._bytes_waiting += change
        add_making(change)

    async def _acquire(self, size: int) -> tuple[int, int]:
        own = await self._own.acquire(size)
        try:
            return own, await self._shared.acquire(size)
        except asyncio.CancelledError:
            self._own.release(own)
            raise

    def _release(self, own: int, shared: int) -> None:
        self._shared.release(shared)
        self._own.release(own)
