"""Ends the calls that wait for others, once their client has closed its side of the connection.

Such a client may still read, or it may have left. Calls that end by themselves are completed.
"""

import asyncio
import select
from collections.abc import Callable
from contextlib import suppress

from regatta.base import limits
from regatta.base.errors import FailedPrecondition, RegattaError

End = Callable[[], None]


class HalfClose:
    """The open-ended calls of one connection, such as watches, by the functions that end them."""

    def __init__(self) -> None:
        self._ends: dict[End, bool] = {}  # whether each is due at once
        self.has_begun = False
        self._is_overdue = False

    def add(self, end: End, *, at_once: bool = False) -> None:
        """Call *end* after the half-close: *at_once*, or when its grace period is over."""
        if self._is_overdue or (self.has_begun and at_once):
            self.discard(end)
            end()
        else:
            self._ends[end] = at_once

    def discard(self, end: End) -> None:
        """Remove a call that has ended, or that no longer waits."""
        self._ends.pop(end, None)

    def begin(self) -> None:
        """Record that the client has closed its side."""
        self.has_begun = True
        self._end_due()
        asyncio.get_running_loop().call_later(limits.half_closed_wait_s_max, self._expire)

    def _expire(self) -> None:
        self._is_overdue = True
        self._end_due()

    def _end_due(self) -> None:
        for end, at_once in list(self._ends.items()):
            self.add(end, at_once=at_once)


class PausedSockets:
    """Reports the half-close of sockets that are not being read, which the event loop cannot do."""

    def __init__(self) -> None:
        self._poller: select.epoll | None = None  # only while there are sockets
        self._reports: dict[int, Callable[[], None]] = {}

    def add(self, descriptor: int, report: Callable[[], None]) -> None:
        """Call *report* once, when the peer has closed its side or reset the connection."""
        with suppress(OSError):  # the socket is closed, or no descriptor is left
            if self._poller is None:
                self._poller = select.epoll()
                asyncio.get_running_loop().add_reader(self._poller, self._report, self._poller)
            self._poller.register(descriptor, select.EPOLLRDHUP | select.EPOLLONESHOT)
            self._reports[descriptor] = report

    def discard(self, descriptor: int, report: Callable[[], None]) -> None:
        """Remove a socket, unless it was closed and another socket has its descriptor."""
        if self._poller is None or self._reports.get(descriptor) != report:
            return
        del self._reports[descriptor]
        with suppress(OSError):
            self._poller.unregister(descriptor)
        if not self._reports:
            asyncio.get_running_loop().remove_reader(self._poller)
            self._poller.close()
            self._poller = None

    def _report(self, poller: select.epoll) -> None:
        for descriptor, _ in poller.poll(0):
            if report := self._reports.get(descriptor):
                report()


def half_closed() -> RegattaError:
    """Return the error of a call that is ended for a half-close."""
    return FailedPrecondition(
        "the client has closed its side of the connection: keep it open while the request waits"
    )
