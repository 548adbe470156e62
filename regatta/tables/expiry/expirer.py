"""Deletes expired keys in the tables that this node leads."""

import asyncio
import logging
from collections import Counter
from collections.abc import Callable, Coroutine, Iterator
from contextlib import suppress

from regatta.base import clock, limits
from regatta.base.errors import RegattaError
from regatta.cluster.replica.driver import Driver
from regatta.cluster.replica.replica import Replica
from regatta.pb.mvcc_pb2 import Command, CommandResult
from regatta.storage import ReadSnapshot
from regatta.storage._env import Environment
from regatta.storage._expiry_index import count_added
from regatta.storage._expiry_reader import due_keys, first_expiries, has_expiry_times
from regatta.storage.table_meta import TableRole
from regatta.tables.expiry.decisions import ClusterView, Decisions, Expiries, ExpiryJob, beat_ms
from regatta.tables.expiry.deletion import Due, expire
from regatta.tables.expiry.heartbeat_file import Alive, AliveFile
from regatta.tables.expiry.outages import Outage
from regatta.tables.expiry.rate_limit import Pace

log = logging.getLogger("regatta.expiry")

share_max = 0.02  # share of the event loop's time spent checking for expired keys
step_max = limits.expiry_step_pairs_max, limits.expiry_step_bytes_max


class TableLog:
    """Gives expiry access to a table's log and expiry index."""

    def __init__(
        self, driver: Driver, data: Environment, pace: Pace, replica: Replica, table_id: int
    ) -> None:
        self._driver, self._data, self._pace = driver, data, pace
        self._replica, self._table_id = replica, table_id
        self.counts = Counter[int]()  # number of expired or renewed keys, by command type

    @property
    def leads(self) -> bool:
        """Whether this node leads the table."""
        return self._replica.leads

    async def confirm(self) -> None:
        """Wait until a majority confirms the leader."""
        async with asyncio.timeout(limits.write_timeout_s):
            await self._driver.wait_until_latest(self._replica)

    def due(self, until_ms: int) -> Due:
        """Return the earliest keys that expire by *until_ms*."""
        most = self._pace.step_pairs(), limits.expiry_step_bytes_max
        with ReadSnapshot(self._data) as snapshot:
            due = due_keys(snapshot, self._table_id, until_ms, *most)
        self._pace.take(len(due))
        return due

    def steps(self, outage: Outage) -> Iterator[Due]:
        """Yield the keys that an outage extends, with their expiry times before any extension."""
        with ReadSnapshot(self._data) as snapshot:
            if snapshot.table_meta(self._replica.id).role == TableRole.KAFKA:
                return  # keys from Kafka are never renewed
            after = outage.begin_ms, b""
            while due := due_keys(snapshot, self._table_id, outage.last_ms, *step_max, after=after):
                yield due
                after = due[-1]

    async def propose(self, *commands: Command) -> None:
        """Propose commands, wait until they are applied, then pause for the rate limit."""
        self._pace.add_entries(len(commands) - 1)
        async with asyncio.timeout(limits.write_timeout_s):
            results = await asyncio.gather(*map(self._apply, commands), return_exceptions=True)
        for error in filter(None, results):
            raise error
        await asyncio.sleep(self._pace.wait_s())

    async def _apply(self, command: Command) -> None:
        applied = await self._driver.propose(
            self._replica, command.SerializeToString(), work_us=0, adds_data=False, is_own=True
        )
        self.counts[command.type] += CommandResult.FromString(applied.result).number


class Expirer:
    """Finds and deletes expired keys. Call its methods on the event loop's thread."""

    def __init__(
        self, driver: Driver, data: Environment, node: int, is_followed: Callable[[int], bool]
    ) -> None:
        """*is_followed* returns whether a group's keys are expired by a leader cluster instead."""
        self._driver, self._data, self._node, self._is_followed = driver, data, node, is_followed
        self._time = driver.cluster_time
        self._file = AliveFile(data.path)
        alive, is_same_boot = self._file.read()
        if alive is not None and is_same_boot:
            self._time.go_on(alive.offset_ms, alive.steady_ms)
        with ReadSnapshot(data) as snapshot:
            is_new = alive is None and not first_expiries(snapshot)
        self.decisions = Decisions(None if is_new else alive.time_ms if alive else 0)
        self._pace = Pace(lambda: (clock.monotonic(), driver.storage.machine.queued, count_added()))
        self._problem = ""  # why the last check failed
        self._passes_over = False  # skipped TTL keys of a followed or staged table that may go live
        self._added = -1  # number of expiry times added as of the last check
        self._wanted = asyncio.Event()
        self._tasks: set[asyncio.Task[None]] = set()
        self.expired_count = 0

    def start(self, loop: asyncio.AbstractEventLoop) -> None:
        """Start checking for expired keys."""
        self._begin(loop, self._run())

    def _begin(self, loop: asyncio.AbstractEventLoop, work: Coroutine[None, None, None]) -> None:
        task = loop.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def close(self) -> None:
        """Stop, and record that this node was alive until now."""
        tasks = list(self._tasks)
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        if self.decisions.tables:
            self._file.write(self._alive())

    def note_caught_up(self) -> None:
        """Record that the tables have all entries from before the start."""
        self.decisions.has_caught_up = True
        if self._time.clock.is_set:
            self.decisions.beat(now_ms := self._time.clock.time_ms)
            self._look(asyncio.get_running_loop(), now_ms)
        self._wanted.set()

    def look_soon(self) -> None:
        """Schedule a check if there may be new expiry times. Call it after applying entries."""
        if self._added != count_added() or self._passes_over:
            self._wanted.set()

    @property
    def late_ms(self) -> int:
        """How long expiry is overdue in the tables that this node leads."""
        return self.decisions.late_ms(self._time.clock.time_ms) if self._time.clock.is_set else 0

    async def _run(self) -> None:
        loop = asyncio.get_running_loop()
        next_s = 0.0
        while True:
            if not self._driver.other_nodes:
                self._time.lead()
            begun_s = loop.time()
            if self._time.clock.is_set:
                now_ms = self._time.clock.time_ms
                self.decisions.beat(now_ms)
                if begun_s >= next_s and self._look(loop, now_ms):
                    next_s = begun_s + (loop.time() - begun_s) / share_max
                    if not self.decisions.tables:
                        await self._wanted.wait()
            await asyncio.sleep(beat_ms / 1000)

    def _look(self, loop: asyncio.AbstractEventLoop, now_ms: int) -> bool:
        """Check the expiry times and start the jobs that are due; return False on a read error."""
        self._added = count_added()
        self._wanted.clear()
        try:
            with ReadSnapshot(self._data) as snapshot:
                first, has_ttl_keys = first_expiries(snapshot), has_expiry_times(snapshot)
        except RegattaError as error:
            if str(error) != self._problem:
                self._problem = str(error)
                log.warning("expiry is suspended: cannot read expiry times: %s", error)
            return False
        self._problem = ""
        replicas = self._driver.handler.by_group
        found = {
            group: Expiries(first_ms, replicas[group].core.leader)
            for group, (_, first_ms) in first.items()
            if group in replicas and not self._is_followed(group)
        }
        self._passes_over = len(found) < len(first) or (has_ttl_keys and not found)
        jobs = self.decisions.look(now_ms, self._cluster(), found)
        self._file.note(self._alive())
        if self._driver.other_nodes:
            self._driver.conditions.own.made_up_ms = self.decisions.led_made_up_ms
        for job in jobs:
            table = replicas[job.group], first[job.group][0]
            self._begin(loop, self._do(TableLog(self._driver, self._data, self._pace, *table), job))
        return True

    def _alive(self) -> Alive:
        cluster = self._time.clock
        return Alive(self.decisions.alive_ms, cluster.offset_ms, cluster.steady_ms)

    def _cluster(self) -> ClusterView:
        others = self._driver.other_nodes
        reachable = {self._node, *filter(self._driver.is_reachable, others)}
        time, reported_ms = self._time, self._driver.conditions.made_up_ms if others else {}
        return ClusterView(
            self._node, reachable, 1 + len(others), time.ahead_ms, time.is_sure, reported_ms
        )

    async def _do(self, table_log: TableLog, job: ExpiryJob) -> None:
        is_done = False
        try:
            with suppress(RegattaError, TimeoutError):  # the next check retries
                is_done = await expire(table_log, self.decisions, job)
        finally:
            self.decisions.end(job, is_done=is_done)
            self.expired_count += table_log.counts[Command.EXPIRE]
        moved_count = table_log.counts[Command.TOUCH_BATCH]
        if job.outage is not None and moved_count:
            log.info(
                "group %d: keys could not be renewed for %s: extended the expiry time of %d keys",
                *(job.group, job.outage, moved_count),
            )
