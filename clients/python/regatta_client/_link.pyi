from collections.abc import Sequence
from socket import socket
from typing import Self, final

from regatta_client._calls import Call, Session
from regatta_client.tls import Tls

@final
class Link:
    """A connection to a node, for one thread at a time. Only wait() and exchange() block.

    If the connection fails, its session is closed, which ends all calls.
    """

    def __new__(cls, socket: socket, tls: Tls | None, session: Session) -> Self: ...
    @property
    def session(self) -> Session:
        """The HTTP/2 session with the link's calls."""
    @property
    def descriptor(self) -> int:
        """The socket's file descriptor, or -1 after close()."""
    @property
    def has_unsent(self) -> bool:
        """Whether some output has not been written to the socket yet."""
    def is_usable(self) -> bool:
        """Return whether the link can take another call. An idle link reads pending input first."""
    def is_silent(self) -> bool:
        """Return whether nothing has been received for a while since a request was sent."""
    def begin(
        self, path: str, request: bytes, timeout_s: float, needs: Sequence[tuple[str, str]]
    ) -> Call:
        """Start a call that expire() ends after *timeout_s*. It may be buffered until send()."""
    def begin_stream(
        self, path: str, request: bytes, timeout_s: float, needs: Sequence[tuple[str, str]]
    ) -> Call:
        """Start a server-streaming call. Only the server applies *timeout_s*; 0 means none."""
    def exchange(
        self, path: str, request: bytes, timeout_s: float, needs: Sequence[tuple[str, str]]
    ) -> Call:
        """Make a call, and return it once it has ended."""
    def cancel(self, call: Call) -> None:
        """Cancel a call if it is still in progress."""
    def expire(self) -> float:
        """End the calls that have timed out, and ping the node if it is silent.

        Return the number of seconds until this method should be called again.
        """
    def send(self) -> None:
        """Send as much of the session's output as the socket accepts."""
    def receive(self) -> bool:
        """Pass received data to the session, and return whether there may be more."""
    def wait(self, timeout_s: float) -> None:
        """Wait up to *timeout_s* until data is received or more can be sent."""
    def abort(self) -> None:
        """Shut down the connection from any thread, cancelling its calls. The owner closes it."""
    def close(self) -> None:
        """Close the socket, and cancel all calls."""
