"""Fair queueing between clients: limits the requests started per event loop iteration."""

import asyncio
from typing import Protocol

from regatta.base import limits
from regatta.base.http2 import Scheduler


class Queued(Protocol):
    """A session with requests that are waiting to start or to be decompressed."""

    def resume(self) -> bool:
        """Start or continue one request; return whether more are waiting."""


class QueuedCall:
    """A request that has started and is waiting to continue."""

    def __init__(self, scheduler: Scheduler, size: int) -> None:
        self.scheduler, self.size = scheduler, size
        self.granted: asyncio.Future[None] = asyncio.get_running_loop().create_future()

    def resume(self) -> bool:
        """Let the request continue."""
        if not self.granted.done():
            self.scheduler.count(self.size)
            self.granted.set_result(None)
        return False


class FairQueue(Scheduler):
    """Admits a limited number of requests per event loop iteration; the others wait undecoded.

    One limit applies to the number of requests handled in Python, another to the bytes of large
    requests. Connections take turns, with one request or 16 KiB each, so that a client with a
    thousand requests does not delay others. The limits exist because requests that start together
    delay all native reads.
    """

    def __init__(self, busy_calls_max: int = limits.connection_busy_calls_max) -> None:
        """*busy_calls_max* limits the concurrent requests of one connection."""
        super().__init__()
        self.busy_calls_max = busy_calls_max
        self._left = limits.calls_begun_together_max
        self._queue: dict[Queued, None] = {}  # in the order in which they are resumed
        self._is_scheduled = False

    def admit(self, session: Queued) -> bool:
        """Return whether *session* may start a request now; if not, resume it later."""
        if self._left and not self._queue and not self.is_exhausted:
            self.reset_soon()
            self._left -= 1
            return True
        self.enqueue(session)
        return False

    def enqueue(self, session: Queued) -> None:
        """Add *session* to the end of the queue."""
        self.reset_soon()
        self._queue[session] = None

    async def until_admitted(self, size: int) -> None:
        """Wait until a fully received request of *size* bytes may continue.

        Many requests may finish arriving at the same time.
        """
        admission = QueuedCall(self, size)
        if not self.admit(admission):
            await admission.granted

    def reset_soon(self) -> None:
        """Reset the limits in the next iteration of the event loop."""
        if not self._is_scheduled:
            self._is_scheduled = True
            asyncio.get_running_loop().call_soon(self._begin)

    def _begin(self) -> None:
        self._left, self._is_scheduled = limits.calls_begun_together_max, False
        self.reset()
        while self._queue and self._left and not self.is_exhausted:
            self._left -= 1
            session = next(iter(self._queue))
            del self._queue[session]
            if session.resume():
                self._queue[session] = None
        if self._left < limits.calls_begun_together_max:
            self.reset_soon()
