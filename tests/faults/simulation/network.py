"""A network that drops, duplicates, delays and reorders messages, but never corrupts them."""

from __future__ import annotations

from typing import TYPE_CHECKING

from regatta.raft import Message, MessageType, decode_message, encode_message
from tests.faults.simulation.streams import Stream

if TYPE_CHECKING:
    from tests.faults.simulation.simulation import Simulation

_SNAP, _PROP = int(MessageType.SNAP), int(MessageType.PROP)

Link = tuple[int, int]  # sender and receiver; each direction is a separate link


class Network:
    """Delivers messages between nodes, unreliably."""

    def __init__(self, simulation: Simulation) -> None:
        self._simulation = simulation
        self._scenario = simulation.scenario
        self._random = simulation.random.random
        self._faults = simulation.totals.faults
        self._cuts: dict[Link, int] = {}  # how many outages cut a link
        self._newest: dict[Link, int] = {}  # when the last message on a link will arrive
        self._streams: dict[Link, Stream] = {}
        self._is_calm = False

    def send(self, message: Message) -> None:
        """Send a message."""
        link = message.sender, message.to
        if message.type == _PROP and self._scenario.passes_writes:
            self._stream(link).send(message)
            return
        if self._is_calm:
            self._schedule(link, message, 1 + int(self._random() * 3))
            return
        if self._cuts.get(link):
            self._lose(message, "messages cut off")
            return
        scenario = self._scenario
        chance = self._random()
        if chance < scenario.drop:
            self._lose(message, "messages dropped")
            return
        if chance > 1.0 - scenario.duplicate:
            self._faults["messages duplicated"] += 1
            self._schedule(link, message, self._delay())
        self._schedule(link, message, self._delay())

    def _stream(self, link: Link) -> Stream:
        if link not in self._streams:
            self._streams[link] = Stream(self._simulation, *link)
        return self._streams[link]

    def loses(self, link: Link) -> bool:
        """Return whether a link is cut."""
        return bool(self._cuts.get(link)) and not self._is_calm

    def stopped(self, node: int) -> None:
        """Break the connections of a stopped node."""
        for link, stream in self._streams.items():
            if node in link:
                stream.cut()

    def cut(self, links: list[Link]) -> None:
        """Drop all messages on *links* until `mend` is called."""
        for link in links:
            self._cuts[link] = self._cuts.get(link, 0) + 1

    def mend(self, links: list[Link]) -> None:
        """Undo one cut of each of these links."""
        for link in links:
            self._cuts[link] -= 1

    def calm(self) -> None:
        """Deliver every message promptly from now on."""
        self._is_calm = True

    def _delay(self) -> int:
        scenario = self._scenario
        if self._random() < scenario.straggle:
            self._faults["messages delayed"] += 1
            return 1 + int(self._random() * scenario.straggle_units_max)
        return 1 + int(self._random() * scenario.delay_units_max)

    def _schedule(self, link: Link, message: Message, delay: int) -> None:
        simulation = self._simulation
        arrival = simulation.now + delay
        if arrival < self._newest.get(link, 0):
            self._faults["messages reordered"] += 1
        else:
            self._newest[link] = arrival
        carried = encode_message(message) if self._scenario.is_encoded else message
        simulation.after(delay, self._deliver, carried)

    def _deliver(self, carried: Message | bytes) -> bool:
        message = decode_message(carried) if isinstance(carried, bytes) else carried
        node = self._simulation.nodes.get(message.to)
        if node is None:
            self._lose(message, "messages to stopped nodes")
            return False
        if node.is_paused:
            node.missed.append((self._deliver, carried))
            return False
        if message.type == _SNAP:
            self._report_snapshot(message, True)
        return node.receive(message)

    def _lose(self, message: Message, how: str) -> None:
        self._faults[how] += 1
        if message.type == _SNAP:
            self._report_snapshot(message, False)
        elif self._random() < 0.05:
            sender = self._simulation.nodes.get(message.sender)
            if sender is not None:
                self._simulation.after(1, sender.hear_unreachable, message.to)

    def _report_snapshot(self, message: Message, is_delivered: bool) -> None:
        """Report a snapshot's outcome to its sender, as a transport does."""
        sender = self._simulation.nodes.get(message.sender)
        if sender is not None:
            report = message.to, is_delivered
            self._simulation.after(1 + int(self._random() * 50), sender.hear_of_snapshot, report)
