"""A proxy in front of each port, with partitions and resets.

Nodes pass addresses on to each other, so an address cannot stand for a caller. The proxy looks up
which node owns the calling socket instead.

It forwards a node's data only after that node has reported its states. So nobody learns of a state
before the ledger does, even if the node is paused or killed right after a commit.
"""

import asyncio
import socket
from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import NamedTuple

from tests.faults.system.daemons.processes import Process
from tests.faults.system.daemons.sockets import LOOPBACK, bound_socket, has_socket, peer_inode
from tests.faults.system.machines import CLIENTS, Port, Route

CHUNK_BYTES = 256 * 1024


class End(NamedTuple):
    """The proxy's connection with a node, or with a client."""

    host: str
    node: Process | None
    socket: socket.socket


class Network:
    def __init__(self, nodes: Mapping[str, Process]) -> None:
        self._nodes, self._loop = nodes, asyncio.get_running_loop()
        self._reserved: list[socket.socket] = []
        self._public_ports: dict[int, int] = {}
        self._listeners: dict[str, list[socket.socket]] = {}  # by host
        self._connections: dict[asyncio.Task, Route] = {}
        self._blocked: set[Route] = set()
        self._changed = asyncio.Event()

    def open_port(self) -> Port:
        self._reserved += (pair := [bound_socket(), bound_socket()])
        own, public = (one.getsockname()[1] for one in pair)
        self._public_ports[own] = public
        return Port(f"{LOOPBACK}:{own}", f"{LOOPBACK}:{public}")

    def listen(self, host: str, port: int) -> None:
        """Open the proxy of a port. Until then, a caller knows that its request was not sent."""
        listener = bound_socket(self._public_ports[port])
        listener.setblocking(False)
        listener.listen(1024)
        self._listeners.setdefault(host, []).append(listener)
        self._loop.add_reader(listener, self._accept, listener, host, port)

    def refuse(self, host: str) -> None:
        for listener in self._listeners.pop(host, ()):
            self._loop.remove_reader(listener)
            listener.close()

    def block(self, routes: Iterable[Route]) -> None:
        self._blocked = set(routes)
        self._changed.set()
        self._changed.clear()

    def reset(self, routes: Iterable[Route]) -> None:
        routes = set(routes)
        for task, route in self._connections.items():
            if {route, route[::-1]} & routes:
                task.cancel()

    def _accept(self, listener: socket.socket, host: str, port: int) -> None:
        with suppress(OSError):
            accepted, _ = listener.accept()
            if not (caller := self._caller(accepted)):
                accepted.close()
                return
            near = End(caller, self._nodes.get(caller), accepted)
            far = End(host, self._nodes[host], socket.socket())
            task = self._loop.create_task(self._connect(near, far, port))
            self._connections[task] = caller, host
            task.add_done_callback(self._connections.pop)

    def _caller(self, accepted: socket.socket) -> str:
        """Return the host that has opened a connection, or "" if it has closed it again."""
        inode = peer_inode(accepted)
        for host, node in self._nodes.items():
            if has_socket(node.id, inode):
                return host
        return CLIENTS if peer_inode(accepted) else ""

    async def _connect(self, near: End, far: End, port: int) -> None:
        with near.socket, far.socket, suppress(OSError):
            for end in near, far:
                end.socket.setblocking(False)
                end.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            await self._until_open((near.host, far.host), (far.host, near.host))
            # A caller that has given up meanwhile would not have got a connection.
            if far.node.exit is None and peer_inode(near.socket):
                await self._loop.sock_connect(far.socket, (LOOPBACK, port))
                async with asyncio.TaskGroup() as directions:
                    directions.create_task(self._forward(near, far))
                    directions.create_task(self._forward(far, near))

    async def _forward(self, source: End, target: End) -> None:
        route = source.host, target.host
        with suppress(OSError):
            while chunk := await self._loop.sock_recv(source.socket, CHUNK_BYTES):
                if source.node:
                    await source.node.report_states()
                await self._until_open(route)
                await self._loop.sock_sendall(target.socket, chunk)
        await self._until_open(route)
        with suppress(OSError):
            target.socket.shutdown(socket.SHUT_WR)

    async def _until_open(self, *routes: Route) -> None:
        while not self._blocked.isdisjoint(routes):
            await self._changed.wait()
