from collections.abc import Callable, Sequence

from typing_extensions import disjoint_base

@disjoint_base
class Call:
    """A call that Python handles. Once it is cancelled, methods that send a response do nothing."""

    path: bytes
    method: bytes
    is_grpc: bool
    headers: list[tuple[bytes, bytes]]
    """The request's headers in order, without pseudo-headers, with lower-case names."""
    authority: bytes
    """The host and port in the request, or b""."""
    needs_check: bool
    """Whether the origin or the host of the request must be checked."""
    timeout_ns: int | None
    """The value of grpc-timeout; always None for plain HTTP."""
    encoding: str
    """The compression of the request's messages, "identity" for none."""
    response_encoding: str
    """The compression for responses: *encoding* if the client accepts it, else "identity"."""
    listener: Callable[[], None] | None
    """Called on a message, end of request or cancellation, and when *writable* may be True."""
    added_headers: Sequence[tuple[bytes, bytes]] | None
    """Headers that the response to a plain HTTP request gets in addition to its own."""

    @property
    def connection(self) -> object:
        """The owner's handler for the calls of this connection; None once it is closed."""
    @property
    def ended(self) -> bool:
        """Whether the request is complete, and no message is waiting to be decompressed."""
    @property
    def cancelled(self) -> bool:
        """Whether the peer has reset the call or disconnected, or the session has sent an error."""
    @property
    def writable(self) -> bool:
        """Whether the previous part of the response was sent, so that the next may be built."""
    @property
    def buffer_full(self) -> bool:
        """Whether the output limit is reached; the listener is called when that ends."""
    @property
    def has_second_message(self) -> bool:
        """Whether there is a second gRPC message, or a part of one."""
    @property
    def unread_bytes(self) -> int:
        """The size of the received data that has not been taken yet."""
    @property
    def unsent_bytes(self) -> int:
        """The size of the part of the response that has not been sent yet."""
    def trust_authority(self) -> None:
        """Mark the call's host as verified for all further calls of the connection."""
    def allow_silence(self) -> None:
        """Remove the time limit for pauses in the request, and report each part of a body."""
    def set_endless(self) -> None:
        """Exempt a long-lived stream from its connection's limits on busy calls and on requests."""
    def next_message(self) -> bytes | None:
        """Take and decompress the next complete gRPC message; return None if there is none yet.

        Raises ResourceExhausted if it is too large after decompression, and Internal if it cannot
        be decompressed.
        """
    @property
    def next_is_compressed(self) -> bool:
        """Whether the next gRPC message is complete and compressed."""
    def take_compressed(self) -> bytes:
        """Take the next message without decompressing it, for decompress()."""
    def take_messages(self) -> bytes:
        """Take all complete gRPC messages unchanged, with their prefixes and compression."""
    def take_body(self) -> bytes:
        """Take what has arrived of the body of a plain HTTP request."""
    def send_data(self, data: bytes, *, encoded: bool) -> None:
        """Send a part of the response: gRPC messages with their prefixes, or a part of a body.

        *encoded* says that messages may be compressed.
        """
    def send_head(self, status: int, headers: Sequence[tuple[bytes, bytes]]) -> None:
        """Begin the response to a plain HTTP request, which send_data() continues."""
    def end_response(self, *, complete: bool = True) -> None:
        """End a response begun by send_head(); if it is not *complete*, reset the stream."""
    def send_message(self, message: bytes, *, compressed: bool = False) -> None:
        """Send a gRPC message, and the headers before the first one.

        Messages of 4 KiB or more are compressed if that saves enough, up to 512 KiB per iteration
        of the event loop. Callers can compress longer ones in a thread with compress(), and pass
        the result with *compressed*.
        """
    def send_part(self, message: bytes, start: int, size: int, *, compressed: bool) -> None:
        """Send up to *size* bytes of a long gRPC message. All parts must be sent, in order."""
    def finish(
        self, code: int = 0, message: str = "", trailers: Sequence[tuple[bytes, bytes]] = ()
    ) -> None:
        """End a gRPC response. *message* may be any text; names in *trailers* are in lower case.

        Raises ValueError for more than 60 trailers.
        """
    def respond(self, status: int, headers: Sequence[tuple[bytes, bytes]], body: bytes) -> None:
        """Send the whole response to a plain HTTP request; names in *headers* are in lower case.

        The body of a response to HEAD is dropped. Raises ValueError for more than 60 headers.
        """
