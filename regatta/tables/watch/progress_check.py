"""Determines when this node last had all writes to a table, which is the lag sent to watchers."""

import asyncio
import math
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import NamedTuple

from regatta.base import clock, limits
from regatta.base.errors import RegattaError
from regatta.cluster.replica._leaders import Leaders
from regatta.cluster.replica.replica import Replica
from regatta.tables.history.waiting import wait_for_revision
from regatta.tables.watch.watching import TableWatch

# Returns once this node has all writes to a table that any node has acknowledged by now.
CatchUp = Callable[[Replica], Awaitable[None]]
# For a followed table: a time, and an index up to which the log has all writes that the cluster
# that accepts them had acknowledged at that time. None for other tables.
OriginOf = Callable[[Replica], tuple[float, int] | None]


def lag_ms_since(as_of_s: float) -> int:
    """Return the time since *as_of_s*, which is on the monotonic clock, or -inf if unknown."""
    return math.ceil(max(min((clock.monotonic() - as_of_s) * 1000, limits.unknown_lag_ms), 0))


class Confirmation(NamedTuple):
    """The log up to *last_index* has all writes that any node had acknowledged at *current_s*."""

    last_index: int
    current_s: float  # on the monotonic clock; far in the past if the leader has not responded
    made_s: float
    origin_s: float | None  # the same as `current_s` across clusters, if the table is followed

    @property
    def lag_ms(self) -> int:
        """The lag of a watcher that has the log up to `last_index`."""
        return lag_ms_since(self.current_s)

    @property
    def origin_lag_ms(self) -> int | None:
        """That watcher's lag behind the cluster that accepts the writes, if that is another one."""
        return None if self.origin_s is None else lag_ms_since(self.origin_s)

    @property
    def is_outdated(self) -> bool:
        """Whether the confirmation is so old that it would make a healthy node look partitioned."""
        return clock.monotonic() - self.made_s > limits.watch_confirmation_s_max


class ProgressConfirmer:
    """Requests confirmations from a table's leader, one at a time, shared by all watchers."""

    def __init__(
        self, replica: Replica, leaders: Leaders, catch_up: CatchUp, origin_of: OriginOf
    ) -> None:
        self._replica, self._leaders, self._catch_up = replica, leaders, catch_up
        self._origin_of = origin_of
        self._latest: asyncio.Future[Confirmation] | None = None

    def confirm(self, since_s: float) -> asyncio.Future[Confirmation]:
        """Return a confirmation made after *since_s*. The future is shared: do not cancel it."""
        latest, now_s = self._latest, clock.monotonic()
        if self._replica.is_latest and self._origin_of(self._replica) is None:
            latest = asyncio.get_running_loop().create_future()
            latest.set_result(Confirmation(self._replica.done, now_s, now_s, None))
        elif latest is None or (
            latest.done() and (latest.result().made_s <= since_s or latest.result().is_outdated)
        ):
            latest = self._latest = asyncio.create_task(self._ask())
        return latest

    async def _ask(self) -> Confirmation:
        asked_s, replica = clock.monotonic(), self._replica
        origin_s, index = self._origin_of(replica) or (None, 0)
        with suppress(RegattaError, TimeoutError):
            async with asyncio.timeout(limits.watch_progress_wait_s):
                await wait_for_revision(replica, index)
                await self._catch_up(replica)
                return Confirmation(replica.done, asked_s, clock.monotonic(), origin_s)
        confirmed_ns, now_s = self._leaders.confirmed_ns(replica.id), clock.monotonic()
        age_s = (clock.boottime_ns() - confirmed_ns) / 1e9 if confirmed_ns else math.inf
        origin_s = origin_s if replica.done >= index else -math.inf
        return Confirmation(replica.done, now_s - age_s, now_s, origin_s)


class ProgressTimer:
    """Builds the progress responses of a watch running in Python, without delaying its changes."""

    def __init__(
        self, watch: TableWatch, confirmer: ProgressConfirmer, interval_ms: int, reported_s: float
    ) -> None:
        """*interval_ms* is 0 for no progress. *reported_s* is when the lag was last sent."""
        self._watch, self._confirmer = watch, confirmer
        self._interval_s = interval_ms / 1000 or math.inf
        self.reported_s = self._sent_s = reported_s
        self._asked: asyncio.Future[Confirmation] | None = None  # for the next response

    @property
    def _due_s(self) -> float:
        return self.reported_s + self._interval_s

    async def wait(self, woken: asyncio.Future[None]) -> None:
        """Wait until *woken* is done, or `take` has something to do."""
        if self._asked is not None and not self._asked.done():
            await asyncio.wait((woken, self._asked), return_when=asyncio.FIRST_COMPLETED)
            return
        left_s = self._due_s - clock.monotonic()
        is_timed = left_s < math.inf and self._watch.complete_index is not None
        await asyncio.wait((woken,), timeout=left_s if is_timed else None)

    def take(self, *, has_changes: bool) -> bytes | None:
        """Return the progress if it is due; *has_changes* describes the watch's last step."""
        watch, now_s = self._watch, clock.monotonic()
        if has_changes:
            self._sent_s = now_s
        if now_s < self._due_s or (index := watch.complete_index) is None:
            return None
        if self._asked is None or (self._asked.done() and self._asked.result().is_outdated):
            self._asked = self._confirmer.confirm(self._due_s)
        if self._asked.done() and self._asked.result().last_index <= index:
            confirmed, self._asked = self._asked.result(), None
            response = watch.progress(confirmed.lag_ms, confirmed.origin_lag_ms)
            self.reported_s = self._sent_s = clock.monotonic()  # not before the response's clock_ms
            return response
        if watch.is_current or now_s < self._sent_s + self._interval_s:
            return None
        self._sent_s = now_s
        return watch.progress(None)  # a heartbeat while many changes to other keys are skipped
