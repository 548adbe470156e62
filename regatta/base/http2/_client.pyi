from collections.abc import Callable
from typing import Self, final

_Pairs = list[tuple[bytes, bytes]]

@final
class ClientRequest:
    """A request of a Client, and its response. Created by Client.ask()."""

    headers: _Pairs | None
    """The response's headers, including pseudo-headers; None until they are received."""
    trailers: _Pairs | None
    """The response's trailers; None until they are received."""
    ended: bool
    """Whether the response is complete; its body may not have been taken yet."""
    failed: bool
    """Whether the response was cut off: the peer has reset it, or the connection is lost."""
    listener: Callable[[], None] | None
    """Called when one of these attributes changes, data is received, or request data is sent."""

    @property
    def pending_bytes(self) -> int:
        """The size of the request data that is waiting for the peer's flow-control window."""
    def send(self, data: bytes) -> None:
        """Append to the request's body."""
    def end(self) -> None:
        """End the request."""
    def take(self) -> bytes:
        """Take the part of the response's body that was received since the last call."""
    def allow(self) -> None:
        """Increase the peer's window by the number of bytes taken."""
    def drop(self) -> None:
        """Remove the request, and cancel it unless it is complete."""

@final
class Client:
    """The client side of an HTTP/2 connection, without a socket or a clock.

    *on_output* is called when there is new output outside receive() and output(), and not again
    before the next output().
    """

    leaving: bool
    """Whether this connection accepts no more requests."""
    pending_bytes: int
    """The size of all request data that is waiting for the peer's flow-control window."""

    def __new__(cls, on_output: Callable[[], None]) -> Self: ...
    @property
    def finished(self) -> bool:
        """Whether nothing is left to read or write, so that the transport can be closed."""
    def widen_window(self, size: int) -> None:
        """Accept up to *size* bytes of responses that were not allowed yet, instead of 1 MiB."""
    def ping(self) -> None:
        """Send a PING."""
    def ask(self, headers: _Pairs, listener: Callable[[], None] | None) -> ClientRequest:
        """Begin a request; pseudo-headers come first. It has a body, which may be empty."""
    def receive(self, data: bytes) -> bool:
        """Process received data; return False if the connection is no longer usable."""
    def output(self, bytes_max: int) -> bytes:
        """Return the next data to send, about *bytes_max* bytes at most, or b""."""
    def close(self) -> None:
        """Fail all unfinished requests, since the transport is closed."""
