"""The asyncio version of `streams`. A cancelled read loses no message."""

import asyncio
import math
from collections.abc import AsyncIterator, Callable
from contextlib import suppress
from typing import Any

from regatta_client import clock, forks
from regatta_client.connection import Connection
from regatta_client.errors import Cancelled, RegattaError, Unavailable
from regatta_client.reasons import Reason

read_ahead = 4  # messages


class AsyncGrpcStream:
    """A stream of the gRPC library. A task reads it, because a cancelled read ends the call."""

    def __init__(
        self,
        start: Callable[[], Any],
        connection: Connection,
        explain: Callable[[Any], RegattaError],
    ) -> None:
        """*start* returns the call, and *explain* converts a gRPC error."""
        self._call, self._connection, self._explain = start(), connection, explain
        self._received: asyncio.Queue[bytes | BaseException] = asyncio.Queue()
        self._free_slots = asyncio.Semaphore(read_ahead)
        self._task = asyncio.create_task(self._receive())
        self._task.add_done_callback(self._finish)

    async def read(self, until_s: float) -> bytes | None:
        """Return the next message, or None at *until_s*. Raises RegattaError at the call's end."""
        if self._received.empty():
            if self._task.get_loop() is not asyncio.get_running_loop():
                raise Cancelled("the call belongs to another event loop")
            try:
                async with asyncio.timeout(until_s - clock.monotonic()):
                    found = await self._received.get()
            except TimeoutError:
                return None
        else:
            found = self._received.get_nowait()
        if isinstance(found, BaseException):
            raise self._explain(found)
        self._free_slots.release()
        return found

    def close(self, *, is_lost: bool = False) -> None:
        """End the call, from any thread. With *is_lost* its connection is not used again."""
        self._connection.is_lost |= is_lost
        with suppress(RuntimeError):  # the loop is closed
            self._task.get_loop().call_soon_threadsafe(self._task.cancel)

    def abandon(self) -> None:
        """Leave the connection to the parent process."""
        forks.inherited.append(self)

    async def _receive(self) -> None:
        async for message in self._call:
            self._received.put_nowait(message)
            await self._free_slots.acquire()

    def _finish(self, task: asyncio.Task[None]) -> None:
        self._call.cancel()
        failure = Cancelled("the call was cancelled") if task.cancelled() else task.exception()
        self._received.put_nowait(
            failure or Unavailable("the node closed the stream", reason=Reason.CONNECTION_LOST)
        )


class AsyncGrpcResponses:
    """The responses to a streaming read through the gRPC library."""

    def __init__(
        self, call: Any, connection: Connection, explain: Callable[[Any], RegattaError]
    ) -> None:
        """*explain* converts a gRPC error."""
        self._call, self._connection, self._explain = call, connection, explain
        self._messages: AsyncIterator[bytes] = aiter(call)

    async def take(self, until_s: float) -> bytes | None:
        """Return the next message, or None at the call's end.

        Raises TimeoutError at *until_s*, or RegattaError.
        """
        import grpc  # loaded already, since there is a call

        try:
            with self._connection.waiting():
                if until_s == math.inf:
                    return await anext(self._messages, None)
                self._connection.note_request()
                async with asyncio.timeout(until_s - clock.monotonic()):
                    return await anext(self._messages, None)
        except grpc.RpcError as error:
            raise self._explain(error) from None

    def close(self) -> None:
        """End the call."""
        self._call.cancel()

    def after_fork(self) -> None:
        """Leave the connection to the parent process."""
        forks.inherited.append(self._call)


# asyncio has no other kinds.
AsyncStream = AsyncGrpcStream
AsyncResponses = AsyncGrpcResponses
