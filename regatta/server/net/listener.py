"""Opens a port, accepts connections, and drains them when the port is closed."""

import asyncio
import errno
import logging
import os
import socket
import ssl
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any, NamedTuple

from regatta.base import limits
from regatta.base.errors import StartError
from regatta.base.http2 import Call, NativeHandler
from regatta.server.net._protocol import Connection
from regatta.server.net._sweep import Sweeper
from regatta.server.net.acceptor import Acceptor
from regatta.server.net.client_certificates import ANY, RequiredNames
from regatta.server.net.client_identity import Peer
from regatta.server.net.connection_limit import Slot, Slots
from regatta.server.net.half_close import PausedSockets
from regatta.server.net.origin import Guard, Hosts
from regatta.server.net.unix_socket import SocketFile, bind_unix
from regatta.server.net.wrong_protocol import WrongProtocol

first_bytes_timeout_s = 10.0  # for a peer to send its first bytes
close_notify_s = 0.5  # for a peer to respond to a TLS close_notify when the node stops
keepalive_s = 120  # after which a peer that acknowledges or reads nothing is disconnected

# For a peer to acknowledge the GOAWAY of an expired connection. Later calls are refused, so it
# exceeds a client's pauses, such as for garbage collection.
EXPIRED_ACK_TIMEOUT_S = 10.0
TCP_NOTSENT_LOWAT = getattr(socket, "TCP_NOTSENT_LOWAT", 25)  # Linux's number

logger = logging.getLogger("server")


class Bounds(NamedTuple):
    """Limits of a port."""

    connections: int
    streams: int  # of each connection


DEFAULT_BOUNDS = Bounds(limits.connections_max, limits.streams_max)


class Listener:
    """An open port, on one address or several. Created by listen()."""

    def __init__(
        self,
        loop: asyncio.AbstractEventLoop,
        age_s: Callable[[], float] | None = None,
        bounds: Bounds = DEFAULT_BOUNDS,
    ) -> None:
        """*age_s* returns after how many seconds a new connection is drained; None means never."""
        self._loop = loop
        self._age_s = age_s
        self.sweeper = Sweeper(loop)  # for the connections
        self.due_flushes: list[Connection] = []  # see `Connection.flush_soon`
        self.paused_sockets = PausedSockets()
        self.first_bytes_timeout_s = first_bytes_timeout_s
        # For a peer to read part of a response.
        self.response_idle_s_max = limits.response_idle_s_max
        self.guard: Guard | None = None  # checks the requests of its connections
        # True if the peers are reader processes, which send the identity of their clients.
        self.is_relayed = False
        # Accepts connections on an additional socket, until the acceptor is closed.
        self.accept: Callable[[socket.socket], Acceptor]
        self.slots = Slots(bounds.connections)
        self.wrong_protocol = WrongProtocol()
        self.streams_max = bounds.streams
        self._acceptors: list[Acceptor] = []
        self._socket_file: SocketFile | None = None
        # Each connection with the timer that drains it, if any.
        self._connections: dict[Connection, asyncio.TimerHandle | None] = {}
        self._busy: set[Connection] = set()  # connections that are not drained
        self._stopping = False
        self._all_drained = asyncio.Event()
        self._all_drained.set()
        self._all_closed = asyncio.Event()
        self._all_closed.set()

    @property
    def addresses(self) -> list[tuple[str, int]]:
        """All IP addresses and ports of the listening sockets; empty for a Unix socket."""
        names = [acceptor.socket.getsockname() for acceptor in self._acceptors]
        return [name[:2] for name in names if isinstance(name, tuple)]

    @property
    def connection_count(self) -> int:
        """The number of open connections, excluding handshakes in progress."""
        return len(self._connections)

    @property
    def stream_count(self) -> int:
        """The number of open HTTP/2 streams of all connections."""
        # Iterate over a copy, since other threads read this property.
        return sum(connection.stream_count for connection in list(self._connections))

    async def stop(self, grace_s: float) -> None:
        """Accept no more connections, and wait up to *grace_s* for calls in flight.

        Then close all connections, which cuts off the remaining calls.
        """
        self._stopping = True
        for acceptor in self._acceptors:
            acceptor.close()
        if self._socket_file is not None:
            self._socket_file.remove()
        for connection in list(self._connections):
            connection.start_drain()
        if not await within(grace_s, self._all_drained):
            cut_off = sum(not connection.idle for connection in self._busy)
            if cut_off:
                logger.warning("aborting connections with calls still in flight: %d", cut_off)
        # Some peers never respond to close_notify; their calls have all ended.
        elif await within(close_notify_s, self._all_closed):
            return
        for connection in list(self._connections):
            connection.abort()
        await self._all_closed.wait()

    def add(self, acceptor: Acceptor) -> None:
        """Close *acceptor* in stop()."""
        self._acceptors.append(acceptor)

    def remove_at_end(self, socket_file: SocketFile) -> None:
        """Remove *socket_file* in stop()."""
        self._socket_file = socket_file

    def opened(self, connection: Connection) -> None:
        """Add a new connection; called by the connection."""
        if not self.slots.connect(connection.slot, connection):
            # Its slot was freed meanwhile, and connection_lost() may not be called.
            self._loop.call_soon(connection.abort)
            return
        self._connections[connection] = (
            self._loop.call_later(self._age_s(), self._expire, connection) if self._age_s else None
        )
        self._busy.add(connection)
        self._all_closed.clear()
        self._all_drained.clear()
        if self._stopping:
            # It was in its handshake when stop() was called.
            self._loop.call_soon(connection.start_drain)

    def _expire(self, connection: Connection) -> None:
        if self._stopping:  # stop() has drained it already, with a shorter timeout
            return
        if connection.has_protocol:
            connection.start_drain(EXPIRED_ACK_TIMEOUT_S)
        else:  # it could only be cut off, although its first request may be in transit
            self._connections[connection] = self._loop.call_later(1, self._expire, connection)

    def note_drained(self, connection: Connection) -> None:
        """Mark a connection as drained; called by the connection."""
        self._busy.discard(connection)
        if not self._busy:
            self._all_drained.set()

    def closed(self, connection: Connection) -> None:
        """Remove a connection; called by the connection."""
        self.note_drained(connection)
        self.slots.free(connection.slot)
        age_timer = self._connections.pop(connection, None)
        if age_timer is not None:
            age_timer.cancel()
        if not self._connections:
            self._all_closed.set()


async def within(timeout_s: float, event: asyncio.Event) -> bool:
    """Wait for *event*; return whether it was set in time."""
    if event.is_set():
        return True
    try:
        await asyncio.wait_for(event.wait(), timeout_s)
    except TimeoutError:
        return False
    return True


async def listen(
    host: str | Path,
    port: int,
    tls: ssl.SSLContext | None,
    handler: NativeHandler | None,
    connect: Callable[[Peer], Callable[[Call], None]],
    age_s: Callable[[], float] | None = None,
    hosts: Hosts | None = None,
    bounds: Bounds = DEFAULT_BOUNDS,
    required_names: RequiredNames = ANY,
) -> Listener:
    """Open *port* on every address of *host*; 0 picks a free port, the same for all addresses.

    If *host* is a path, open a Unix socket there. The native *handler* gets calls first.
    Calls that it does not take go to the function that *connect* returns for the connection's peer,
    whose address is "" on a Unix socket. *age_s* is called for each connection, and returns after
    how many seconds it is drained.

    With *hosts*, cross-site requests from browsers are rejected, and on loopback addresses also
    requests for an unknown host name. *bounds* limits the connections; class Slots chooses which
    one is closed for a new one. *required_names* must be in the certificates of clients. Raises
    StartError if the host is unknown or the port or path cannot be used.
    """
    sockets = [bind_unix(host)] if isinstance(host, Path) else await bind(host, port)
    listener = await serve_sockets(
        sockets, tls, handler, connect, age_s, hosts, bounds, required_names
    )
    if isinstance(host, Path):
        listener.remove_at_end(SocketFile(host))
    return listener


async def serve_sockets(
    sockets: Sequence[socket.socket],
    tls: ssl.SSLContext | None,
    handler: NativeHandler | None,
    connect: Callable[[Peer], Callable[[Call], None]],
    age_s: Callable[[], float] | None = None,
    hosts: Hosts | None = None,
    bounds: Bounds = DEFAULT_BOUNDS,
    required_names: RequiredNames = ANY,
) -> Listener:
    """Accept connections on *sockets*, which are listening; other arguments are as for listen()."""
    loop = asyncio.get_running_loop()
    listener = Listener(loop, age_s, bounds)
    if hosts is not None or any(required_names):
        listener.guard = Guard.of(sockets, hosts, required_names)

    def make_connection(slot: Slot) -> Connection:
        return Connection(loop, listener, handler, connect, slot)

    def accept(listening: socket.socket) -> Acceptor:
        return Acceptor(listening, tls, listener.slots, listener.wrong_protocol, make_connection)

    listener.accept = accept
    for listening in sockets:
        listener.add(accept(listening))
    return listener


async def bind_shares(host: str | Path, port: int, share_count: int) -> list[list[socket.socket]]:
    """Return listening sockets for *share_count* processes that share a port.

    The kernel spreads connections over the sockets; for a Unix socket, all are the same socket.
    Raises StartError as listen() does, also if another process uses the port.
    """
    if isinstance(host, Path):
        bound = bind_unix(host)
        return [[bound], *([bound.dup()] for _ in range(share_count - 1))]
    alone = await bind(host, port)
    if share_count == 1:
        return [alone]
    port = alone[0].getsockname()[1]
    for bound in alone:
        bound.close()
    return [await bind(host, port, shared=True) for _ in range(share_count)]


async def bind(host: str, port: int, *, shared: bool = False) -> list[socket.socket]:
    """Return a bound socket for each address of *host*; an empty host means all addresses.

    With *shared*, other processes of the same user can bind the same port.
    """
    loop = asyncio.get_running_loop()
    try:
        found = await loop.getaddrinfo(
            host or None, port, type=socket.SOCK_STREAM, flags=socket.AI_PASSIVE
        )
    except socket.gaierror as error:
        raise StartError(f"cannot resolve {host}: {error.strerror}") from None
    sockets: list[socket.socket] = []
    try:
        address: tuple[Any, ...]
        for family, _, _, _, address in dict.fromkeys(found):
            if sockets and port == 0:
                address = (address[0], sockets[0].getsockname()[1], *address[2:])
            bound = bind_one(family, address, needed=len(found) == 1, shared=shared)
            if bound is not None:
                sockets.append(bound)
    except StartError:
        for bound in sockets:
            bound.close()
        raise
    if not sockets:
        raise StartError(f"cannot listen on {host}: none of its addresses is on this machine")
    return sockets


def bind_one(
    family: int, address: tuple[Any, ...], *, needed: bool, shared: bool = False
) -> socket.socket | None:
    """Bind one address; return None if this machine does not have it and it is not *needed*."""
    absent = (errno.EADDRNOTAVAIL, errno.EAFNOSUPPORT)
    bound: socket.socket | None = None
    try:
        bound = socket.socket(family, socket.SOCK_STREAM)
        bound.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        if shared:
            bound.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
        set_keepalive(bound)
        if family == socket.AF_INET6:
            bound.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)
        bound.bind(address)
        bound.listen(1024)
    except OSError as error:
        if bound is not None:
            bound.close()
        if error.errno in absent and not needed:
            return None
        reason = os.strerror(error.errno) if error.errno else str(error)
        raise StartError(f"cannot listen on {address[0]}:{address[1]}: {reason}") from None
    return bound


def set_keepalive(bound: socket.socket) -> None:
    """Make the kernel close connections whose peer has vanished or stopped reading.

    Accepted sockets inherit these options.
    """
    bound.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    bound.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, max(keepalive_s // 2, 1))
    bound.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, max(keepalive_s // 8, 1))
    bound.setsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT, keepalive_s * 1000)
    # Limits the kernel's memory for peers that don't read.
    bound.setsockopt(socket.IPPROTO_TCP, TCP_NOTSENT_LOWAT, limits.socket_unsent_bytes_max)
