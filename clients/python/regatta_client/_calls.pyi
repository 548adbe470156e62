import asyncio
from collections import deque
from collections.abc import Iterable, Sequence
from typing import final

from typing_extensions import disjoint_base

@final
class Call:
    """A call, and its result once it has ended."""

    waiter: asyncio.Future[None] | None
    """Gets its result when the call ends."""

    @property
    def code(self) -> int:
        """The status code of gRPC, or -1 until the call has ended."""
    @property
    def answer(self) -> bytes | None:
        """The message, if the call has succeeded."""
    @property
    def messages(self) -> deque[bytes]:
        """The messages that a streaming call has received. Unary calls have None."""
    @property
    def reason(self) -> bytes:
        """Why it has failed, with percent escapes."""
    @property
    def is_refused(self) -> bool:
        """Whether it has failed before a server could run it, so that it may be sent again."""

@disjoint_base
class Session:
    """The client's side of an HTTP/2 connection, without its socket."""

    def __init__(self, headers: Iterable[tuple[str, str]], answer_bytes_max: int) -> None:
        """All calls have the *headers*, which begin with the pseudo headers but `:path`."""
    @property
    def calls(self) -> dict[int, Call]:
        """The calls that have not ended, by the ids of their streams."""
    @property
    def is_open(self) -> bool:
        """Whether the server has sent its settings."""
    @property
    def is_leaving(self) -> bool:
        """Whether further calls need another connection."""
    @property
    def is_closed(self) -> bool:
        """Whether it has ended, with all of its calls."""
    @property
    def finished(self) -> bool:
        """Whether the connection is of no more use, so that it can be closed."""
    def begin(
        self, path: str, message: bytes, timeout_s: float, metadata: Sequence[tuple[str, str]]
    ) -> Call:
        """Add a call to the output. It tells the server of *timeout_s*, unless that is 0.

        If the session is leaving, the call has ended already.
        """
    def cancel(self, call: Call, code: int, reason: bytes) -> None:
        """End a call unless it has ended, and tell the server."""
    def ping(self) -> None:
        """Ask the server for a sign of life."""
    def receive(self, data: bytes) -> bool:
        """Process received data; return False if the session is closed."""
    def output(self, bytes_max: int) -> bytes:
        """Return the next data to send, about *bytes_max* bytes at most, or b""."""
    def close(self) -> None:
        """End all calls, since the connection is lost."""
