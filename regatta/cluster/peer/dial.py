"""Opens a connection to another node, up to the end of the handshake."""

import asyncio
import secrets
import socket
import ssl
from collections.abc import Awaitable, Callable

from regatta.base import limits
from regatta.cluster.peer.frames import BadFrameError, Frames, frame
from regatta.cluster.peer.identity import Identity, LostStateError, RefusedError, read_handshake
from regatta.pb.peer_pb2 import Handshake

connect_timeout_s = 5.0  # with the handshake


class OutboundConnection(asyncio.Protocol):
    """The calling side of a connection: each received frame is a response."""

    writer: asyncio.Transport

    def __init__(self, epoch: int, on_writable: Callable[[], None]) -> None:
        """*on_writable* is called when the socket accepts data again."""
        self._on_writable = on_writable
        self._frames = Frames(epoch, limits.peer_answer_bytes_max)
        self._loop = asyncio.get_running_loop()
        self.answer: asyncio.Future[bytes] = self._loop.create_future()
        self.ended: asyncio.Future[None] = self._loop.create_future()

    def data_received(self, data: bytes) -> None:
        """Set the response."""
        try:
            found = self._frames.feed(data)
        except BadFrameError as error:
            if not self.answer.done():
                self.answer.set_exception(error)
            return
        if found and not self.answer.done():
            self.answer.set_result(found[0])

    async def ask(self, epoch: int, request: bytes) -> bytes:
        """Send a request and return the response; one at a time."""
        self.answer = self._loop.create_future()
        if self.ended.done():
            raise ConnectionResetError("it has hung up")
        self.writer.write(frame(epoch, request))
        return await self.answer

    def resume_writing(self) -> None:
        """Continue to send."""
        self._on_writable()

    def connection_lost(self, exc: Exception | None) -> None:
        """End the pending request, and set `ended`."""
        if not self.answer.done():
            self.answer.set_exception(exc or ConnectionResetError("it hangs up"))
            self.answer.exception()  # marks it as retrieved: there may be no waiter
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
    """Return a new connection to *node*, and its handshake, which *accept* has checked.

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
            raise ConnectionError("there can be no host of that name") from None
        caller.writer = writer
        try:
            set_silence_timeout(writer)
            writer.write(frame(0, own.handshake(node, epoch, asks=asks)))
            answer = read_handshake(await caller.answer)
            await accept(answer)
            if answer.node_id != node:
                raise RefusedError(f"node {answer.node_id} is there")
        except LostStateError:
            writer.abort()
            if own.run != run:  # it announced a newer run on another connection
                raise ConnectionResetError("a new run has begun meanwhile") from None
            raise
        except BaseException:
            writer.abort()
            raise
    return caller, answer


def set_silence_timeout(writer: asyncio.Transport) -> None:
    """End a connection if the other side acknowledges no data for `peer_silence_s`."""
    bare = writer.get_extra_info("socket")
    if bare is not None and bare.family != socket.AF_UNIX:
        silence_ms = int(limits.peer_silence_s * 1000)
        bare.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, silence_ms)
        bare.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
