from collections.abc import Callable
from typing import Self, final

from typing_extensions import Buffer

from regatta.base.http2 import Call, NativeHandler
from regatta.base.http2._handler import Responder

@final
class Http1Call(Call):
    """A request over HTTP/1.1, which is complete before Python gets it."""

@final
class Http1Session(Responder):
    """The server side of an HTTP/1.1 connection."""

    def __new__(
        cls,
        handler: NativeHandler | None,
        on_call: Callable[[Call], None],
        on_output: Callable[[], None],
    ) -> Self:
        """*on_call* gets the requests that *handler* does not serve.

        *on_output* is called when there is output that receive() has not caused.
        """
    accepts_host: Callable[[bytes], bool] | None
    """Checks the host of a request. If it is not accepted, the call has *needs_check*."""

    @property
    def is_busy(self) -> bool:
        """Whether a complete request has no complete response yet."""
    @property
    def is_broken(self) -> bool:
        """Whether the connection must be closed at once."""
    @property
    def fault(self) -> str | None:
        """Why the last request was rejected before it was routed, or None."""
    @property
    def was_cut_short(self) -> bool:
        """Whether the peer may still be sending a body that was rejected as too large."""
    @property
    def idle_since_s(self) -> float:
        """When the last response was complete, on the monotonic clock."""
    @property
    def held_bytes(self) -> int:
        """The memory of its requests and responses."""
    @property
    def reading_paused(self) -> bool:
        """Whether so many pipelined requests are waiting that the owner must stop reading."""
    @property
    def finished(self) -> bool:
        """Whether all output was taken, and the connection must be closed."""
    def receive(self, data: Buffer) -> None:
        """Process received bytes; call output() afterwards."""
    def output(self, bytes_max: int) -> bytes:
        """Return the next bytes to send, or b""; this also serves pipelined requests."""
    def resume(self) -> bool:
        """Pass the waiting call to Python; called by the scheduler. Returns False."""
    def sweep(self, now: float) -> int:
        """Enforce the time limits of an incomplete request; return 1 if there is one, else 0."""
    def end_input(self) -> None:
        """Finish after the requests that are complete, since the peer has closed its side."""
    def start_drain(self) -> None:
        """Close the connection with the next response."""
    def end_drain(self) -> None:
        """Finish, unless a request is being served or its headers are complete."""
    def end_events(self, last_event: bytes) -> bool:
        """End a stream of server-sent events, and the connection. Returns whether there was one."""
    def close(self) -> None:
        """Cancel the current request, and free all memory."""
