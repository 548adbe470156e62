"""A streaming call on a link of its own, for threads and green threads."""

import os
import socket
import threading
from collections.abc import Callable

from regatta_client import clock
from regatta_client._link import Link
from regatta_client.errors import CLOSED, Cancelled, Unavailable, error_of_call
from regatta_client.interrupts import take_first
from regatta_client.reasons import Reason


class LinkStream:
    """Reads the socket only while its caller waits, so that TCP applies backpressure."""

    def __init__(
        self, link: Link, path: str, request: bytes, url: str, release: Callable[..., None]
    ) -> None:
        """*release* takes the link back, with the argument `is_lost`."""
        self._link: Link | None = link
        self._url, self._release = url, release
        self._in_use = threading.Lock()
        self._call = link.begin_stream(path, request)
        link.send()

    def read(self, until_s: float) -> bytes | None:
        """Return the next message, or None at *until_s*. Raises RegattaError at the call's end."""
        call, messages = self._call, self._call.messages
        with self._in_use:
            while not messages:
                if (link := self._link) is None:
                    raise Cancelled(CLOSED, self._url)
                if call.code > 0:
                    raise error_of_call(call, self._url)
                if call.code == 0:
                    raise Unavailable(
                        "the node closed the stream", self._url, reason=Reason.CONNECTION_LOST
                    )
                left_s = until_s - clock.monotonic()
                if not link.receive() and call.code < 0:
                    if left_s <= 0:
                        return None
                    wait_s = min(left_s, link.expire())
                    link.send()
                    if call.code < 0:
                        link.wait(wait_s)
                link.send()
        return take_first(messages)

    def close(self, *, is_lost: bool = False) -> None:
        """End the call, from any thread. With *is_lost* its connection is not used again."""
        if not self._in_use.acquire(blocking=False):
            if (link := self._link) is not None:
                link.abort()  # wakes the reader, which closes the stream again
            return
        try:
            link, self._link = self._link, None
            if link is not None:
                link.cancel(self._call)
                link.send()
                self._release(link, is_lost=is_lost)
        finally:
            self._in_use.release()

    def abandon(self) -> None:
        """Leave the connection to the parent process."""
        link, self._link = self._link, None
        if link is not None and link.descriptor >= 0:
            # A green thread survives the fork and still waits for the descriptor, so it stays open.
            with socket.socket(socket.AF_UNIX) as unconnected:
                os.dup2(unconnected.fileno(), link.descriptor, inheritable=False)
