"""Tracks the waiting watchers of all tables, and resumes lagging watchers in Python."""

import asyncio
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Protocol

from regatta.base import clock, limits
from regatta.base.http2 import Call
from regatta.base.measure import CallCounts
from regatta.cluster.replica._leaders import Leaders
from regatta.cluster.replica.replica import Replica
from regatta.storage._env import Environment
from regatta.tables.history import wait_for_revision
from regatta.tables.history.revisions import has_upstream_revisions
from regatta.tables.watch._watchers import Watchers
from regatta.tables.watch.progress_check import CatchUp, OriginOf, ProgressConfirmer, ProgressTimer
from regatta.tables.watch.watching import TableWatch


class Continuer(Protocol):
    """Resumes the RPCs of lagging watchers."""

    def resume(
        self,
        call: Call,
        options: object,
        selected: tuple[bytes, bytes],
        revision: int,
        begun_ns: int,
        reported_ns: int,
    ) -> asyncio.Future[None] | None:
        """Resume an RPC after *revision*; return its task, or None if the RPC has ended."""

    @property
    def counts(self) -> CallCounts:
        """The counters of the Watch method."""


class WaitingWatchers:
    """The waiting watchers of one table."""

    def __init__(
        self,
        replica: Replica,
        data: Environment,
        continuer: Continuer,
        confirmer: ProgressConfirmer,
    ) -> None:
        self._replica, self._continuer, self.confirmer = replica, continuer, confirmer
        self._loop = asyncio.get_running_loop()
        self.native = Watchers(replica.id, data, self._work_soon, continuer.counts)
        self._continued_count = 0
        self._woken: deque[asyncio.Future[None]] = deque()  # sleepers that wait for their turn
        self._reporting: asyncio.Task[None] | None = None
        self._joined = asyncio.Event()  # set for a new watcher, whose progress may be due earlier
        replica.listeners.append(self.native.take)

    def join(self, watch: TableWatch) -> bool:
        """Prepare native code for a caught-up watch. Returns False if it cannot wait there."""
        position = watch.position()
        return position is not None and self.native.move_to(
            *position, has_upstream_revisions(position[0])
        )

    async def sleep(
        self, watch: TableWatch, selected: tuple[bytes, bytes], timer: ProgressTimer
    ) -> None:
        """Wait until the selected keys may have changed, or the *timer* has something to do."""
        stop: Callable[[], object]
        if self.join(watch):
            woken = self._loop.create_future()

            def on_wake(index: int, revision: int) -> None:
                watch.skip_to(index, revision)
                if not self._woken:
                    self._loop.call_soon(self._resume_sleepers)
                self._woken.append(woken)

            stop = partial(self.native.wake, self.native.add_sleeper(*selected, on_wake))
        else:  # the data thread has applied entries that are yet to be reported
            woken = asyncio.ensure_future(wait_for_revision(self._replica, self._replica.done + 1))
            stop = woken.cancel
        try:
            await timer.wait(woken)
        finally:
            stop()

    def _resume_sleepers(self) -> None:
        """Resume a few sleepers per iteration, since one change may wake thousands."""
        for _ in range(min(len(self._woken), limits.sleepers_resumed_max)):
            self._woken.popleft().set_result(None)
        if self._woken:
            self._loop.call_soon(self._resume_sleepers)

    def report_progress(self) -> None:
        """Start sending progress responses, for as long as any watcher wants them."""
        self._joined.set()
        if self._reporting is None:
            self._reporting = self._loop.create_task(self._report())

    def _work_soon(self) -> None:
        self._loop.call_soon(self._work)

    def _work(self) -> None:
        self.native.work()
        self._continue()

    def _continue(self) -> None:
        """Resume lagging watchers, up to the concurrency limit."""
        while self._continued_count < limits.watchers_continued_max:
            ready = self.native.take_ready()
            if ready is None:
                return
            task = self._continuer.resume(*ready)
            if task is not None:
                self._continued_count += 1
                task.add_done_callback(self._on_continued)

    def _on_continued(self, _: object) -> None:
        self._continued_count -= 1
        self._continue()

    async def _report(self) -> None:
        """Send progress responses: all writes acknowledged more than the lag ago have been sent."""
        while (due_s := self.native.progress_due_s()) is not None:
            if due_s > 0:
                self._joined.clear()
                with suppress(TimeoutError):
                    async with asyncio.timeout(due_s):
                        await self._joined.wait()
                continue
            confirmation = await asyncio.shield(self.confirmer.confirm(clock.monotonic()))
            self.native.report_progress(confirmation.lag_ms, confirmation.origin_lag_ms)
            await asyncio.sleep(0)
        self._reporting = None


class Watches:
    """All waiting watchers of a node, by the group of their table."""

    def __init__(self, data: Environment, leaders: Leaders, catch_up: CatchUp) -> None:
        self._data, self._leaders, self._catch_up = data, leaders, catch_up
        self.continuer: Continuer | None = None  # set before the first watcher is added
        self.origin_of: OriginOf = lambda replica: None  # likewise
        self._tables: dict[Replica, WaitingWatchers] = {}

    @property
    def count(self) -> int:
        """The number of waiting watchers."""
        return sum(table.native.count for table in list(self._tables.values()))

    def of(self, replica: Replica) -> WaitingWatchers:
        """Return the waiting watchers of a table."""
        assert self.continuer is not None
        found = self._tables.get(replica)
        if found is None:
            for other in [table for table in self._tables if table.is_deleted]:
                if not self._tables[other].native.count:
                    del self._tables[other]
            confirmer = ProgressConfirmer(replica, self._leaders, self._catch_up, self.origin_of)
            found = WaitingWatchers(replica, self._data, self.continuer, confirmer)
            self._tables[replica] = found
        return found

    def release(self) -> None:
        """Hand all watchers back to Python, which checks their permissions again."""
        for table in self._tables.values():
            table.native.release()

    def end(self, code: int, text: str) -> None:
        """End all watches with an error; *code* is a packed status."""
        for table in self._tables.values():
            table.native.end(code, text)
