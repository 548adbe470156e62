"""Tells whether what clients saw of one key could have happened one step after the other.

The search is that of Wing and Gong, with Lowe's memory of states that were tried before: the first
call that may come next is taken, and taken back when a call can't be explained any more.
"""

import math
import time
from collections.abc import Sequence
from dataclasses import dataclass, replace
from enum import Enum
from itertools import pairwise


class Kind(Enum):
    """What a call does with a key."""

    PUT = "put"
    DELETE = "delete"
    READ = "read"
    SWAP = "swap"  # puts *value* where there is *expected*; one that fails is a read


@dataclass(frozen=True, slots=True)
class Operation:
    """A call about one key, and what came of it."""

    kind: Kind
    begin_s: float
    end_s: float  # math.inf if nobody knows whether it took effect
    value: bytes | None = None  # written, and by no other call; or read, None if there is no key
    expected: bytes | None = None


class CheckerTimeoutError(Exception):
    """There was no verdict in time, which is none in favour."""


IMPOSSIBLE = object()


def step(operation: Operation, value: bytes | None) -> object:
    """Return what a key has after *operation*, IMPOSSIBLE if that can't have come of it."""
    match operation.kind:
        case Kind.PUT:
            return operation.value
        case Kind.DELETE:
            return None
        case Kind.READ:
            return value if value == operation.value else IMPOSSIBLE
        case Kind.SWAP:
            return operation.value if value == operation.expected else IMPOSSIBLE


def settle(operations: Sequence[Operation]) -> list[Operation]:
    """Return *operations* without those that nobody knows the end of, as far as others tell it.

    What a call has written was there before the first call that saw it had ended. A value that
    nobody has seen explains nothing, and may as well never have been written.
    """
    seen_s: dict[bytes | None, float] = {}
    swaps = {one.value: one for one in operations if one.kind is Kind.SWAP}
    for one in operations:
        seen, end_s = {Kind.READ: one.value, Kind.SWAP: one.expected}.get(one.kind), one.end_s
        while end_s < seen_s.get(seen, math.inf):
            seen_s[seen] = end_s
            if seen not in swaps:
                break
            seen = swaps[seen].expected  # which must have been there even before
    settled = []
    for one in operations:
        if one.end_s == math.inf and one.kind in (Kind.PUT, Kind.SWAP):
            if one.value not in seen_s:
                continue
            one = replace(one, end_s=max(seen_s[one.value], one.begin_s))
        settled.append(one)
    return settled


def earlier_twins(operations: Sequence[Operation]) -> dict[int, int]:
    """Return for each delete without a known end the one that began before it, as bits.

    They are alike, so that it is enough to try them in this order.
    """
    unknown = [
        (one.begin_s, number)
        for number, one in enumerate(operations)
        if one.kind is Kind.DELETE and one.end_s == math.inf
    ]
    unknown.sort()
    return {number: 1 << before for (_, before), (_, number) in pairwise(unknown)}


class Event:
    """The begin or the end of an operation, in a list that it can be taken out of."""

    __slots__ = ("after", "before", "end", "number")

    def __init__(self, number: int, end: "Event | None") -> None:
        self.number = number
        self.end = end  # of a begin
        self.before: Event = self
        self.after: Event = self

    def take_out(self) -> None:
        self.before.after, self.after.before = self.after, self.before

    def put_back(self) -> None:
        self.before.after = self.after.before = self


def events_of(operations: Sequence[Operation]) -> Event:
    """Return the head of a ring with the begin and the end of each operation, by time."""
    timed = []
    for number, operation in enumerate(operations):
        end = Event(number, None)
        timed += [
            (operation.begin_s, 0, number, Event(number, end)),
            (operation.end_s, 1, number, end),
        ]
    head = Event(-1, None)
    for *_, event in sorted(timed, key=lambda one: one[:3]):
        event.before, event.after = head.before, head
        event.put_back()
    return head


def is_linearizable(operations: Sequence[Operation], patience_s: float = math.inf) -> bool:
    """Tell whether an order explains all outcomes; the key has no value at first.

    Raises CheckerTimeoutError after *patience_s* of CPU time.
    """
    deadline_s = time.thread_time() + patience_s
    operations = settle(operations)
    twins = earlier_twins(operations)
    head = events_of(operations)
    value: object = None
    done = 0  # a bit for each operation that has its place
    seen = {(done, value)}
    placed: list[tuple[Event, object]] = []
    event = head.after
    while head.after is not head:
        if event.end is not None:
            after = step(operations[event.number], value)  # type: ignore[arg-type]
            state = done | 1 << event.number, after
            twin = twins.get(event.number, 0)
            if after is not IMPOSSIBLE and state not in seen and done & twin == twin:
                seen.add(state)
                placed.append((event, value))
                done, value = state
                event.take_out()
                event.end.take_out()
                event = head.after
            else:
                event = event.after
        elif placed:  # something has ended that has no place yet
            if len(seen) % 1024 == 0 and time.thread_time() > deadline_s:
                raise CheckerTimeoutError(f"{len(operations)} operations, {len(seen)} states")
            event, value = placed.pop()
            done ^= 1 << event.number
            assert event.end is not None
            event.end.put_back()
            event.put_back()
            event = event.after
        else:
            return False
    return True
