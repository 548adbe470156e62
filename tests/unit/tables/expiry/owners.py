"""Clients: each has a key that it renews in time, until it ends without a word."""

from __future__ import annotations

from typing import TYPE_CHECKING

from regatta.pb.mvcc_pb2 import Command, KeyValue
from tests.unit.tables.expiry.cluster import Node

if TYPE_CHECKING:
    from tests.unit.tables.expiry.simulation import Simulation


class Owner:
    """Owns a key as long as it lives; renews it when a third of the time has passed."""

    def __init__(self, simulation: Simulation, number: int) -> None:
        self._simulation, self._random = simulation, simulation.random
        self.key = b"%d" % number
        self.ttl_ms = 1000 * simulation.random.choice(simulation.ttls_s)
        self.lives, self.has_key = True, False
        self.renewed_ms = 0  # when the last renewal was sent that was answered
        self.tried_ms = 0  # when the last one was sent
        self._try = 0  # the number of that
        self._node = number  # whom it asks; another one once that doesn't answer

    def renew(self) -> None:
        """Send the first put, or a renewal, to some node."""
        if not self.lives:
            return
        simulation = self._simulation
        if not any(node.is_running for node in simulation.nodes.values()):
            simulation.awaiting.append(self)
            return
        self._try += 1
        number, sent_ms, self.tried_ms = self._try, simulation.now, simulation.now
        node = simulation.nodes[1 + self._node % len(simulation.nodes)]
        node.after(self._random.randint(1, 5), lambda: self._handle(node, number, sent_ms))
        simulation.after(min(1000, self.ttl_ms / 6), lambda: self._give_up(number))

    def _handle(self, node: Node, number: int, sent_ms: int) -> None:
        """Do what a node does with the request."""
        if not node.clock.is_set:
            return self._later(number)
        pair = KeyValue(key=self.key, deadline_ms=node.clock.time_ms + self.ttl_ms)
        command = Command(type=Command.TOUCH if self.has_key else Command.PUT, kv=pair)
        self.tried_ms = max(self.tried_ms, self._simulation.now)
        self._simulation.table.ask(node, command, lambda got: self._hear(number, sent_ms, got))

    def _hear(self, number: int, sent_ms: int, got: int | Exception) -> None:
        if not self.lives or isinstance(got, Exception):
            return self._later(number)
        if self.has_key and got == 0:
            self._simulation.fail(f"{self} is told that its key is gone")
        self.has_key = True
        self.renewed_ms = max(self.renewed_ms, sent_ms)
        if number == self._try:
            self._try += 1
            self._simulation.after(self.ttl_ms / 3 * self._random.uniform(0.8, 1), self.renew)

    def _later(self, number: int) -> None:
        """Try another node soon, unless that was done."""
        if number == self._try:
            self._try += 1
            self._node += 1
            self._simulation.after(self._random.randint(50, 300), self.renew)

    def _give_up(self, number: int) -> None:
        if number == self._try and not self.has_key:
            self._simulation.replace(self)  # its put may come later, and shorten the time
        else:
            self._later(number)

    def __str__(self) -> str:
        return f"owner {self.key.decode()}, who has {self.ttl_ms / 1000:.0f} s,"
