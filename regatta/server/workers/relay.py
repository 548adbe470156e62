"""A connection from a reader process to the node, for the forwarded calls of one client.

Each client has its own, so that the node applies its per-connection limits to each client.
It is opened for the first forwarded call.
"""

import asyncio
import errno
import os
import socket
from pathlib import Path
from typing import cast

from regatta.base import limits
from regatta.base.http2._client import Client
from regatta.server.net.carrier import Carrier
from regatta.server.net.client_identity import Peer
from regatta.server.net.identify import identity_line

BUSY_WAIT_S = 0.01  # between attempts while the node's queue of new connections is full


class Relay(Carrier):
    """One connection to the node, for the calls of one client."""

    client: Client

    def __init__(self, socket_path: Path, peer: Peer) -> None:
        """Connect to the node's socket for the client *peer*."""
        super().__init__()
        self.client = Client(self.flush_soon)
        self._closed = False
        self._peer = peer
        self._connecting = self._loop.create_task(self._connect(socket_path))

    @property
    def usable(self) -> bool:
        """Whether the connection accepts further requests."""
        return not self.client.leaving

    def report_half_close(self) -> None:
        """Tell the node that the client has closed its side. A relay sends no other PING.

        Closing this side, too, would stop the window updates that long responses need.
        """
        self.client.ping()

    def close(self) -> None:
        """Close the connection, which ends its requests."""
        self._closed = True
        self._connecting.cancel()
        self.abort()
        self.client.close()

    async def _connect(self, socket_path: Path) -> None:
        try:
            connected = await asyncio.wait_for(
                self._connected(socket_path), limits.relay_connect_timeout_s
            )
            await self._loop.create_unix_connection(lambda: self, sock=connected)
        except OSError:  # includes TimeoutError
            self.client.close()

    async def _connected(self, socket_path: Path) -> socket.socket:
        found = socket.socket(socket.AF_UNIX)
        try:
            found.setblocking(False)
            while (problem := found.connect_ex(os.fspath(socket_path))) == errno.EAGAIN:
                await asyncio.sleep(BUSY_WAIT_S)
            if problem:
                raise OSError(problem, os.strerror(problem))
        except BaseException:
            found.close()
            raise
        return found

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Send the client's identity, and then the queued requests."""
        if self._closed:
            cast(asyncio.Transport, transport).abort()
        cast(asyncio.Transport, transport).write(identity_line(self._peer))
        super().connection_made(transport)
