"""TCP proxies between local nodes that can block, delay and break connections."""

import asyncio
import threading
from collections.abc import Callable, Coroutine
from functools import partial
from typing import Any

from regatta.cluster.peer._frames import HEAD
from regatta.pb.peer_pb2 import Handshake
from testing.waiting import TIMEOUT_S

CHUNK_BYTES = 64 * 1024
Handler = Callable[[asyncio.StreamReader, asyncio.StreamWriter], Coroutine[Any, Any, None]]


class Line:
    """Forwards the connections that one node opens to another."""

    def __init__(self, port: int, delay_s: float = 0.0) -> None:
        """Forward to *port*, with a delay in each direction."""
        self.delay_s = delay_s
        self._port = port
        self._is_open = asyncio.Event()
        self._is_open.set()
        self._writers: set[asyncio.StreamWriter] = set()

    @property
    def is_used(self) -> bool:
        """Whether a connection is open, or held back."""
        return bool(self._writers)

    def block(self) -> None:
        """Hold back all data. Connections stay open."""
        self._is_open.clear()

    def unblock(self) -> None:
        """Resume forwarding, starting with the data that was held back."""
        self._is_open.set()

    def cut(self) -> None:
        """Close all connections. Data in transit is lost."""
        for writer in self._writers:
            writer.close()

    async def forward(
        self, first: bytes, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        """Forward a connection until it closes. *first* has already been read from it."""
        self._writers.add(writer)
        try:
            await self._is_open.wait()
            responses, called = await asyncio.open_connection("127.0.0.1", self._port)
        except OSError:
            writer.close()
            self._writers.discard(writer)
            return
        called.write(first)
        self._writers.add(called)
        await asyncio.gather(self._pump(reader, called), self._pump(responses, writer))
        self._writers -= {writer, called}

    async def _pump(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            while chunk := await reader.read(CHUNK_BYTES):
                if self.delay_s:
                    await asyncio.sleep(self.delay_s)
                await self._is_open.wait()
                writer.write(chunk)
                await writer.drain()
        except OSError:
            pass
        finally:
            writer.close()


class Network:
    """The lines between nodes. They run in their own thread; call the methods from another one."""

    def __init__(self, ports: dict[int, int]) -> None:
        """Add the nodes in *ports*, which maps node ids to Raft ports."""
        self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._loop.run_forever, daemon=True)
        self._thread.start()
        self.lines: dict[tuple[int, int], Line] = {}  # by the ids of the caller and the called node
        self._servers: list[asyncio.Server] = []
        self._proxy_ports: dict[int, int] = {}
        self._raft_ports: dict[int, int] = {}
        for node, port in ports.items():
            self.add(node, port)

    def add(self, node: int, port: int) -> None:
        """Proxy the Raft port of *node*, or change that port.

        All peers use one proxy port for a node. The handshake identifies the caller.
        """
        for other in self._raft_ports.keys() - {node}:
            self.lines.setdefault((node, other), Line(self._raft_ports[other]))
            self.lines[other, node] = Line(port)
        self._raft_ports[node] = port
        if node not in self._proxy_ports:
            self._proxy_ports[node] = self._listen(partial(self._accept_peer, node))

    def add_line(self, caller: int, called: int, port: int, delay_s: float) -> int:
        """Proxy a port of any protocol for a single caller; return the port of the proxy."""
        line = self.lines[caller, called] = Line(port, delay_s)
        return self._listen(partial(line.forward, b""))

    def port(self, _: int, called: int) -> int:
        """Return the port at which any peer reaches *called*."""
        return self._proxy_ports[called]

    def do(self, action: Callable[[Line], None], *pairs: tuple[int, int]) -> None:
        """Apply *action* to the lines of *pairs*, or to all lines if none is given."""

        async def on_the_loop() -> None:
            for pair in pairs or self.lines:
                action(self.lines[pair])

        self._run(on_the_loop())

    def heal(self) -> None:
        """Remove all blocks and delays."""
        self.do(lambda line: setattr(line, "delay_s", 0.0))
        self.do(Line.unblock)

    def close(self) -> None:
        """Close all proxies and connections, and stop the thread."""

        async def on_the_loop() -> None:
            for server in self._servers:
                server.close()
            for line in self.lines.values():
                line.cut()
            tasks = asyncio.all_tasks() - {asyncio.current_task()}
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)

        self._run(on_the_loop())
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()

    def _listen(self, handler: Handler) -> int:
        self._servers.append(self._run(asyncio.start_server(handler, "127.0.0.1", 0)))
        return int(self._servers[-1].sockets[0].getsockname()[1])

    async def _accept_peer(
        self, called: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        try:
            head = await reader.readexactly(HEAD.size)
            handshake = await reader.readexactly(HEAD.unpack(head)[0])
        except (OSError, asyncio.IncompleteReadError):
            writer.close()
            return
        caller = Handshake.FromString(handshake).node_id
        await self.lines[caller, called].forward(head + handshake, reader, writer)

    def _run(self, work: Coroutine[Any, Any, Any]) -> Any:
        return asyncio.run_coroutine_threadsafe(work, self._loop).result(TIMEOUT_S)
