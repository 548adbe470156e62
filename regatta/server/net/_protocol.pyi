import asyncio
from collections.abc import Callable
from typing import Self, final

from regatta.base.http2 import Call, NativeHandler
from regatta.server.net._sweep import SweptConnection
from regatta.server.net.client_identity import Peer
from regatta.server.net.connection_limit import Slot
from regatta.server.net.listener import Listener

@final
class Connection(SweptConnection, asyncio.BufferedProtocol):
    """An accepted connection, with HTTP/2 or HTTP/1.1."""

    def __new__(
        cls,
        loop: asyncio.AbstractEventLoop,
        listener: Listener,
        handler: NativeHandler | None,
        connect: Callable[[Peer], Callable[[Call], None]],
        slot: Slot,
    ) -> Self: ...
    @property
    def stream_count(self) -> int:
        """The number of open HTTP/2 streams; 0 for HTTP/1.1."""
    @property
    def held_bytes(self) -> int:
        """The memory of its requests and responses."""
    slot: Slot
    """Its slot in the connection limit."""
    used_s: float
    """When the peer connected or last sent something, on the monotonic clock."""

    @property
    def idle(self) -> bool:
        """Whether all complete requests have been responded to."""
    @property
    def has_protocol(self) -> bool:
        """Whether it is known to use HTTP/2 or HTTP/1.1."""
    def displace(self) -> None:
        """Close it in favour of another connection, over HTTP/2 with a GOAWAY."""
    def start_drain(self, ack_timeout_s: float = ...) -> None:
        """Ask the peer to use another connection, and close this one after the last response.

        Over HTTP/2, calls are accepted until the peer acknowledges that, or for *ack_timeout_s*.
        """
    def drain_http1(self) -> None:
        """Close an HTTP/1.1 connection unless a request is in progress; then try again later."""
    def close_if_idle(self) -> None:
        """Close an HTTP/1.1 connection that has had no request for too long."""
    def close_if_stalled(self, silent_s: float) -> None:
        """Close a half-closed HTTP/1.1 connection if its response has stalled for too long."""
    def probe(self, next_s: float) -> None:
        """Send a PING to a half-closed peer, and another after *next_s*.

        If the peer has disconnected, its kernel resets the connection, and the next write fails.
        """
    def report_half_close(self) -> None:
        """Tell the handler, only once, that the peer has closed its side."""
    def close_when_sent(self, timeout_s: float, poll_count: int) -> None:
        """Wait for the last bytes to be sent, and then give the peer *timeout_s* to close."""
    def close_transport(self, waited_s: float = ...) -> None:
        """Close once the last bytes are sent, or abort if the peer does not read them.

        *waited_s* is the time that the peer has had for them already.
        """
    def abort(self) -> None:
        """Close at once, and discard unsent data."""
    def close_if_silent(self) -> None:
        """Close at once if the peer has sent nothing yet."""
    def flush(self) -> None:
        """Send the session's output."""
    def flush_soon(self) -> None:
        """Call flush() in the next iteration of the event loop."""
    peer: Peer
    """The identity of the client, None until it is known."""

    def read_on(self) -> None:
        """Resume reading, unless it is paused for another reason."""
