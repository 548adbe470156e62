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
        """Its calls."""
    @property
    def descriptor(self) -> int:
        """That of the socket, or -1 after close()."""
    @property
    def has_unsent(self) -> bool:
        """Whether the socket has not taken all output."""
    def is_usable(self) -> bool:
        """Tell whether it can take another call. If it has none, this reads what has arrived."""
    def is_silent(self) -> bool:
        """Tell whether nothing has come for a while, though something was asked."""
    def begin(
        self, path: str, request: bytes, timeout_s: float, needs: Sequence[tuple[str, str]]
    ) -> Call:
        """Begin a call, which expire() ends after that time. It may wait for the next send()."""
    def begin_stream(self, path: str, request: bytes) -> Call:
        """Begin a call without a time limit, whose responses are a stream."""
    def exchange(
        self, path: str, request: bytes, timeout_s: float, needs: Sequence[tuple[str, str]]
    ) -> Call:
        """Make a call, and return it once it has ended."""
    def cancel(self, call: Call) -> None:
        """End a call unless it has ended."""
    def expire(self) -> float:
        """End calls whose time is over, and ask a silent node for a sign of life.

        Return in how many seconds to do that again.
        """
    def send(self) -> None:
        """Send the session's output, as far as the socket takes it."""
    def receive(self) -> bool:
        """Pass the session what has arrived, and tell whether there may be more."""
    def wait(self, timeout_s: float) -> None:
        """Wait until something is received or more can be sent, at most for that time."""
    def abort(self) -> None:
        """End the connection from any thread, which cancels its calls. Its user closes it."""
    def close(self) -> None:
        """Close the socket, which cancels its calls."""
