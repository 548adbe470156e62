"""Schedules the comparisons of the tables that this node leads, one part at a time."""

import asyncio
from collections import deque
from collections.abc import Awaitable, Callable, Mapping
from itertools import islice

from regatta.base import clock, limits
from regatta.cluster.replica.driver import Driver
from regatta.cluster.replica.opening import nodes_in
from regatta.cluster.replica.replica import Replica
from regatta.storage import META_GROUP
from regatta.tables.consistency.suspects import ComparedRange, PartDigest, Suspects


class ComparisonProgress:
    """The progress of a table's comparison, derived from the entries in its log."""

    def __init__(self) -> None:
        self.suspects = Suspects()
        self.next_key = b""  # where the next part begins
        self.has_more = False  # this round has another part
        self._index = 0  # log index of the newest part
        self._begun_s = 0.0
        self._has_response = False

    def begin(self, part: ComparedRange) -> None:
        """Record a new part. It is compared again unless a node sends a digest."""
        self._index, self._begun_s = part.index, clock.monotonic()
        self.next_key, self.has_more, self._has_response = part.behind, True, False

    def advance(self, part: ComparedRange, finding: PartDigest) -> None:
        """Advance to the next part, as reported by the first node that has more keys."""
        if (
            part.index == self._index
            and finding.digest
            and not (self._has_response and self.next_key)
        ):
            self.next_key, self.has_more, self._has_response = finding.end, bool(finding.end), True

    def can_advance(self) -> bool:
        """Return whether a digest of the newest part has arrived, or the wait has timed out."""
        return self._has_response or clock.monotonic() > self._begun_s + limits.compare_wait_s

    def is_due(self, interval_s: float) -> bool:
        """Return whether the next round is due. It is due sooner if a replica differed."""
        if self.suspects.ends:
            interval_s = min(interval_s, limits.compare_again_s)
        return clock.monotonic() > self._begun_s + interval_s


class Rounds:
    """Starts the comparisons of the tables that this node leads."""

    def __init__(
        self,
        driver: Driver,
        progress: Mapping[int, ComparisonProgress],
        ask: Callable[[Replica, bytes], Awaitable[None]],
        interval_s: float,
    ) -> None:
        """*ask* starts the comparison of the part after a key."""
        self._driver, self._progress, self._ask = driver, progress, ask
        self._interval_s = interval_s
        self._unseen: deque[Replica] = deque()  # tables not yet checked for a due round
        self._begun: dict[Replica, None] = {}  # tables with an unfinished round

    async def run(self) -> None:
        """Start the comparison of one part every `compare_pause_s`.

        New and unfinished rounds take turns, so that large and small tables don't delay each other.
        """
        await asyncio.sleep(min(self._interval_s, limits.compare_again_s))
        choices = [self._next_due, self._next_begun]
        while True:
            choices.reverse()
            if replica := choices[0]() or choices[1]():
                progress = self._progress.get(replica.id)
                await self._ask(replica, progress.next_key if progress is not None else b"")
            await asyncio.sleep(limits.compare_pause_s)

    def _next_due(self) -> Replica | None:
        """Check the next few tables, and return one whose round is due, or None."""
        if not self._unseen:
            self._unseen.extend(self._driver.handler.replicas)
        for _ in range(min(len(self._unseen), limits.slice_groups_max)):
            replica = self._unseen.popleft()
            if (
                not replica.leads
                or replica.id == META_GROUP
                or len(nodes_in(replica.core.conf_state)) < 2
            ):
                continue
            progress = self._progress.get(replica.id)
            if progress is None or (not progress.has_more and progress.is_due(self._interval_s)):
                return replica
            if progress.has_more:
                self._begun.setdefault(replica)
        return None

    def _next_begun(self) -> Replica | None:
        """Check the next few unfinished rounds, and return a table that can continue, or None."""
        for replica in list(islice(self._begun, limits.slice_groups_max)):
            del self._begun[replica]
            progress = self._progress.get(replica.id)
            if progress is not None and progress.has_more and replica.leads:
                self._begun[replica] = None  # moves it to the end
                if progress.can_advance():
                    return replica
        return None
