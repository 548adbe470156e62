"""The event loop: uvloop with cheaper timers."""

import asyncio
import heapq
import os
import time
from collections.abc import Callable
from contextlib import suppress
from contextvars import Context

import uvloop

from regatta.server.net._alarm import open_alarm, set_alarm

run_together_max = 64  # due timers that run in one iteration
cancelled_kept_max = 100  # cancelled timers that stay in the heap, or half of all, if that is more


class Loop(uvloop.Loop):
    """uvloop.Loop, with a timerfd for all timers.

    uvloop passes the time of the next timer to each epoll call. The kernel then sets a timer of its
    own and removes it again, for every single request: 6 % of a read.
    """

    def __init__(self) -> None:
        """Create a loop without timers."""
        super().__init__()
        # A heap of (time, number, timer): tuples are compared without calls into Python.
        self._timers: list[tuple[float, int, asyncio.TimerHandle]] = []
        self._timer_count = 0  # created so far
        self._cancelled_count = 0  # cancelled timers in the heap
        self._alarm = open_alarm()
        self._alarm_at_s = 0.0
        self.add_reader(self._alarm, self._run_due)

    def close(self) -> None:
        """Close the loop without running the remaining timers."""
        if not self.is_closed():
            self.remove_reader(self._alarm)
            os.close(self._alarm)
        super().close()

    def call_later(
        self,
        delay: float,
        callback: Callable[..., object],
        *args: object,
        context: Context | None = None,
    ) -> asyncio.TimerHandle:
        """Call *callback* after *delay* seconds."""
        return self.call_at(time.monotonic() + delay, callback, *args, context=context)

    def call_at(
        self,
        when: float,
        callback: Callable[..., object],
        *args: object,
        context: Context | None = None,
    ) -> asyncio.TimerHandle:
        """Call *callback* when time() reaches *when*."""
        if self.is_closed():
            raise RuntimeError("the event loop is closed")
        timer = asyncio.TimerHandle(when, callback, args, self, context)
        self._timer_count += 1
        heapq.heappush(self._timers, (when, self._timer_count, timer))
        self._set_alarm()
        return timer

    def _timer_handle_cancelled(self, _timer: asyncio.TimerHandle) -> None:
        """Remove cancelled timers once there are many. Called by TimerHandle."""
        self._cancelled_count += 1
        if self._cancelled_count > max(cancelled_kept_max, len(self._timers) // 2):
            self._timers = [entry for entry in self._timers if not entry[2].cancelled()]
            heapq.heapify(self._timers)
            self._cancelled_count = 0

    def _run_due(self) -> None:
        with suppress(BlockingIOError):  # the alarm was set again in this iteration
            os.read(self._alarm, 8)
        self._alarm_at_s = 0.0
        now_s = time.monotonic()
        try:
            for _ in range(run_together_max):
                if not self._timers or self._timers[0][0] > now_s:
                    break
                _, _, timer = heapq.heappop(self._timers)
                if timer.cancelled():
                    self._cancelled_count -= 1
                else:
                    timer._run()
        finally:
            self._set_alarm()

    def _set_alarm(self) -> None:
        if self._timers and self._timers[0][0] != self._alarm_at_s:
            self._alarm_at_s = self._timers[0][0]
            set_alarm(self._alarm, self._alarm_at_s)
