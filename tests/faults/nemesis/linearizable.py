"""Checks whether the history of one key is linearizable.

This is the search of Wing and Gong, with Lowe's cache of visited states: it picks the first
operation that may come next, and backtracks when an operation can no longer be placed.
"""

import math
import time
from collections.abc import Sequence
from dataclasses import dataclass, replace
from enum import Enum
from itertools import pairwise


class Kind(Enum):
    """The type of an operation on a key."""

    PUT = "put"
    DELETE = "delete"
    READ = "read"
    SWAP = "swap"  # puts *value* if the key has *expected*; a failed swap is recorded as a read


@dataclass(frozen=True, slots=True)
class Operation:
    """An operation on one key, and its result."""

    kind: Kind
    begin_s: float
    end_s: float  # math.inf if it is unknown whether the operation took effect
    value: bytes | None = None  # the unique value written, or the value read (None: no key)
    expected: bytes | None = None


class CheckerTimeoutError(Exception):
    """The checker timed out. This does not count as a pass."""


IMPOSSIBLE = object()


def step(operation: Operation, value: bytes | None) -> object:
    """Return the key's value after *operation*, or IMPOSSIBLE if it contradicts *value*."""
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
    """Resolve the puts and swaps whose outcome is unknown, using the other operations.

    A write took effect before the first operation that observed its value ended. A write that
    nobody observed explains nothing, and is dropped.
    """
    seen_s: dict[bytes | None, float] = {}
    swaps = {one.value: one for one in operations if one.kind is Kind.SWAP}
    for one in operations:
        seen, end_s = {Kind.READ: one.value, Kind.SWAP: one.expected}.get(one.kind), one.end_s
        while end_s < seen_s.get(seen, math.inf):
            seen_s[seen] = end_s
            if seen not in swaps:
                break
            seen = swaps[seen].expected  # this value must have been written even earlier
    settled = []
    for one in operations:
        if one.end_s == math.inf and one.kind in (Kind.PUT, Kind.SWAP):
            if one.value not in seen_s:
                continue
            one = replace(one, end_s=max(seen_s[one.value], one.begin_s))
        settled.append(one)
    return settled


def earlier_twins(operations: Sequence[Operation]) -> dict[int, int]:
    """Map each delete with an unknown outcome to the previous such delete, as a bit mask.

    These deletes are interchangeable, so it is enough to try them in this order.
    """
    unknown = [
        (one.begin_s, number)
        for number, one in enumerate(operations)
        if one.kind is Kind.DELETE and one.end_s == math.inf
    ]
    unknown.sort()
    return {number: 1 << before for (_, before), (_, number) in pairwise(unknown)}


class Event:
    """The start or the end of an operation, as a node of a doubly linked list."""

    __slots__ = ("after", "before", "end", "number")

    def __init__(self, number: int, end: "Event | None") -> None:
        self.number = number
        self.end = end  # set only in a start event
        self.before: Event = self
        self.after: Event = self

    def take_out(self) -> None:
        self.before.after, self.after.before = self.after, self.before

    def put_back(self) -> None:
        self.before.after = self.after.before = self


def events_of(operations: Sequence[Operation]) -> Event:
    """Return the head of a circular list of all start and end events, sorted by time."""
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
    """Return whether a sequential order explains all results. The key is initially absent.

    Raises CheckerTimeoutError after *patience_s* of CPU time.
    """
    deadline_s = time.thread_time() + patience_s
    operations = settle(operations)
    twins = earlier_twins(operations)
    head = events_of(operations)
    value: object = None
    done = 0  # one bit for each operation that has been placed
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
        elif placed:  # an operation ended before it was placed: backtrack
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
