"""Connects to a peer and performs the handshake."""

import asyncio
import secrets
import socket
import ssl
from collections.abc import Awaitable, Callable

from regatta.base import limits
from regatta.cluster.peer._frames import BadFrameError, Frames, frame
from regatta.cluster.peer.identity import Identity, LostStateError, RefusedError, read_handshake
from regatta.pb.peer_pb2 import Handshake

connect_timeout_s = 5.0  # includes the handshake


class OutboundConnection(asyncio.Protocol):
    """The dialing side of a connection. Every frame it receives is a response."""

    writer: asyncio.Transport

    def __init__(self, epoch: int, on_writable: Callable[[], None]) -> None:
        """*on_writable* is called when the socket accepts data again."""
        self._on_writable = on_writable
        self._frames = Frames(epoch, limits.peer_response_bytes_max)
        self._loop = asyncio.get_running_loop()
        self.response: asyncio.Future[bytes] = self._loop.create_future()
        self.ended: asyncio.Future[None] = self._loop.create_future()

    def data_received(self, data: bytes) -> None:
        """Resolve the pending request once its response is complete."""
        try:
            found = self._frames.feed(data)
        except BadFrameError as error:
            if not self.response.done():
                self.response.set_exception(error)
            return
        if found and not self.response.done():
            self.response.set_result(found[0])

    async def ask(self, epoch: int, request: bytes) -> bytes:
        """Send a request and return the response. Only one request may be pending."""
        self.response = self._loop.create_future()
        if self.ended.done():
            raise ConnectionResetError("connection already closed by peer")
        self.writer.write(frame(epoch, request))
        return await self.response

    def resume_writing(self) -> None:
        """Resume sending."""
        self._on_writable()

    def connection_lost(self, exc: Exception | None) -> None:
        """Fail the pending request and set `ended`."""
        if not self.response.done():
            self.response.set_exception(exc or ConnectionResetError("connection closed by peer"))
            self.response.exception()  # marks it as retrieved: there may be no waiter
        if not self.ended.done():
            self.ended.set_result(None)


async def call(
    own: Identity,
    node: int,
    address: tuple[str, int],
    accept: Callable[[Handshake], Awaitable[None]],
    tls: Callable[[], ssl.SSLContext] | None,
    on_writable: Callable[[], None] = lambda: None,
    *,
    asks: bool = False,
) -> tuple[OutboundConnection, Handshake]:
    """Connect to *node*. Return the connection and the peer's handshake, checked by *accept*.

    Raises OSError, TimeoutError, RefusedError or BadFrameError if it fails.
    """
    epoch, run = secrets.randbits(63) + 1, own.run
    loop = asyncio.get_running_loop()
    async with asyncio.timeout(connect_timeout_s):
        try:
            writer, caller = await loop.create_connection(
                lambda: OutboundConnection(epoch, on_writable), *address, ssl=tls() if tls else None
            )
        except UnicodeError:
            raise ConnectionError("invalid host name") from None
        caller.writer = writer
        try:
            set_silence_timeout(writer)
            writer.write(frame(0, own.handshake(node, epoch, asks=asks)))
            response = read_handshake(await caller.response)
            await accept(response)
            if response.node_id != node:
                raise RefusedError(f"the address belongs to node {response.node_id}")
        except LostStateError:
            writer.abort()
            if own.run != run:  # this node announced a newer run on another connection
                raise ConnectionResetError("a new run started during the handshake") from None
            raise
        except BaseException:
            writer.abort()
            raise
    return caller, response


def set_silence_timeout(writer: asyncio.Transport) -> None:
    """Close the connection if the peer acknowledges no data for `peer_silence_s`."""
    bare = writer.get_extra_info("socket")
    if bare is not None and bare.family != socket.AF_UNIX:
        silence_ms = int(limits.peer_silence_s * 1000)
        bare.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, silence_ms)
        bare.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
