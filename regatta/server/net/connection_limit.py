"""The connection limit: counts connections, and chooses the one to close for a new one.

This module uses no sockets: a Slot has a function that closes its connection. IPv6 addresses are
grouped by their first 64 bits, since one customer gets a network of that size.
"""

from collections import OrderedDict
from collections.abc import Callable
from ipaddress import IPv6Address
from itertools import islice
from math import inf
from typing import Protocol

from regatta.base import limits


class Connected(Protocol):
    """The properties of a connection that the limit needs."""

    @property
    def idle(self) -> bool:
        """Whether all complete requests have been responded to; incomplete ones do not count."""

    @property
    def used_s(self) -> float:
        """When the peer last sent something, on the same clock for all connections."""

    def displace(self) -> None:
        """Close the connection at once, over HTTP/2 with a GOAWAY."""


class Slot:
    """A connection's share of the limit, which it holds from before its handshake."""

    __slots__ = ("address", "connection", "end")

    def __init__(self, address: str, end: Callable[[], object]) -> None:
        """*end* closes the socket until there is a *connection*."""
        self.address = address
        self.end = end
        self.connection: Connected | None = None

    def displace(self) -> None:
        """Close the connection at once."""
        if self.connection is None:
            self.end()
        else:
            self.connection.displace()


class Slots:
    """All slots. If none is free, a new connection evicts one from the address with the most."""

    def __init__(self, slots_max: int) -> None:
        self._slots_max = slots_max
        self._by_address: dict[str, OrderedDict[Slot, None]] = {}
        self._of_size: dict[int, dict[str, None]] = {}  # addresses by their number of slots
        self._largest = 0
        self._handshakes: OrderedDict[Slot, None] = OrderedDict()  # oldest first
        self.count = 0
        self.refused_count = 0
        self.displaced_count = 0

    @property
    def handshake_count(self) -> int:
        """The number of connections whose handshake is not complete."""
        return len(self._handshakes)

    def admit(self, address: str, end: Callable[[], object]) -> Slot | None:
        """Return a slot for a new connection, or None if all are taken and none can be freed.

        *end* closes the socket until connect() is called.
        """
        if len(self._handshakes) >= limits.handshakes_max:
            self._displace(next(iter(self._handshakes)))
        if self.count >= self._slots_max:
            victim = self._find_victim(address)
            if victim is None:
                self.refused_count += 1
                return None
            self._displace(victim)
        slot = Slot(address, end)
        self._resize(address, 1)
        self._by_address.setdefault(address, OrderedDict())[slot] = None
        self._handshakes[slot] = None
        self.count += 1
        return slot

    def connect(self, slot: Slot, connection: Connected) -> bool:
        """Set the connection after its handshake; return False if the slot was freed meanwhile."""
        slot.connection = connection
        self._handshakes.pop(slot, None)
        return slot in self._by_address.get(slot.address, ())

    def free(self, slot: Slot) -> None:
        """Free a slot, if it is taken."""
        self._handshakes.pop(slot, None)
        siblings = self._by_address.get(slot.address)
        if siblings is not None and slot in siblings:
            del siblings[slot]
            self._resize(slot.address, -1)
            self.count -= 1
            if not siblings:
                del self._by_address[slot.address]

    def displace_idle(self) -> None:
        """Close an idle connection, if there is one, to free a file descriptor."""
        victim = self._find_victim("")
        if victim is not None:
            self._displace(victim)

    def _displace(self, slot: Slot) -> None:
        self.free(slot)
        self.displaced_count += 1
        slot.displace()

    def _find_victim(self, newcomer: str) -> Slot | None:
        """Return the slot to free for a connection from the address *newcomer*, or None.

        It belongs to the address with the most connections. Of up to slots_examined_max
        connections, the one that has been idle longest is chosen. A connection with calls in
        progress is only closed for an address with fewer connections.
        """
        if self._largest == 0:
            return None
        largest = self._of_size[self._largest]
        address = newcomer if newcomer in largest else next(iter(largest))
        siblings = self._by_address[address]
        victim, victim_used_s = None, inf
        for slot in list(islice(siblings, limits.slots_examined_max)):
            # The next search begins with other connections.
            siblings.move_to_end(slot)
            if slot.connection is None:
                return slot
            if slot.connection.idle and slot.connection.used_s < victim_used_s:
                victim, victim_used_s = slot, slot.connection.used_s
        if victim is not None:
            return victim
        if address == newcomer or self._largest <= len(self._by_address.get(newcomer, ())) + 1:
            return None
        return next(iter(siblings))

    def _resize(self, address: str, change: int) -> None:
        """Update the indexes before an address gets a connection, or after it has lost one."""
        size = len(self._by_address.get(address, ())) + max(change, 0)
        before = size - change
        if before:
            others = self._of_size[before]
            del others[address]
            if not others:
                del self._of_size[before]
        if size:
            self._of_size.setdefault(size, {})[address] = None
        if change > 0:
            self._largest = max(self._largest, size)
        elif self._largest == before and before not in self._of_size:
            self._largest = size


def address_of(peer: object) -> str:
    """Return the address by which a peer's connections are counted, "" for a Unix socket."""
    if not isinstance(peer, tuple):
        return ""
    host = str(peer[0]).partition("%")[0]
    if ":" not in host:
        return host
    address = IPv6Address(host)
    return str(address.ipv4_mapped or address.exploded[:19])
