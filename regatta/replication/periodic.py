"""Periodic tasks of a follower's node: reports, comparisons, lossless rewinds and undo points."""

import asyncio
import logging
import random
from collections.abc import Iterable
from contextlib import suppress

from regatta.base import clock, limits
from regatta.base.errors import RegattaError
from regatta.base.printable import table_name
from regatta.pb.following_pb2 import ReportRequest
from regatta.replication.comparing import compare
from regatta.replication.divergence import rewind_lossless_tables
from regatta.replication.followed_table import DIFFERS, FollowedTable
from regatta.replication.follower_node import Follower
from regatta.replication.health import health_of
from regatta.replication.reports import FollowerReports, Line, label_of
from regatta.replication.successors import Successors
from regatta.tables.engine import Engine, lag_ms_since
from regatta.tables.engine.undo_protection import store_heard_points

log = logging.getLogger("regatta.following")


def log_failure(task: asyncio.Task[None]) -> None:
    """Log the error that has ended a task, which nothing awaits until the node stops."""
    if not task.cancelled() and (error := task.exception()):
        log.error("a periodic task of this follower has failed: restart the node", exc_info=error)


class Checks:
    """Runs these tasks on the event loop."""

    def __init__(
        self,
        engine: Engine,
        follower: Follower,
        reports: FollowerReports,
        successors: Successors,
        interval_s: float,
    ) -> None:
        """*reports* come from downstream nodes. An *interval_s* of 0 disables comparisons."""
        self._engine, self._follower, self._reports = engine, follower, reports
        self._successors = successors
        self._role_changed = asyncio.Event()
        follower.roles.listeners.append(lambda _: self._role_changed.set())
        self._tasks = [
            asyncio.create_task(self._report()),
            asyncio.create_task(rewind_lossless_tables(engine, follower)),
            asyncio.create_task(store_heard_points(engine)),
        ]
        if interval_s:
            self._tasks.append(asyncio.create_task(self._compare_all(interval_s)))
        for task in self._tasks:
            task.add_done_callback(log_failure)

    async def close(self) -> None:
        """Cancel the tasks."""
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)

    async def _report(self) -> None:
        """Report to the leader while this cluster follows it, and once more afterwards."""
        follower, last = self._follower, None
        while True:
            if last is None:
                await follower.connected.wait()
            with suppress(RegattaError):
                if follower.accepts_writes and last is not None:
                    farewell = ReportRequest(node=last.node, own=last.own, has_left=True)
                    last = None
                    await follower.link.report(farewell)
                elif follower.connected.is_set() and not follower.follows_go_regatta:
                    last = self._own_report()
                    await follower.link.report(last)
            with suppress(TimeoutError):
                async with asyncio.timeout(limits.follower_report_s):
                    await self._role_changed.wait()
            self._role_changed.clear()

    def _own_report(self) -> ReportRequest:
        follower, health = self._follower, health_of(self._follower)
        origin_time_ms = follower.origin_time_ms()  # taken before the lags
        own = Line(
            cluster=label_of(self._engine.tables.cluster_id),
            name=follower.name,
            node=self._engine.node,
            table_count=sum(table.position is not None for table in follower.tables.values()),
            lag_ms=lag_ms_since(health.as_of_s),
            delay_ms=round(health.delay_s * 1000),
            stopped_count=health.stopped_count,
            held_count=health.held_count,
            stalled_count=health.stalled_count,
            is_partial=bool(follower.options.selected.patterns),
        )
        return ReportRequest(
            node=self._engine.node,
            own=own,
            below=self._reports.lines(follower.origin),
            successor=self._successors.claim,
            origin=follower.origin,
            origin_time_ms=origin_time_ms,
        )

    async def _compare_all(self, interval_s: float) -> None:
        """Compare the tables that this node streams, in rounds.

        A table whose position the leader could not verify does not wait for the next round, once.
        """
        follower = self._follower
        while True:
            due_s = clock.monotonic() + interval_s * random.uniform(0.5, 1.0)
            early: set[bytes] = set()
            while (left_s := due_s - clock.monotonic()) > 0:
                await asyncio.sleep(min(left_s, limits.follower_report_s))
                if follower.connected.is_set():
                    names, follower.unverified = follower.unverified - early, set()
                    early |= await self._compare_tables(names)
            await self._compare_tables(list(follower.tables))

    async def _compare_tables(self, names: Iterable[bytes]) -> set[bytes]:
        """Compare tables unless the leader is Go Regatta, and return those that were compared."""
        compared = set()
        for name in names:
            table = self._follower.tables.get(name)
            if table and table.position is not None and not self._follower.follows_go_regatta:
                with suppress(RegattaError):  # retried in the next round
                    await self._compare(table, table.position.incarnation)
                    compared.add(name)
                await asyncio.sleep(limits.follower_compare_pause_s)
        return compared

    async def _compare(self, table: FollowedTable, incarnation: bytes) -> None:
        found = await compare(self._engine, self._follower.link.digests, table.name, incarnation)
        if found and not table.difference:
            log.error("table %s %s", table_name(table.name), DIFFERS.format(found))
        table.difference = found
