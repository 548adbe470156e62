"""Moves bytes between a transport and an HTTP/2 client session."""

import asyncio
from typing import Protocol, cast

output_bytes = 256 << 10  # of one write


class ClientSession(Protocol):
    """An HTTP/2 client session, which has no socket."""

    @property
    def finished(self) -> bool:
        """Whether there is nothing more to read or write."""

    def receive(self, data: bytes) -> bool:
        """Process received data; return False if the connection is no longer usable."""

    def output(self, bytes_max: int) -> bytes:
        """Return the next data to send, or b""."""

    def close(self) -> None:
        """End all requests: the transport is closed."""


class Carrier(asyncio.Protocol):
    """The asyncio protocol of an HTTP/2 client connection."""

    client: ClientSession  # set by subclasses; it may call `flush_soon`

    def __init__(self) -> None:
        self._loop = asyncio.get_running_loop()
        self._transport: asyncio.Transport | None = None
        self._is_paused = False

    def abort(self) -> None:
        """Close the connection at once."""
        if self._transport is not None:
            self._transport.abort()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Send the requests made before the connection was open."""
        self._transport = cast(asyncio.Transport, transport)  # uvloop's is not a subclass
        self.flush()

    def data_received(self, data: bytes) -> None:
        """Pass received data to the client session."""
        if not self.client.receive(data):
            self.abort()
        self.flush()

    def connection_lost(self, exc: Exception | None) -> None:
        """Close the client session."""
        self._transport = None
        self.client.close()

    def pause_writing(self) -> None:
        """Pause sending."""
        self._is_paused = True

    def resume_writing(self) -> None:
        """Resume sending."""
        self._is_paused = False
        self.flush()

    def flush_soon(self) -> None:
        """Send all output of this iteration of the event loop in one write."""
        self._loop.call_soon(self.flush)

    def flush(self) -> None:
        """Send the session's output, and close the transport once the session has finished."""
        while self._transport is not None and not self._is_paused:
            data = self.client.output(output_bytes)
            if data:
                self._transport.write(data)
                continue
            if self.client.finished:
                self._transport.close()
            return
