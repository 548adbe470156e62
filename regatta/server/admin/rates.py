"""Records a node's request rates over the last hour, for the console."""

import asyncio
import re
from collections import Counter, deque
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from regatta.base import clock
from regatta.base.errors import Code
from regatta.server.admin.disk_waits import uncached_reads
from regatta.server.admin.node_parts import NodeParts
from regatta.server.admin.totals import totals
from regatta.server.api.service import Method

sample_interval_s = 10.0
hour_samples, minute_samples = 360, 6
KINDS = {
    "read": re.compile(r"/(Range|IterateRange|range)$|^GET "),
    "write": re.compile(r"/(Put|DeleteRange|Txn|put|deleterange|txn)$|^(PUT|DELETE) "),
}


@dataclass(frozen=True, slots=True)
class MethodTotals:
    """Request counts for one gRPC method or REST path."""

    count: int = 0
    failed_count: int = 0
    cumulated: tuple[int, ...] = ()  # by call_bounds_s; empty for REST, which is not timed

    def since(self, before: "MethodTotals") -> "MethodTotals":
        """Return the difference from the older counts *before*."""
        old = before.cumulated or (0,) * len(self.cumulated)
        return MethodTotals(
            self.count - before.count,
            self.failed_count - before.failed_count,
            tuple(now - was for now, was in zip(self.cumulated, old, strict=True)),
        )


Counts = Mapping[str, MethodTotals]  # by method or path


class Sample(NamedTuple):
    """Requests per second since the previous sample, and the connection count at *at_s*."""

    at_s: float
    reads: float
    writes: float
    failed: float
    connections: int


class Rates:
    """Samples a node's counters every few seconds."""

    def __init__(self, node: NodeParts) -> None:
        """Start sampling on the running event loop."""
        self._node = node
        self._loop = asyncio.get_running_loop()
        self.hour: deque[Sample] = deque(maxlen=hour_samples)
        self._minute = deque([(clock.monotonic(), count_calls(node))], maxlen=minute_samples + 1)
        self._uncached = deque([uncached_reads(node).total_count], maxlen=minute_samples + 1)
        self._timer = self._loop.call_later(sample_interval_s, self._sample)

    def close(self) -> None:
        """Stop sampling."""
        self._timer.cancel()

    def last_minute(self, now: Counts) -> tuple[float, Counts]:
        """Return the age of the oldest sample in the last minute, and the requests since then.

        Shortly after startup the period is less than a minute. Safe to call from any thread.
        """
        begin_s, before = self._minute[0]
        return clock.monotonic() - begin_s, since(before, now)

    def uncached_last_minute(self) -> int:
        """Return the reads of the same period that waited for the disk."""
        return uncached_reads(self._node).total_count - self._uncached[0]

    def _sample(self) -> None:
        self._timer = self._loop.call_later(sample_interval_s, self._sample)
        now_s, now = clock.monotonic(), count_calls(self._node)
        before_s, before = self._minute[-1]
        elapsed_s, recent = now_s - before_s, since(before, now)
        counts = Counter[str]()
        for name, method in recent.items():
            counts[kind_of(name)] += method.count
            counts["failed"] += method.failed_count
        reads, writes, failed = (counts[kind] / elapsed_s for kind in ("read", "write", "failed"))
        self._minute.append((now_s, now))
        self._uncached.append(uncached_reads(self._node).total_count)
        self.hour.append(Sample(now_s, reads, writes, failed, self._node.listener.connection_count))


def kind_of(call: str) -> str:
    """Return "read" or "write" for a method or path, or "" if it is neither."""
    return next((kind for kind, pattern in KINDS.items() if pattern.search(call)), "")


def since(before: Counts, now: Counts) -> Counts:
    """Return the per-method difference between two sets of counts."""
    return {name: current.since(before.get(name, MethodTotals())) for name, current in now.items()}


def count_calls(node: NodeParts) -> Counts:
    """Return the request counts of all methods and paths since startup."""
    found = {}
    for method in (method for router in node.routers for method in router.methods.values()):
        total = totals(method, node.native_calls)
        if total.started:
            found[method.path[1:]] = MethodTotals(
                sum(total.handled), count_failed(method, total.handled), tuple(total.cumulated)
            )
    return found | count_rest(node.router.rest.counts.items())


def count_failed(method: Method, handled: Sequence[int]) -> int:
    """Return how many calls have failed, given their counts by code.

    A client ends a stream, or a wait without a timeout, by cancelling it or by closing its
    connection. It cancels other calls because they take too long, so those have failed.
    """
    is_ended_by_client = method.streams_responses or method.policy.timeout_s is None
    closed_count = method.counts.abandoned + (handled[Code.CANCELLED] if is_ended_by_client else 0)
    return max(sum(handled) - handled[Code.OK] - closed_count, 0)  # the counts may be changing


def count_rest(counts: Iterable[tuple[tuple[str, int], int]]) -> dict[str, MethodTotals]:
    """Sum REST counts by path, given counts by path and status. 404 and 412 are not failures."""
    found: dict[str, MethodTotals] = {}
    for (path, status), count in counts:
        old = found.get(path, MethodTotals())
        failed_count = count if status >= 400 and status not in (404, 412) else 0
        found[path] = MethodTotals(old.count + count, old.failed_count + failed_count)
    return {path: method_totals for path, method_totals in found.items() if method_totals.count}
