"""Which connection is displaced at the limit."""

import pytest
from hypothesis import strategies
from hypothesis.stateful import RuleBasedStateMachine, invariant, precondition, rule

from regatta.base import limits
from regatta.server.net.connection_limit import Slot, Slots, address_of


class Caller:
    """A fake connection, with only the members that the limit needs."""

    def __init__(self, *, idle: bool = True, used_s: float = 0.0) -> None:
        self.idle = idle
        self.used_s = used_s
        self.is_displaced = False

    def displace(self) -> None:
        self.is_displaced = True


def connect(slots: Slots, address: str, caller: Caller) -> bool:
    """Connect a caller; return whether it was admitted."""
    slot = slots.admit(address, caller.displace)
    if slot is not None:
        slots.connect(slot, caller)
    return slot is not None


def test_longest_idle_connection_is_displaced() -> None:
    slots = Slots(3)
    callers = [Caller(used_s=used_s) for used_s in (5.0, 1.0, 3.0)]
    assert all(connect(slots, "a", caller) for caller in callers)
    assert connect(slots, "a", Caller(used_s=6.0))
    assert [caller.is_displaced for caller in callers] == [False, True, False]
    assert (slots.count, slots.displaced_count, slots.refused_count) == (3, 1, 0)


def test_busy_connection_is_displaced_only_for_address_with_fewer() -> None:
    slots = Slots(3)
    callers = [Caller(idle=False) for _ in range(3)]
    assert all(connect(slots, "a", caller) for caller in callers)
    assert not connect(slots, "a", Caller())
    assert slots.refused_count == 1
    assert connect(slots, "b", Caller(idle=False))
    assert sum(caller.is_displaced for caller in callers) == 1
    # Two against one: another connection from "b" would only reverse the imbalance.
    assert not connect(slots, "b", Caller(idle=False))


def test_address_with_few_connections_keeps_them() -> None:
    slots = Slots(10)
    few = [Caller(), Caller()]
    assert all(connect(slots, "few", caller) for caller in few)
    for number in range(1000):
        connect(slots, "many", Caller(idle=number % 2 == 0, used_s=number + 1.0))
    assert not any(caller.is_displaced for caller in few)


def test_oldest_handshake_is_displaced() -> None:
    slots = Slots(limits.connections_max)
    callers = [Caller() for _ in range(limits.handshakes_max)]
    for caller in callers:
        assert slots.admit("a", caller.displace)
    assert slots.handshake_count == limits.handshakes_max
    assert slots.admit("b", Caller().displace)
    assert slots.handshake_count == limits.handshakes_max
    assert [caller.is_displaced for caller in callers] == [True] + [False] * (len(callers) - 1)


@pytest.mark.parametrize(
    ("peer", "address"),
    [
        (("10.1.2.3", 4711), "10.1.2.3"),
        (("::ffff:10.1.2.3", 4711, 0, 0), "10.1.2.3"),
        (("2001:db8:1:2:3::4", 4711, 0, 0), "2001:0db8:0001:0002"),
        (("fe80::1%eth0", 4711, 0, 2), "fe80:0000:0000:0000"),
        ("", ""),
        (b"\0regatta", ""),
    ],
)
def test_peers_are_grouped_by_ipv4_address_or_ipv6_prefix(peer: object, address: str) -> None:
    assert address_of(peer) == address


class Connections(RuleBasedStateMachine):
    """Any order of connections and disconnections keeps the counts right."""

    def __init__(self) -> None:
        super().__init__()
        self.slots = Slots(6)
        self.inside: dict[Caller, Slot] = {}

    @rule(address=strategies.sampled_from("abc"), idle=strategies.booleans())
    def connect(self, address: str, idle: bool) -> None:
        caller = Caller(idle=idle)
        slot = self.slots.admit(address, caller.displace)
        self.inside = {
            known: place for known, place in self.inside.items() if not known.is_displaced
        }
        if slot is not None:
            self.slots.connect(slot, caller)
            self.inside[caller] = slot

    @precondition(lambda self: self.inside)
    @rule(which=strategies.integers(min_value=0))
    def disconnect(self, which: int) -> None:
        caller = list(self.inside)[which % len(self.inside)]
        slot = self.inside.pop(caller)
        self.slots.free(slot)
        self.slots.free(slot)

    @invariant()
    def is_counted(self) -> None:
        slots, by_address = self.slots, self.slots._by_address
        assert slots.count == len(self.inside) == sum(map(len, by_address.values())) <= 6
        assert slots._largest == max(map(len, by_address.values()), default=0)
        assert {address: size for size, known in slots._of_size.items() for address in known} == {
            address: len(siblings) for address, siblings in by_address.items()
        }


TestConnections = Connections.TestCase
