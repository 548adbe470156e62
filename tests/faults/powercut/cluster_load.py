"""A load on a cluster of three, in which each node is paused for a while. Runs under strace.

Each response is logged to a file, by a write that appears in the trace like any other. A client
whose write fails stops writing, since that write may still take effect later; a new client replaces
it.
Usage: python -m tests.faults.powercut.cluster_load DIRECTORY SEED CLIENTS WRITES HASTY
"""

import asyncio
import os
import random
import signal
import sys
from pathlib import Path

import grpc

from testing.daemon import KV, Certificate, Daemon
from testing.nodes import set_members
from testing.waiting import wait_until_async
from tests.faults.powercut.clients import Client
from tests.integration.daemon.requests import send

NODES = (1, 2, 3)
TABLES = (b"first", b"second", b"third")
HONEST = 1  # the node that never runs the mutant
RECORDED = "nodes"  # the recorded directory, with a numbered subdirectory for each node
NOTES = "notes"
PAUSE_S = 0.02  # delay before a new client replaces a failed one


class ClusterClient(Client):
    """A client of a cluster, which shares one of the tables with others."""

    def __init__(self, number: int, seed: str) -> None:
        super().__init__(number, seed)
        self.number = number
        self.table = TABLES[number % len(TABLES)]


class Member(Daemon):
    """A node with low limits; it runs the mutant if it is *hasty*."""

    def __init__(self, directory: Path, number: int, certificate: Certificate, hasty: str) -> None:
        super().__init__(directory / RECORDED / str(number), certificate)
        self.stderr_path = directory / "stderr.log"
        self._hasty = hasty if number != HONEST else ""

    def command(self) -> list[str]:
        """Return the command line of the daemon."""
        return [
            sys.executable,
            "-m",
            "tests.faults.powercut.member",
            self._hasty,
            *super().command()[3:],
        ]


class ClusterLoad:
    """The nodes, their clients, and the notes file."""

    def __init__(self, directory: Path, seed: str, write_count: int, hasty: str) -> None:
        certificate = Certificate.make(directory)
        self._nodes = [Member(directory, number, certificate, hasty) for number in NODES]
        set_members(list(self._nodes), lambda _, called: self._nodes[called - 1].raft_port)
        self._chance = random.Random(seed)
        self._seed = seed
        self._write_count = write_count  # writes in each phase of the load
        self._client_count = 0  # clients created so far
        self._stubs: dict[int, KV] = {}  # stubs of the nodes that are not paused
        flags = os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC
        self._notes = os.open(directory / RECORDED / NOTES, flags)
        self._written = 0
        self._is_over = False

    def note(self, *words: object) -> None:
        """Write *words* to the notes file, so that they precede later events in the trace."""
        os.write(self._notes, " ".join(map(str, words)).encode() + b"\n")

    async def run(self, client_count: int) -> None:
        """Start the nodes, write while pausing each node in turn, and kill them."""
        for node in self._nodes:
            node.launch()
        for node in self._nodes:
            node.wait_until_serving()
        channels = [node.aio_channel() for node in self._nodes]
        self._stubs = {number: KV(channel) for number, channel in zip(NODES, channels, strict=True)}
        clients = [asyncio.create_task(self._write()) for _ in range(client_count)]
        try:
            await self._wait_for_writes(clients)
            for number in self._chance.sample(NODES, len(NODES)):
                await self._stand_still(number, clients)
            self._is_over = True
        finally:
            for node in self._nodes:
                node.process.kill()
            for node in self._nodes:
                node.kill_9()
        await asyncio.gather(*clients)
        for channel in channels:
            await channel.close()

    async def _stand_still(self, number: int, clients: list[asyncio.Task[None]]) -> None:
        node, stub = self._nodes[number - 1], self._stubs.pop(number)
        os.kill(node.process_id, signal.SIGSTOP)
        self.note("paused", number)
        clients.append(asyncio.create_task(self._write()))  # all others may wait for that node
        await self._wait_for_writes(clients)
        self.note("resumed", number)
        os.kill(node.process_id, signal.SIGCONT)
        self._stubs[number] = stub

    async def _wait_for_writes(self, clients: list[asyncio.Task[None]]) -> None:
        enough = self._written + self._write_count

        def has_enough() -> bool:
            for client in clients:
                if client.done():
                    client.result()
            return self._written >= enough

        await wait_until_async(has_enough, "the cluster accepts no writes")

    async def _write(self) -> None:
        """Write as a series of clients, replacing each one that fails."""
        while not self._is_over:
            client = ClusterClient(self._client_count, self._seed)
            self._client_count += 1
            try:
                await self._write_as(client)
            except grpc.aio.AioRpcError:
                await asyncio.sleep(PAUSE_S)

    async def _write_as(self, client: ClusterClient) -> None:
        while not self._is_over:
            self.note("begun", client.number)
            operation = client.begin()
            stub = self._chance.choice(list(self._stubs.values()))
            revision = await send(stub, client.table, client.history, operation)
            self.note("answered", client.number, revision)
            client.acknowledge(revision)
            self._written += 1


def main(directory: str, seed: str, client_count: str, write_count: str, hasty: str) -> None:
    """Run the load; the arguments are those of the command line."""
    load = ClusterLoad(Path(directory), seed, int(write_count), hasty)
    asyncio.run(load.run(int(client_count)))


if __name__ == "__main__":
    main(*sys.argv[1:])
