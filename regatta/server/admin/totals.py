"""Sums the request counts of Python and native handlers."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from regatta.base.errors import Code
from regatta.base.measure import NativeCalls
from regatta.server.api.service import Method


@dataclass(frozen=True)
class CallTotals:
    """The request counts of a method, including those handled natively."""

    started: int
    received: int
    sent: int
    handled: list[int]
    cumulated: list[int]
    total_s: float


def totals(method: Method, natives: Sequence[Mapping[str, NativeCalls]]) -> CallTotals:
    """Sum a method's Python counts and its counts in *natives*, which are keyed by path."""
    counts = method.counts
    total = CallTotals(
        counts.started,
        counts.received,
        counts.sent,
        counts.handled,
        counts.time.cumulated(),
        counts.time.total_s,
    )
    for native in filter(None, (calls.get(method.path) for calls in natives)):
        # Native calls have one request, and one response unless they fail.
        handled, time = native.handled, native.time
        begun = sum(handled) + native.kept_count
        total = CallTotals(
            total.started + begun,
            total.received + begun,
            total.sent + handled[Code.OK],
            add(total.handled, handled),
            add(total.cumulated, time.cumulated()),
            total.total_s + time.total_s,
        )
    return total


def add(left: list[int], right: list[int]) -> list[int]:
    """Return the sums of two lists, element by element."""
    return [a + b for a, b in zip(left, right, strict=True)]
