"""Unary calls to one node over links, for asyncio: all calls of an event loop share one link."""

import asyncio
import math
from collections.abc import Callable
from contextlib import suppress
from functools import partial

from regatta_client import clock
from regatta_client._calls import Call
from regatta_client._link import Link
from regatta_client.address import Address
from regatta_client.async_streams import AsyncResponses, AsyncStream
from regatta_client.dialer import Dial, Dialer
from regatta_client.errors import (
    CLOSED,
    OUT_OF_TIME,
    Cancelled,
    DeadlineExceeded,
    error_of_call,
    unsent,
)
from regatta_client.settings import Metadata, Settings

look_s_min, look_s_max = 0.005, 5.0  # between two checks of the deadlines of all calls


class SharedLink:
    """A link in an event loop. Calls that start in the same iteration are sent together."""

    def __init__(self, dialer: Dialer, loop: asyncio.AbstractEventLoop) -> None:
        self.loop = loop
        self.link: Link | None = None  # set once it is open
        self.is_retired = False  # accepts no more calls, and is closed after the last one
        self.is_flushing = False
        self.due_s = math.inf  # when the timer fires
        self._dialer, self._url = dialer, dialer.address.url
        self._opened = asyncio.Event()
        self._is_writing = self._is_closed = False
        self._timer: asyncio.TimerHandle | None = None
        self._dial: Dial = dialer.dial(partial(self.soon, self._take_link))

    def soon(self, job: Callable[[], object]) -> None:
        """Schedule *job* in the link's event loop, from any thread."""
        with suppress(RuntimeError):  # the loop is closed
            self.loop.call_soon_threadsafe(job)

    async def opened(self, until_s: float) -> Link | None:
        """Return the link once it is open, or None to fall back to gRPC. Raises RegattaError."""
        try:
            async with asyncio.timeout(until_s - clock.monotonic()):
                await self._opened.wait()
        except TimeoutError:
            raise unsent(DeadlineExceeded(OUT_OF_TIME, self._url)) from None
        if self._is_closed:
            raise unsent(Cancelled(CLOSED, self._url))
        return self._dial.result()

    def give_up(self, link: Link, call: Call) -> None:
        """Cancel a call whose caller has stopped waiting."""
        link.cancel(call)
        self._retire_if_silent(link)
        if not self.is_flushing and not self.loop.is_closed():
            self.flush_soon()

    def retire(self) -> None:
        """Close the link once its current calls have ended."""
        self.is_retired = True
        self._flush()

    def close(self) -> None:
        """Close the link, and cancel its calls."""
        self.is_retired = self._is_closed = True
        self._opened.set()
        if self.link is not None:
            self._close_link(self.link)

    def flush_soon(self) -> None:
        """Schedule sending the calls of this loop iteration."""
        self.is_flushing = True
        self.loop.call_soon(self._flush)

    def look_at(self, due_s: float) -> None:
        """Set the timer that all calls share: a timer per call would cost as much as the call."""
        if self._timer is not None:
            self._timer.cancel()
        self._timer, self.due_s = None, due_s
        if due_s < math.inf:
            self._timer = self.loop.call_later(
                min(due_s - clock.monotonic(), look_s_max), self._look
            )

    def _look(self) -> None:
        assert self.link is not None
        count = len(self.link.session.calls)
        self.look_at(clock.monotonic() + max(self.link.expire(), look_s_min))
        if len(self.link.session.calls) < count:
            self._retire_if_silent(self.link)
        self._flush()

    def _retire_if_silent(self, link: Link) -> None:
        if not self.is_retired and link.is_silent():
            self.is_retired = True
            self._dialer.avoid(self._dial.place)

    def _take_link(self) -> None:
        link = self._dial.link
        if link is None:
            self.is_retired = True
        elif self.is_retired:
            link.close()
        else:
            self.link = link
            self.loop.add_reader(link.descriptor, self._receive, link)
        self._opened.set()

    def _receive(self, link: Link) -> None:
        link.receive()
        self._flush()

    def _flush(self) -> None:
        """Send pending output, and close the link if it is no longer usable."""
        self.is_flushing, link = False, self.link
        if link is None or link.descriptor < 0:
            return
        link.send()
        if link.session.finished or (self.is_retired and not link.session.calls):
            self._close_link(link)
        elif link.has_unsent and not self._is_writing:
            self.loop.add_writer(link.descriptor, self._flush)
        elif self._is_writing and not link.has_unsent:
            self.loop.remove_writer(link.descriptor)
        self._is_writing = link.has_unsent

    def _close_link(self, link: Link) -> None:
        self.is_retired = True
        self.look_at(math.inf)
        if link.descriptor >= 0:
            self.loop.remove_reader(link.descriptor)
            self.loop.remove_writer(link.descriptor)
            link.close()


class AsyncDirect:
    """The links to a node, one for each event loop."""

    def __init__(self, settings: Settings, address: Address) -> None:
        self._url, self._dialer = address.url, Dialer(settings, address)
        self._links: dict[asyncio.AbstractEventLoop, SharedLink] = {}
        self._retired: list[SharedLink] = []  # retired links that may still have calls

    def __del__(self) -> None:
        for shared in self._links.values():  # their event loops would keep them alive
            shared.soon(shared.retire)

    async def call(
        self, path: str, request: bytes, until_s: float, needs: Metadata
    ) -> bytes | None:
        """Return the node's response, or None to fall back to gRPC. Raises RegattaError."""
        loop = asyncio.get_running_loop()
        shared = self._links.get(loop)
        if shared is None or shared.is_retired or (shared.link and not shared.link.is_usable()):
            if clock.monotonic() < self._dialer.paused_until_s:
                return None
            shared = self._replace(loop)
        link = shared.link or await shared.opened(until_s)
        if link is None:
            return None
        call = link.begin(path, request, until_s - clock.monotonic(), needs)
        if call.code < 0:
            waiter = call.waiter = asyncio.Future(loop=loop)
            if not shared.is_flushing:
                shared.flush_soon()
            if until_s < shared.due_s:
                shared.look_at(until_s)
            try:
                await waiter
            except BaseException:
                shared.give_up(link, call)
                raise
        if (response := call.response) is not None:
            return response
        raise error_of_call(call, self._url)

    async def listen(self, path: str, request: bytes, until_s: float) -> AsyncStream | None:
        """Leave watches to gRPC, where they share a connection with per-stream flow control."""
        return None

    async def stream(
        self, path: str, request: bytes, timeout_s: float, needs: Metadata, until_s: float
    ) -> AsyncResponses | None:
        """Leave streaming reads to gRPC, like watches."""
        return None

    def close(self) -> None:
        """Close all links, and cancel their calls."""
        loop, links = asyncio.get_running_loop(), [*self._links.values(), *self._retired]
        self._links, self._retired = {}, []
        for shared in links:
            if shared.loop is loop:
                shared.close()
            else:
                shared.soon(shared.close)

    def _replace(self, loop: asyncio.AbstractEventLoop) -> SharedLink:
        """Open a link for an event loop, and drop the links that are no longer usable."""
        if old := self._links.pop(loop, None):
            old.retire()
            self._retired.append(old)
        for closed in [other for other in list(self._links) if other.is_closed()]:
            self._links.pop(closed, None)
        self._retired = [
            link
            for link in self._retired
            if link.link and link.link.session.calls and not link.loop.is_closed()
        ]
        shared = self._links[loop] = SharedLink(self._dialer, loop)
        return shared
