"""Simulated clients. Each renews one key on time, until it stops without notice."""

from __future__ import annotations

from typing import TYPE_CHECKING

from regatta.pb.mvcc_pb2 import Command, KeyValue
from tests.unit.tables.expiry.cluster import Node

if TYPE_CHECKING:
    from tests.unit.tables.expiry.simulation import Simulation


class Owner:
    """Owns a key while it lives, and renews the key after a third of its TTL."""

    def __init__(self, simulation: Simulation, number: int) -> None:
        self._simulation, self._random = simulation, simulation.random
        self.key = b"%d" % number
        self.ttl_ms = 1000 * simulation.random.choice(simulation.ttls_s)
        self.lives, self.has_key = True, False
        self.renewed_ms = 0  # when the last acknowledged renewal was sent
        self.tried_ms = 0  # when the last renewal was sent
        self._try = 0  # number of the current attempt
        self._node = number  # selects the node to use; incremented when that node does not respond

    def renew(self) -> None:
        """Send the initial put, or a renewal, to a node."""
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
        """Handle the request as a node would."""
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
            self._simulation.fail(f"{self} could not renew its key because it is gone")
        self.has_key = True
        self.renewed_ms = max(self.renewed_ms, sent_ms)
        if number == self._try:
            self._try += 1
            self._simulation.after(self.ttl_ms / 3 * self._random.uniform(0.8, 1), self.renew)

    def _later(self, number: int) -> None:
        """Retry soon on another node, unless this attempt was already retried."""
        if number == self._try:
            self._try += 1
            self._node += 1
            self._simulation.after(self._random.randint(50, 300), self.renew)

    def _give_up(self, number: int) -> None:
        if number == self._try and not self.has_key:
            self._simulation.replace(self)  # its put may be applied later, and shorten the TTL
        else:
            self._later(number)

    def __str__(self) -> str:
        return f"owner {self.key.decode()} (TTL {self.ttl_ms / 1000:.0f} s)"
