"""Calls to one node over links, for threads: each call has a link of its own."""

from contextlib import suppress
from weakref import WeakKeyDictionary, WeakSet

from regatta_client import clock
from regatta_client._link import Link
from regatta_client.address import Address
from regatta_client.closes import Closes
from regatta_client.dialer import Dial, Dialer, Place
from regatta_client.errors import OUT_OF_TIME, DeadlineExceeded, NoConnection, error_of_call, unsent
from regatta_client.green import uses_eventlet
from regatta_client.link_stream import LinkResponses, LinkStream
from regatta_client.settings import Metadata, Settings

idle_max = 64  # links that are kept for later calls
streams_max = 128  # streams with their own link; further ones share a gRPC connection


class Direct:
    """The links to a node. No lock is needed, since each link has one owner at a time."""

    def __init__(self, settings: Settings, address: Address) -> None:
        self._url, self._dialer = address.url, Dialer(settings, address)
        # Weak, so that a link is closed if Ctrl-C loses it on its way to or from a stream.
        self._links: WeakKeyDictionary[Link, Place | None] = WeakKeyDictionary()
        self._idle: list[Link] = []  # most recently used last
        self._streaming: WeakSet[Link] = WeakSet()
        self._dials: list[Dial] = []  # connection attempts whose callers have given up
        self._awaited: set[Dial] = set()  # the other attempts
        self._closes = Closes()

    def call(self, path: str, request: bytes, until_s: float, needs: Metadata) -> bytes | None:
        """Return the node's response, or None to fall back to gRPC. Raises RegattaError."""
        link = self._take() or self._open(until_s)
        if link is None:
            return None
        try:
            call = link.exchange(path, request, until_s - clock.monotonic(), needs)
        except BaseException:  # such as Ctrl-C, at any point
            self._drop(link)
            raise
        response = call.response
        if response is None and link.is_silent():
            self._take_back(link, is_lost=True)
        # The rest of _take_back() is inlined, to save a function call on every request.
        elif link.has_unsent or len(self._idle) >= idle_max:
            self._drop(link)
        else:
            self._idle.append(link)
        if response is not None:
            return response
        raise error_of_call(call, self._url)

    def listen(self, path: str, request: bytes, until_s: float) -> LinkStream | None:
        """Start a streaming call, or return None to fall back to gRPC. Raises RegattaError."""
        if len(self._streaming) >= streams_max:
            return None
        link = self._take() or self._open(until_s)
        if link is None and uses_eventlet():  # gRPC cannot take over; the node may be restarting
            self._dialer.paused_until_s = 0.0
            remedy = "Check the address and the certificates."
            raise NoConnection(f"the handshake with {self._url} failed", self._url, remedy)
        if link is None:
            return None
        self._streaming.add(link)
        return LinkStream(link, link.begin_stream(path, request, 0, ()), self._url, self._take_back)

    def stream(
        self, path: str, request: bytes, timeout_s: float, needs: Metadata, until_s: float
    ) -> LinkResponses | None:
        """Start a streaming read, or return None to fall back to gRPC.

        Raises RegattaError; DeadlineExceeded if there is no connection yet at *until_s*.
        """
        if len(self._streaming) >= streams_max:
            return None
        deadline_s = clock.monotonic() + timeout_s
        link = self._take() or self._open(min(until_s, deadline_s))
        if link is None:
            return None
        self._streaming.add(link)
        timeout_s = deadline_s - clock.monotonic()
        call = link.begin_stream(path, request, timeout_s, needs)
        return LinkResponses(link, call, self._url, self._take_back, timeout_s)

    def _take_back(self, link: Link, *, is_lost: bool) -> None:
        """Return a link to the pool, or close it if it must not be reused."""
        self._streaming.discard(link)
        if is_lost:
            self._dialer.avoid(self._links.get(link))
            self._drop_idle()  # they lead to the same node, or a proxy has dropped them, too
        # The unsent rest of a request must not go out long after its timeout.
        if is_lost or link.session.is_leaving or link.has_unsent or len(self._idle) >= idle_max:
            self._drop(link)
        else:
            self._idle.append(link)

    def close(self) -> None:
        """Close all links, and cancel the calls of other threads."""
        self._closes.count += 1
        self._dials.clear()
        for dial in list(self._awaited):
            dial.ended.set()
        self._drop_idle()
        for reference in self._links.keyrefs():  # a copy, which other threads cannot change
            if (link := reference()) is not None:
                link.abort()

    def _take(self) -> Link | None:
        try:
            while not (link := self._idle.pop()).is_usable():
                self._drop(link)
        except IndexError:
            return None
        return link

    def _open(self, until_s: float) -> Link | None:
        """Return a new link, or None to fall back to gRPC. Raises RegattaError."""
        if clock.monotonic() < self._dialer.paused_until_s:
            return None
        close_count = self._closes.count
        dial = self._take_dial() or self._dialer.dial()
        try:
            self._awaited.add(dial)
            self._closes.check(close_count)
            has_ended = dial.ended.wait(until_s - clock.monotonic())
        finally:
            self._awaited.discard(dial)
        if (link := dial.link) is not None and has_ended:
            self._links[link] = dial.place
        self._closes.check(close_count)  # last, so that a later close() finds the link
        if not has_ended:
            self._dials.append(dial)  # connecting may take longer than the timeout of one call
            raise unsent(DeadlineExceeded(OUT_OF_TIME, self._url))
        return dial.result()

    def _take_dial(self) -> Dial | None:
        with suppress(IndexError):
            while (dial := self._dials.pop()).ended.is_set():
                if dial.link is not None and dial.link.is_usable():
                    break
            return dial
        return None

    def _drop_idle(self) -> None:
        with suppress(IndexError):
            while True:
                self._drop(self._idle.pop())

    def _drop(self, link: Link) -> None:
        self._links.pop(link, None)
        link.close()
