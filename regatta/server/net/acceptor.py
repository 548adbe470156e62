"""Accepts connections on one socket, up to the connection limit."""

import asyncio
import errno
import logging
import os
import resource
import socket
import ssl
from collections.abc import Callable
from functools import partial
from typing import cast

from regatta.base import limits
from regatta.base.paced_log import PacedLog
from regatta.server.net._tls_transport import TlsTransport
from regatta.server.net.connection_limit import Slot, Slots, address_of
from regatta.server.net.handshakes import HandshakeQueue, has_given_up
from regatta.server.net.identify import peer_name
from regatta.server.net.wrong_protocol import WrongProtocol

handshake_timeout_s = 10.0
accepted_together_max = 8  # in one iteration of the event loop
shortage_log_s = 600.0  # between log lines about a shortage
pause_s = 0.2  # between attempts while descriptors or memory are short
shortages = (errno.EMFILE, errno.ENFILE, errno.ENOBUFS, errno.ENOMEM)

logger = logging.getLogger("server")


class Acceptor:
    """One listening socket, open until close()."""

    def __init__(
        self,
        listening: socket.socket,
        tls: ssl.SSLContext | None,
        slots: Slots,
        wrong_protocol: WrongProtocol,
        make_connection: Callable[[Slot], asyncio.BaseProtocol],
        descriptors_left: int = limits.admin_port_descriptors,
    ) -> None:
        """Start accepting, and call *make_connection* after each TLS handshake.

        No connections are accepted while fewer than *descriptors_left* file descriptors are free.
        """
        self.socket = listening
        self._tls = tls
        self._slots = slots
        self._wrong_protocol = wrong_protocol
        self._make_connection = make_connection
        self._descriptors_left = descriptors_left
        self._loop = asyncio.get_running_loop()
        self._handshakes = HandshakeQueue()
        self._tasks: set[asyncio.Task[None]] = set()
        self._resuming: asyncio.TimerHandle | None = None
        self._shortage_log = PacedLog(logger, 1, shortage_log_s)
        listening.setblocking(False)
        self._resume()

    def close(self) -> None:
        """Accept no more connections. Handshakes in progress continue."""
        if self._resuming is not None:
            self._resuming.cancel()
        if self.socket.fileno() >= 0:
            self._loop.remove_reader(self.socket)
            self.socket.close()

    def _resume(self) -> None:
        self._resuming = None
        self._loop.add_reader(self.socket, self._accept)

    def _accept(self) -> None:
        for count in range(accepted_together_max):
            is_full = self._slots.handshake_count >= limits.handshakes_max
            if is_full and not self._handshakes.is_empty:
                return  # a new connection could displace one that only waits for this node
            try:
                check_descriptors(self.socket, self._descriptors_left)
                accepted, peer = self.socket.accept()
            except BlockingIOError:
                return
            except OSError as error:
                if error.errno not in shortages:
                    continue  # the peer has disconnected
                if count == 0:  # after a successful accept, the queue may simply be empty
                    self._pause(error)
                return
            self._receive(accepted, peer)

    def _pause(self, error: OSError) -> None:
        """Accept nothing for pause_s, since the kernel would report the same connections again."""
        self._shortage_log.warning("temporarily cannot accept connections: %s", error.strerror)
        self._slots.displace_idle()
        self._loop.remove_reader(self.socket)
        self._resuming = self._loop.call_later(pause_s, self._resume)

    def _receive(self, accepted: socket.socket, peer: object) -> None:
        slot = self._slots.admit(address_of(peer), accepted.close)
        if slot is None:
            accepted.close()
            return
        accepted.setblocking(False)
        task = self._loop.create_task(self._connect(accepted, peer_name(peer), slot))

        def end(_task: asyncio.Task[None]) -> None:
            self._tasks.discard(task)
            if task.cancelled():  # before _connect began
                accepted.close()

        slot.end = task.cancel
        self._tasks.add(task)
        task.add_done_callback(end)

    async def _connect(self, accepted: socket.socket, peer: str, slot: Slot) -> None:
        try:
            make_connection = partial(self._make_connection, slot)
            if self._tls is None:
                await self._loop.connect_accepted_socket(make_connection, accepted)
                return
            await self._handshakes.wait(accepted, handshake_timeout_s)
            if await self._wrong_protocol.respond_to_http(accepted, peer) or has_given_up(accepted):
                self._drop(accepted, slot)
            else:
                await self._shake_hands(
                    accepted, TlsTransport(self._loop, self._tls, make_connection)
                )
        except asyncio.CancelledError:  # closed in favour of another connection
            self._drop(accepted, slot)
        except OSError as error:
            self._wrong_protocol.log_failure(error, peer)
            self._drop(accepted, slot)

    async def _shake_hands(self, accepted: socket.socket, tls: TlsTransport) -> None:
        """Wait until a connection is open. Raises OSError after the connection was closed."""
        protocol = cast(asyncio.BaseProtocol, tls)
        try:
            async with asyncio.timeout(handshake_timeout_s):
                await self._loop.connect_accepted_socket(lambda: protocol, accepted)
                if error := await tls.opened:
                    raise error
        except BaseException:
            tls.abort()
            raise

    def _drop(self, accepted: socket.socket, slot: Slot) -> None:
        self._slots.free(slot)
        accepted.close()


def check_descriptors(listening: socket.socket, count: int) -> None:
    """Raise OSError if at most *count* file descriptors are free."""
    lowest_free = os.dup(listening.fileno())
    os.close(lowest_free)
    most, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    if lowest_free >= most - count:
        raise OSError(errno.EMFILE, os.strerror(errno.EMFILE))
