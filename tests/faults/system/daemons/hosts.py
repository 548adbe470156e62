"""Runs the nodes and commands as real processes on the loopback interface, in real time."""

import asyncio
import os
import signal
from collections.abc import Iterable, Sequence
from functools import cached_property, partial
from typing import Any

from regatta.pb import maintenance_pb2, regatta_pb2  # noqa: F401 - operations call their methods
from tests.faults.system.daemons.launcher import DUMP_STACKS, die_with_parent
from tests.faults.system.daemons.network import Network
from tests.faults.system.daemons.processes import Process
from tests.faults.system.machines import CLIENTS, TOPIC, Exit, Machines, Port, Route
from tests.integration.kafka.mock_cluster import MockCluster

# Each rebalance of the mock broker takes about as long as a session.
CONSUMER_FLAGS = (
    "--kafka.property=session.timeout.ms=6000",
    "--kafka.property=heartbeat.interval.ms=500",
)


class RealMachines(Machines):
    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        die_with_parent(os.getppid())
        self._nodes: dict[str, Process] = {}  # the running ones
        self._commands: list[Process] = []
        self._network = Network(self._nodes)

    @cached_property
    def _broker(self) -> MockCluster:
        broker = MockCluster()
        broker.create(TOPIC)
        return broker

    def open_port(self, host: str) -> Port:
        return self._network.open_port()

    def launch(self, host: str, flags: Sequence[str], release: str = "") -> None:
        if any(flag.startswith("--kafka.") for flag in flags):
            flags = [*flags, *CONSUMER_FLAGS]
        node = self._nodes[host] = Process(self, host, flags, release)
        node.on_listening = partial(self._network.listen, host)
        node.on_exit = partial(self._note_exit, host)

    def _note_exit(self, host: str, done: Exit) -> None:
        del self._nodes[host]
        self._network.refuse(host)
        self.trace(f"    {host} has exited with {done.code} {done.errors}".rstrip())

    def is_running(self, host: str) -> bool:
        return host in self._nodes

    def send_signal(self, host: str, number: int) -> None:
        if self.is_running(host):
            self._nodes[host].send_signal(number)

    def collect_sightings(self) -> None:
        """Do nothing: the network delivers no data before the states of its sender."""

    async def command(self, arguments: Sequence[str], host: str = CLIENTS) -> Exit:
        process, ended = Process(self, host, arguments), asyncio.Future()
        process.on_exit = ended.set_result
        self._commands.append(process)
        try:
            return await asyncio.shield(ended)
        finally:
            process.send_signal(signal.SIGKILL)
            self._commands.remove(process)

    def block(self, routes: Iterable[Route]) -> None:
        self._network.block(routes)

    def reset(self, routes: Iterable[Route]) -> None:
        self._network.reset(routes)

    def brokers(self) -> str:
        return self._broker.address

    async def produce(self, partition: int, key: bytes, value: bytes | None) -> None:
        self._broker.produce(TOPIC, [(key, value)], partition)

    def dump_stacks(self) -> str:
        """End all nodes, and return the stacks of their threads."""
        nodes = dict(self._nodes)
        for node in nodes.values():
            node.send_signal(signal.SIGCONT)
            node.send_signal(DUMP_STACKS)
        return "".join(f"\n{host}: {node.exit.errors}" for host, node in nodes.items() if node.exit)

    def close(self) -> None:
        for process in [*self._nodes.values(), *self._commands]:
            process.send_signal(signal.SIGKILL)
