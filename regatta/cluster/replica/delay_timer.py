# cython: annotation_typing=False, boundscheck=True, wraparound=True
"""Limits how long work that nobody waits for is delayed."""

import asyncio
from collections.abc import Callable

from regatta.base import clock

slack_s = 0.0005  # not worth another timer


class DelayTimer:
    """Calls *release* once delayed work has waited for *delay_s*.

    Such work comes and goes with each write, so the timer is left running instead of being reset.
    """

    def __init__(self, delay_s: float, release: Callable[[], None]) -> None:
        self._delay_s, self._release = delay_s, release
        self._is_waiting = False
        self._due_s = 0.0
        self._timer: asyncio.TimerHandle | None = None
        self.loop: asyncio.AbstractEventLoop | None = None  # without it, nothing is delayed

    def note(self, has_work: bool) -> None:
        """Record whether any work is delayed now."""
        if has_work == self._is_waiting:
            return
        self._is_waiting = has_work
        if has_work:
            self._due_s = clock.monotonic() + self._delay_s
            if self._timer is None:
                self._check()

    def cancel(self) -> None:
        """Cancel the running timer."""
        if self._timer is not None:
            self._timer.cancel()

    def _check(self) -> None:
        """Release the work if it is due, or check again later."""
        self._timer = None
        if not self._is_waiting:
            return
        left_s = self._due_s - clock.monotonic()
        if left_s > slack_s and self.loop is not None:
            self._timer = self.loop.call_later(left_s, self._check)
        else:
            self._is_waiting = False
            self._release()
