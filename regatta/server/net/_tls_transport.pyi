import asyncio
import ssl
from collections.abc import Callable, Iterable
from typing import Any, Self, final

from typing_extensions import Buffer

@final
class TlsTransport:
    """The server side of TLS: the protocol of a plain transport, and a transport itself."""

    def __new__(
        cls,
        loop: asyncio.AbstractEventLoop,
        context: ssl.SSLContext,
        make_protocol: Callable[[], asyncio.BaseProtocol],
    ) -> Self:
        """*make_protocol* is called after the handshake.

        If the protocol is buffered, its get_buffer() must always return the same 128 KiB. If its
        eof_received() returns True, it can still write, except after a close_notify of TLS 1.2.
        """
    @property
    def opened(self) -> asyncio.Future[OSError | None]:
        """None after the handshake; or its error, once the connection is closed."""
    def connection_made(self, transport: asyncio.BaseTransport) -> None: ...
    def get_buffer(self, sizehint: int) -> memoryview: ...
    def buffer_updated(self, nbytes: int) -> None: ...
    def eof_received(self) -> bool: ...
    def pause_writing(self) -> None: ...
    def resume_writing(self) -> None: ...
    def connection_lost(self, exc: Exception | None) -> None: ...
    def write(self, data: Buffer) -> None:
        """Encrypt and send bytes. Does nothing once the connection is closing."""
    def writelines(self, parts: Iterable[Buffer]) -> None:
        """Encrypt and send several parts at once."""
    def get_write_buffer_size(self) -> int:
        """Return the number of encrypted bytes that are not sent yet."""
    def can_write_eof(self) -> bool:
        """Return False: only the peer can half-close the connection."""
    def pause_reading(self) -> None:
        """Pass no more data to the protocol until resume_reading() is called."""
    def resume_reading(self) -> None:
        """Pass data to the protocol again."""
    def is_closing(self) -> bool:
        """Return whether the connection is closing or closed."""
    def close(self) -> None:
        """Send close_notify after all data, and wait a limited time for the peer to close."""
    def abort(self) -> None:
        """Close at once, and discard unsent data."""
    def get_extra_info(self, name: str, default: Any = None) -> Any:
        """Return `peercert`, `ssl_object`, `sslcontext`, or a property of the plain transport."""
    def read_on(self) -> None:
        """Process the input that was left for a later iteration of the event loop."""
