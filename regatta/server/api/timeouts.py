"""Request timeouts, driven by one timer per process regardless of the number of requests."""

import asyncio
from collections.abc import Callable
from types import TracebackType

tick_s = 0.010
slot_count = 512


class TimerWheel:
    """A timer wheel: each slot has the timeouts that expire in its tick.

    Timeouts beyond one revolution stay in their slot for the necessary number of revolutions.
    Without timeouts, no timer runs.
    """

    def __init__(self) -> None:
        self._slots: list[set[Timeout]] = [set() for _ in range(slot_count)]
        self._limit_count = 0
        # Invariant: all timeouts up to and including this tick have expired.
        self._tick_done = 0
        self._timer: asyncio.TimerHandle | None = None

    @property
    def is_idle(self) -> bool:
        """Whether there are no timeouts, so that no timer runs."""
        return self._timer is None

    def limit(self, seconds: float | None, error: Callable[[], Exception]) -> "Timeout":
        """Return a context manager that cancels its body after *seconds*, and raises *error()*.

        None means no limit. The timeout may expire two ticks late, but never early.
        """
        return Timeout(self, seconds, error)

    def add(self, limit: "Timeout", seconds: float) -> int:
        """Add a timeout, and return the tick in which it expires."""
        loop = asyncio.get_running_loop()
        now = loop.time()
        if self._timer is None:
            self._tick_done = int(now / tick_s)
            self._timer = loop.call_later(tick_s, self._tick)
        tick = int((now + seconds) / tick_s) + 1
        self._slots[tick % slot_count].add(limit)
        self._limit_count += 1
        return tick

    def remove(self, limit: "Timeout", tick: int) -> None:
        """Remove a timeout that expires in *tick*."""
        self._slots[tick % slot_count].remove(limit)
        self._limit_count -= 1

    def _tick(self) -> None:
        loop = asyncio.get_running_loop()
        tick_now = int(loop.time() / tick_s)
        # After a long pause of the event loop, one revolution covers all slots.
        for tick in range(self._tick_done + 1, min(tick_now, self._tick_done + slot_count) + 1):
            due = [limit for limit in self._slots[tick % slot_count] if limit.tick <= tick_now]
            for limit in due:
                limit.expire()
        self._tick_done = tick_now
        self._timer = loop.call_later(tick_s, self._tick) if self._limit_count else None


class Timeout:
    """An asynchronous context manager that cancels its body and raises an error after a time."""

    __slots__ = ("_cancelling", "_error", "_expired", "_seconds", "_task", "_wheel", "tick")

    def __init__(
        self, wheel: TimerWheel, seconds: float | None, error: Callable[[], Exception]
    ) -> None:
        self._wheel = wheel
        self._seconds = seconds
        self._error = error
        self._expired = False
        self._task: asyncio.Task[object] | None = None
        self.tick = 0  # the tick in which it expires; 0 while it is not in the wheel

    async def __aenter__(self) -> "Timeout":
        if self._seconds is None:
            return self
        if self._seconds <= 0:
            raise self._error()
        task = asyncio.current_task()
        assert task is not None
        self._task = task
        # Cancellations from elsewhere must not be swallowed.
        self._cancelling = task.cancelling()
        self.tick = self._wheel.add(self, self._seconds)
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        self.cancel()
        # Drop the reference: a cancelled task keeps its frames, which refer to this object.
        task, self._task = self._task, None
        if (
            self._expired
            and task is not None
            and task.uncancel() <= self._cancelling
            and kind is asyncio.CancelledError
        ):
            raise self._error() from None

    def cancel(self) -> None:
        """Remove the limit for the rest of the body."""
        if self.tick:
            self._wheel.remove(self, self.tick)
            self.tick = 0

    def expire(self) -> None:
        """Cancel the body; called by the wheel."""
        self.cancel()
        self._expired = True
        assert self._task is not None
        self._task.cancel()
