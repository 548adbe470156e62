from collections.abc import Callable
from typing import Self, final

from typing_extensions import Buffer

from regatta.base.http2._call import Call
from regatta.base.http2._handler import NativeHandler

@final
class Session:
    """The server side of an HTTP/2 connection, without a socket or a clock.

    *on_call* is called from receive() or output() with every call that *handler* did not serve.
    Its attribute `scheduler`, if any, is a Scheduler that decides when. The peer may have
    *streams_max* open calls. *on_output* is called when there is new output outside these two
    methods, and not again before the next output(). The owner must call close() at the end, or
    calls in flight stay alive.
    """

    def __new__(
        cls,
        handler: NativeHandler | None,
        on_call: Callable[[Call], None],
        on_output: Callable[[], None],
        streams_max: int = ...,
    ) -> Self: ...
    @property
    def call_count(self) -> int:
        """The number of open streams."""
    @property
    def held_bytes(self) -> int:
        """The memory of all streams, as counted in the process's budget."""
    @property
    def ping_count(self) -> int:
        """The number of PINGs received since the last limit_pings()."""
    @property
    def client_name(self) -> bytes:
        """The common name in the client's verified certificate, or b""."""
    @client_name.setter
    def client_name(self, name: bytes) -> None: ...
    def receive(self, data: Buffer) -> None:
        """Process received data; afterwards, output() may have data."""
    def output(self, bytes_max: int) -> bytes:
        """Return the next data to send, about *bytes_max* bytes at most, or b""."""
    def resume(self) -> bool:
        """Continue postponed work: begin a call, or read some requests.

        Returns whether more work remains. Called by the scheduler.
        """
    @property
    def reading_paused(self) -> bool:
        """Whether so much output is unsent that the owner should not read from the peer."""
    @property
    def finished(self) -> bool:
        """Whether nothing is left to read or write, so that the transport can be closed."""
    def sweep(self, now: float) -> int:
        """Enforce the time limits of all streams; *now* is in seconds, and above 0.

        Returns the number of streams checked. While that number is above 0, this method must be
        called about once a second. Afterwards, output() may have data.
        """
    def start_drain(self) -> None:
        """Ask the peer to begin no more calls (GOAWAY); calls in flight continue."""
    def end_drain(self) -> None:
        """Accept no more calls after start_drain(), even if the peer has not acknowledged it.

        Calls received meanwhile are dropped. The GOAWAY says so, so that the peer can retry them
        on another connection.
        """
    def limit_pings(self, now: float) -> int:
        """Close the connection if the peer sends PINGs too often; *now* is in seconds.

        Called after receive() if there are PINGs; output() may then have a GOAWAY. Returns 0.
        """
    def evict(self) -> None:
        """Close the connection with ENHANCE_YOUR_CALM, since it uses too much memory."""
    def close(self) -> None:
        """Cancel all calls and free the streams, since the transport is closed."""
