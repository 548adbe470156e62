import ssl
from collections.abc import Callable
from typing import Any, final

@final
class PacedTls:
    """An ssl.SSLObject that limits its work in each iteration of the event loop.

    It is set as SSLContext.sslobject_class.
    """

    on_more: Callable[[], None] | None
    """Called when there is more to read than the limit for one iteration of the event loop."""

    @staticmethod
    def _create(arrived: ssl.MemoryBIO, outgoing: ssl.MemoryBIO, **options: Any) -> PacedTls: ...
    def __getattr__(self, name: str) -> Any: ...
    def do_handshake(self) -> None:
        """Continue the handshake.

        Raises ssl.SSLError. Its attribute `alert` is the message with the reason, to be sent to the
        peer.
        """
    def pending(self) -> int:
        """Return the number of bytes that may be readable, decrypted or not."""
    def read(self, size: int = 1024, buffer: memoryview | None = None) -> bytes | int:
        """Return data, or write it into *buffer* and return its size.

        Raises ssl.SSLWantReadError if there is none, or if the limit for this iteration is reached,
        and ssl.SSLError.
        """
