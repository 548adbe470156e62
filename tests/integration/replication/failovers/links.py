"""The network between clusters: a proxy in front of each node, with latency and partitions."""

import asyncio
import os
from collections.abc import Iterable
from contextlib import suppress
from functools import partial
from itertools import product
from pathlib import Path

from testing.daemon import Daemon
from testing.network import Line, Network
from testing.program import ProgramError


class Links(Network):
    """Has a line from each node to each other one, although a node has only one public address.

    Clusters pass addresses on to each other, so an address cannot stand for a caller. The proxy
    looks up which node owns the calling socket instead.
    """

    def __init__(self, latency_s: float) -> None:
        """*latency_s* applies in each direction."""
        super().__init__({})
        self._latency_s = latency_s
        self._nodes: list[Daemon] = []

    def publish(self, node: Daemon) -> str:
        """Return the URL at which other clusters reach a node."""
        self._nodes.append(node)
        for other in self._nodes:
            self.lines[node.port, other.port] = Line(other.port, self._latency_s)
            self.lines[other.port, node.port] = Line(node.port, self._latency_s)
        return f"https://127.0.0.1:{self._listen(partial(self._accept, node))}"

    def separate(self, some: Iterable[Daemon], others: Iterable[Daemon]) -> None:
        """Hold back all data between two groups of nodes."""
        if pairs := pairs_between(some, others):
            self.do(Line.block, *pairs)

    def join(self, some: Iterable[Daemon], others: Iterable[Daemon]) -> None:
        """Undo `separate`. The data that was held back arrives late."""
        if pairs := pairs_between(some, others):
            self.do(Line.unblock, *pairs)

    async def _accept(
        self, called: Daemon, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        ports = writer.get_extra_info("peername")[1], writer.get_extra_info("sockname")[1]
        with suppress(asyncio.CancelledError):  # the stream server would log it
            if caller := await asyncio.to_thread(owner_of, self._nodes, *ports):
                await self.lines[caller.port, called.port].forward(b"", reader, writer)
        writer.close()


def pairs_between(some: Iterable[Daemon], others: Iterable[Daemon]) -> list[tuple[int, int]]:
    pairs = [(one.port, other.port) for one, other in product(some, others)]
    return pairs + [pair[::-1] for pair in pairs]


def owner_of(nodes: Iterable[Daemon], local_port: int, remote_port: int) -> Daemon | None:
    """Return the node that has a TCP connection, or None if the connection has been closed."""
    ends = f":{local_port:04X}", f":{remote_port:04X}"
    sockets = {
        f"socket:[{fields[9]}]"
        for table in Path("/proc/net").glob("tcp*")
        for fields in (line.split() for line in table.read_text().splitlines() if ends[0] in line)
        if (fields[1][-5:], fields[2][-5:]) == ends
    }
    for node in nodes:
        with suppress(OSError, ProgramError):
            for descriptor in os.listdir(directory := f"/proc/{node.process_id}/fd"):
                with suppress(OSError):
                    if os.readlink(f"{directory}/{descriptor}") in sockets:
                        return node
    return None
