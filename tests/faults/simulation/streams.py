"""Connections that carry forwarded writes between nodes in order, until they break.

When a connection breaks, only a prefix of the messages in flight arrives, and neither side learns
how many. The sender is notified of the next connection, and of messages it could not send before.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from regatta.raft import Message, decode_message, encode_message

if TYPE_CHECKING:
    from tests.faults.simulation.simulation import Simulation

connect_units_max = 200


class Stream:
    """The current and earlier connections from one node to another."""

    def __init__(self, simulation: Simulation, sender: int, receiver: int) -> None:
        self._simulation = simulation
        self._random = simulation.random
        self._link = sender, receiver
        self._is_open = True
        self._number = 0  # number of the current connection
        self._sent = self._arrived = 0  # messages on it
        self._newest = 0  # when the last one arrives
        self._arriving: dict[int, int] = {}  # how many messages arrive on each broken connection

    def send(self, message: Message) -> None:
        """Send a message, or report it as lost if there is no connection."""
        simulation, scenario = self._simulation, self._simulation.scenario
        if simulation.network.loses(self._link) or self._random.random() < scenario.drop:
            self.cut()
        if not self._is_open:
            node = simulation.nodes[self._link[0]]
            node.handler.on_lost_message(node.replica, message)
            return
        self._sent += 1
        delay = 1 + int(self._random.random() * scenario.delay_units_max)
        self._newest = max(self._newest, simulation.now + delay)
        carried = self._number, self._sent, encode_message(message)
        simulation.after(self._newest - simulation.now, self._deliver, carried)

    def cut(self) -> None:
        """Break the connection."""
        if self._is_open:
            self._is_open = False
            self._simulation.totals.faults["connections broken"] += 1
            self._arriving[self._number] = self._random.randint(self._arrived, self._sent)
            self._number, self._sent, self._arrived = self._number + 1, 0, 0
            self._connect_later()

    def _connect_later(self) -> None:
        units = max(0, self._newest - self._simulation.now)
        units += 1 + int(self._random.random() * connect_units_max)
        self._simulation.after(units, self._connect)

    def _connect(self, _: object) -> bool:
        simulation = self._simulation
        sender, receiver = (simulation.nodes.get(node) for node in self._link)
        if (
            sender is None
            or receiver is None
            or sender.is_paused
            or receiver.is_paused
            or simulation.network.loses(self._link)
            or simulation.network.loses(self._link[::-1])
        ):
            self._connect_later()
            return False
        self._is_open = True
        sender.note("has a new connection to", self._link[1])
        sender.handler.on_connected(sender.replica, self._link[1])
        sender.run()
        return True

    def _deliver(self, carried: tuple[int, int, bytes]) -> bool:
        number, place, data = carried
        node = self._simulation.nodes.get(self._link[1])
        if node is None:
            self.cut()
            return False
        if node.is_paused:
            node.missed.append((self._deliver, carried))
            return False
        if number == self._number:
            self._arrived = place
        elif place > self._arriving[number]:
            return False
        return node.receive(decode_message(data))
