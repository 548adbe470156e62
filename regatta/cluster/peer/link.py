# cython: annotation_typing=False, boundscheck=True, wraparound=True
"""Sends messages to one peer, and reconnects when the connection closes."""

import asyncio
import logging
import ssl
from collections import deque
from collections.abc import Awaitable, Callable
from typing import Protocol, TypeAlias

from regatta.base import limits
from regatta.base.waiting import DOWN_TO_HALF, Backoff
from regatta.cluster.peer._frames import BadFrameError, frame, join
from regatta.cluster.peer.dial import OutboundConnection, call
from regatta.cluster.peer.identity import Identity, LostStateError, OwnRemovalError, RefusedError
from regatta.pb.peer_pb2 import Handshake
from regatta.raft import Message, MessageType, encode_message

logger = logging.getLogger("regatta.peer")

retry_s = (0.05, 2.0)  # initial and maximum delay between connection attempts
logged_reasons_max = 10  # distinct errors logged per member until it is connected
unsent_bytes_max = 256 * limits.KIB  # in the socket buffer; urgent messages queue after these
# Sent before data: late heartbeats would cause elections.
URGENT = frozenset(
    (
        MessageType.HEARTBEAT,
        MessageType.HEARTBEAT_RESP,
        MessageType.VOTE,
        MessageType.VOTE_RESP,
        MessageType.PRE_VOTE,
        MessageType.PRE_VOTE_RESP,
        MessageType.TIMEOUT_NOW,
    )
)


HostPort: TypeAlias = tuple[str, int]  # host and port


class MessageReceiver(Protocol):
    """Receives the messages and events of a transport."""

    def on_messages(self, messages: list[tuple[int, Message]]) -> None:
        """Handle messages that arrived together from a peer, each with its group."""

    def on_lost_message(self, group: int, message: Message) -> None:
        """Handle a message that could not be sent."""

    def on_connected(self, node: int) -> None:
        """Handle a new connection to a peer."""

    def on_down(self, node: int) -> None:
        """Handle a refused connection, which means that the peer's process has exited."""

    def on_handshake(self, handshake: Handshake) -> None:
        """Record what a peer announces about itself."""

    def on_excluded(self, reason: str, *, is_removed: bool) -> None:
        """Stop the node: it was removed, or has lost votes and acknowledged entries."""

    async def respond(self, request: bytes) -> bytes:
        """Return the response to another member's request."""


class Link:
    """Sends messages to one peer, urgent ones first; drops them while it is not connected."""

    def __init__(
        self,
        own: Identity,
        node: int,
        addresses: list[HostPort],
        accept: Callable[[Handshake], Awaitable[None]],
        replicas: MessageReceiver,
        tls: Callable[[], ssl.SSLContext] | None,
        queue_bytes_max: int,
    ) -> None:
        """Connect to *node* at one of its *addresses*; *accept* checks its handshake."""
        self.node = node
        self.is_open = False
        self.failed_count = 0  # failed connection attempts
        self.failed_ask_count = 0  # failed attempts to open a request connection
        self.sent_count = 0  # messages
        self.lost_count = 0
        self._own, self._accept = own, accept
        self._configured = self._addresses = addresses  # _addresses has the next one to try first
        self._current: HostPort | None = None  # the address in use or being tried
        self._announced: HostPort | None = None  # the address that the member announced
        self._replicas, self._tls, self._queue_bytes_max = replicas, tls, queue_bytes_max
        self._loop = asyncio.get_running_loop()
        self._frame_bytes = limits.peer_frame_bytes
        self._urgent: list[tuple[int, bytes]] = []
        self._waiting: deque[tuple[int, bytes]] = deque()
        self._waiting_bytes = 0
        self._epoch = 0
        self._writer: asyncio.Transport | None = None
        self._logged: set[str] = set()  # errors logged since the last connection
        self._task = asyncio.create_task(self._stay_connected())

    def set_addresses(self, addresses: list[HostPort]) -> None:
        """Use new addresses for future connections. An open connection is kept."""
        if addresses != self._configured:
            self._configured = self._addresses = addresses
            # Defer the reconnect: the change may come from a handshake that is about to complete a
            # connection.
            self._loop.call_soon(self._reconnect)

    def set_announced_address(self, address: str) -> bool:
        """Connect to the address that the member announces; return whether it has moved.

        Connecting to the old address could take a long time to fail.
        """
        host_port = parse_address(address)
        if host_port is None or host_port == self._announced:
            return False
        has_moved, self._announced = self._announced is not None, host_port
        if host_port == self._current:
            return False
        if has_moved or not (self.is_open or host_port in self._addresses):
            self._addresses = [
                host_port,
                *(other for other in self._addresses if other != host_port),
            ]
            self._disconnect()  # the connection is to the member's previous process
            self._reconnect()
        return has_moved

    def _reconnect(self) -> None:
        """Cancel the current attempt or backoff, and connect to the first address."""
        if not (self.is_open or self._task.cancelling()):
            self._task.cancel()
            self._task = asyncio.create_task(self._stay_connected(self._task))

    async def close(self) -> None:
        """Close the connection after flushing its buffer."""
        self._task.cancel()
        await asyncio.gather(self._task, return_exceptions=True)

    def send(self, group: int, message: Message) -> None:
        """Queue a message for `pump`, or drop it."""
        is_urgent = message.type in URGENT
        if is_urgent:
            has_space = len(self._urgent) < limits.peer_urgent_max
        else:
            has_space = self._waiting_bytes < self._queue_bytes_max
        if not self.is_open or not has_space:
            self.lost_count += 1
            self._replicas.on_lost_message(group, message)
            return
        encoded = encode_message(message)
        if is_urgent:
            self._urgent.append((group, encoded))
        else:
            self._waiting.append((group, encoded))
            self._waiting_bytes += len(encoded)
        self.sent_count += 1

    def pump(self) -> None:
        """Write queued messages as frames while the socket accepts them."""
        while (self._urgent or self._waiting) and self._writer is not None:
            if self._writer.is_closing():
                return  # `_stay_connected` is about to handle the close
            if self._writer.get_write_buffer_size() > unsent_bytes_max:
                return  # resume_writing calls this method again
            parts, self._urgent = self._urgent, []
            size = 0
            while self._waiting and size < self._frame_bytes:
                parts.append(self._waiting.popleft())
                size += len(parts[-1][1])
            self._waiting_bytes -= size
            self._writer.write(frame(self._epoch, join(parts)))

    async def _stay_connected(self, before: asyncio.Task[None] | None = None) -> None:
        """Wait for the previous task, *before*, then keep the connection open."""
        if before is not None:
            await asyncio.gather(before, return_exceptions=True)
        backoff, is_missed = Backoff(*retry_s, jitter=DOWN_TO_HALF), False
        while True:
            try:
                ended = await self._connect()
                is_missed = False
                self._logged.clear()
                logger.info("connected to node %d", self.node)
                backoff.reset()
                self._replicas.on_connected(self.node)
                await ended
                logger.info("disconnected from node %d", self.node)
            except (OwnRemovalError, LostStateError) as error:
                self._log_once(str(error))
                is_removed = isinstance(error, OwnRemovalError)
                self._replicas.on_excluded(str(error), is_removed=is_removed)
            except (OSError, TimeoutError, RefusedError, BadFrameError) as error:
                self.failed_count += 1
                if isinstance(error, ConnectionRefusedError) and not is_missed:
                    is_missed = True
                    self._replicas.on_down(self.node)  # its process has exited
                self._log_once(str(error) or "connection timed out")
                self._addresses = [*self._addresses[1:], *self._addresses[:1]]
            except Exception:  # keep retrying, whatever went wrong
                logger.exception("connection to node %d failed", self.node)
            finally:
                self._disconnect()
            await asyncio.sleep(backoff.next_s())

    async def _connect(self) -> asyncio.Future[None]:
        """Connect, and return a future that completes when the connection closes."""
        self._current = next(iter(self._addresses), None)
        caller, epoch = await self.call()
        self._writer, self._epoch, self.is_open = caller.writer, epoch, True
        return caller.ended

    async def call(
        self, own: Identity | None = None, *, asks: bool = False
    ) -> tuple[OutboundConnection, int]:
        """Return a new connection, for messages or for requests, and the epoch of its frames.

        *own* replaces this node's identity. Raises OSError, TimeoutError, RefusedError or
        BadFrameError if it fails.
        """
        if not self._addresses:
            raise ConnectionError("no address is known")
        caller, response = await call(
            *(own or self._own, self.node, self._addresses[0], self._accept, self._tls, self.pump),
            asks=asks,
        )
        return caller, response.epoch

    def _disconnect(self) -> None:
        if self._writer is not None:
            self._writer.close()
        self._writer, self.is_open = None, False
        self._urgent.clear()
        self._waiting.clear()
        self._waiting_bytes = 0

    def _log_once(self, reason: str) -> None:
        """Log each reason once, not on every attempt."""
        host_port = " at {}:{}".format(*self._current) if self._current else ""
        line = f"no connection to node {self.node}{host_port}: {reason}"
        if line not in self._logged and len(self._logged) < logged_reasons_max:
            self._logged.add(line)
            logger.warning("%s", line)


def parse_address(address: str) -> HostPort | None:
    """Return the host and port of an address, None if it is invalid."""
    host, _, port = address.rpartition(":")
    if not (host and port.isascii() and port.isdigit()):
        return None
    return host.strip("[]"), int(port)
