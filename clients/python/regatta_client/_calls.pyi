import asyncio
from collections import deque
from collections.abc import Iterable, Sequence
from typing import final

from typing_extensions import disjoint_base

@final
class Call:
    """A gRPC call, and its result once it has ended."""

    waiter: asyncio.Future[None] | None
    """A future that is resolved when the call ends."""

    @property
    def code(self) -> int:
        """The gRPC status code, or -1 until the call has ended."""
    @property
    def response(self) -> bytes | None:
        """The response message, if the call succeeded."""
    @property
    def messages(self) -> deque[bytes]:
        """The messages that a streaming call has received. None for unary calls."""
    @property
    def reason(self) -> bytes:
        """The error message, percent-encoded."""
    @property
    def details(self) -> bytes | None:
        """The error's details in base64, if the server has sent any."""
    @property
    def is_refused(self) -> bool:
        """Whether the call failed before a server could run it, so that it is safe to retry."""

@disjoint_base
class Session:
    """The client side of an HTTP/2 connection, without the socket."""

    def __init__(self, headers: Iterable[tuple[str, str]], response_bytes_max: int) -> None:
        """Every call sends *headers*, which start with all pseudo-headers except `:path`."""
    @property
    def calls(self) -> dict[int, Call]:
        """The calls in progress, by stream ID."""
    @property
    def is_open(self) -> bool:
        """Whether the server has sent its settings."""
    @property
    def is_leaving(self) -> bool:
        """Whether new calls need another connection."""
    @property
    def is_closed(self) -> bool:
        """Whether the session and all its calls have ended."""
    @property
    def finished(self) -> bool:
        """Whether the connection is no longer usable and can be closed."""
    def begin(
        self, path: str, message: bytes, timeout_s: float, metadata: Sequence[tuple[str, str]]
    ) -> Call:
        """Add a call to the output. *timeout_s* is sent to the server unless it is 0.

        If the session `is_leaving`, the returned call has already ended.
        """
    def cancel(self, call: Call, code: int, reason: bytes) -> None:
        """End a call if it is still in progress, and notify the server."""
    def ping(self) -> None:
        """Send an HTTP/2 PING."""
    def receive(self, data: bytes) -> bool:
        """Process received data; return False if the session is closed."""
    def output(self, bytes_max: int) -> bytes:
        """Return the next data to send, about *bytes_max* bytes at most, or b""."""
    def close(self) -> None:
        """End all calls because the connection is lost."""
