"""Measures how long callbacks block the event loop."""

import asyncio
import resource
import time

from regatta.base import limits
from regatta.base.measure._histogram import Histogram

# Timers of an idle loop are up to a millisecond late.
late_bounds_s = (0.002, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 10.0)
busy_share = 0.05  # share of CPU time above which the loop's thread counts as busy


class Lateness:
    """Measures how late a periodic timer fires, which is how long a request would have waited.

    The timer has a longer interval while the loop is idle, so that an idle node sleeps.
    """

    def __init__(self) -> None:
        self.time = Histogram(late_bounds_s)
        self.fault_count = 0  # major page faults of the loop's thread, at the last measurement
        self._interval_s = limits.lateness_interval_s
        self._due_s = 0.0
        self._worked_s = 0.0  # CPU time of the loop's thread at the last measurement
        self._timer: asyncio.TimerHandle | None = None

    def start(self) -> None:
        """Start measuring the running loop."""
        self._worked_s = time.thread_time()
        self._due_s = time.monotonic() + self._interval_s
        self._timer = asyncio.get_running_loop().call_later(self._interval_s, self._measure)

    def stop(self) -> None:
        """Stop measuring."""
        if self._timer is not None:
            self._timer.cancel()

    def _measure(self) -> None:
        self.time.add(max(time.monotonic() - self._due_s, 0.0))
        self.fault_count = resource.getrusage(resource.RUSAGE_THREAD).ru_majflt
        is_idle = time.thread_time() - self._worked_s < busy_share * self._interval_s
        self._interval_s = (
            limits.lateness_idle_interval_s if is_idle else limits.lateness_interval_s
        )
        self.start()
