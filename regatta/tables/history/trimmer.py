"""Keeps the history of a node's tables within their retention and the node's byte budget.

The trimmer only decides; the data thread deletes. It looks at a table when that was written, or
when its oldest change is due, so idle tables cost nothing. History that an undo point needs
outlasts the retention, and is the last to go when the budget is exceeded.
"""

import asyncio
import heapq
import logging
import math
from collections.abc import Awaitable, Callable, Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from typing import NamedTuple

from regatta.base import limits
from regatta.base.errors import DataLoss, RegattaError, ResourceExhausted, StartError
from regatta.base.printable import table_name
from regatta.storage import ReadSnapshot, StateMachine, TableState
from regatta.storage._env import Environment
from regatta.storage._history_reads import history_usage, names_with_ended_eras
from regatta.storage._scrub import ScrubFinding
from regatta.storage.disk_reserve import FreeSpace
from regatta.storage.eras import HISTORY_OFF, HistoryUsage
from regatta.tables.history import undo_points
from regatta.tables.history.damaged_eras import damaged_eras
from regatta.tables.history.holds import NO_HOLD, Holds
from regatta.tables.history.protected_eras import Stretch, TrimPlan, protected_eras, trim_plan
from regatta.tables.history.timeline import Timeline

log = logging.getLogger("regatta.history")

idle_interval_s = 1.0  # for the retention and the free disk space
poll_s = 0.005  # while the data thread trims
tables_per_iteration = 100  # of the event loop
spare_share = 1 / 32  # of the budget is freed in addition, so that trimming happens in larger steps
late_share, late_ms_max = 0.01, 60_000  # likewise, how long after its retention a change may stay

# Waits, for up to that many seconds, until this node has the newest catalogue.
Refresh = Callable[[float], Awaitable[None]]


@dataclass(frozen=True, slots=True)
class HistoryBounds:
    """The settings of a node."""

    retention_s: float = limits.history_retention_s_default  # 0 for no history
    bytes_max: int = limits.history_bytes_default

    def retention_ms(self, option: int) -> int:
        """Return the retention of a table with that option; 0 if its history is off."""
        return 0 if option == HISTORY_OFF else option or math.ceil(self.retention_s * 1000)


class RetainedHistory(NamedTuple):
    """The history of a table name."""

    usage: HistoryUsage
    group: int
    retention_ms: int
    protected: int  # the revision of its oldest undo point, or NO_HOLD
    plan: TrimPlan

    @property
    def due_ms(self) -> int:
        """When its oldest change is trimmed."""
        late_ms = min(int(self.retention_ms * late_share), late_ms_max)
        return self.usage.oldest_ms and self.usage.oldest_ms + self.retention_ms + late_ms


class HistoryTrimmer:
    """Trims the history of all tables. Call its methods on the event loop's thread."""

    def __init__(
        self,
        data: Environment,
        machine: StateMachine,
        space: FreeSpace,
        now_ms: Callable[[], int],
        bounds: HistoryBounds,
    ) -> None:
        """Call it before the data thread starts. *space* is that of the data's disk."""
        self._data, self._machine, self._space, self.now_ms = data, machine, space, now_ms
        self.bounds = bounds
        self.holds = Holds(data, machine, self.is_off, self._on_release)
        self.protecting = asyncio.Lock()  # held while this node adds an undo point
        self.points: dict[bytes, list[undo_points.UndoPoint]] = {}  # replaced when they change
        self.heard_points: list[undo_points.UndoPoint] = []  # those of the leader cluster
        self.has_heard_points = asyncio.Event()  # the catalogue may lack some of them
        self._points_record, self._points_until_ms = b"", math.inf
        self._kept: dict[bytes, RetainedHistory] = {}
        self._due: list[tuple[int, bytes]] = []  # a heap; it may have outdated entries
        self._stale: set[bytes] = set()  # names to look at again
        self._wake = asyncio.Event()
        self._task: asyncio.Task[None] | None = None
        self._step_count = self._abandoned_count = 0
        self.byte_count = 0
        self.evicted_bytes = 0  # trimmed before their time, since the start
        disk_bytes = data.disk_bytes()[1]
        self._bytes_max = min(bounds.bytes_max, int(disk_bytes * limits.history_disk_share))
        self._margin_bytes = min(
            limits.history_disk_margin_bytes_max, int(disk_bytes * limits.history_disk_margin_share)
        )
        machine.keep_history(bounds.retention_s > 0)
        self.budget = self._bytes_max
        self.load_points()

    def start(self, loop: asyncio.AbstractEventLoop, names: list[bytes], refresh: Refresh) -> None:
        """Start trimming; *names* are those of the existing tables."""
        self._stale.update(names)
        with suppress(DataLoss), ReadSnapshot(self._data) as snapshot:
            self._stale.update(names_with_ended_eras(snapshot))
        self._task = loop.create_task(self._run(refresh))

    async def close(self) -> None:
        """Stop trimming."""
        self.holds.close()
        if self._task is not None:
            self._task.cancel()
            await asyncio.gather(self._task, return_exceptions=True)

    def look_soon(self) -> None:
        """Note that the data thread has committed a batch."""
        self._wake.set()

    def is_off(self, table: TableState) -> bool:
        """Return whether a table keeps no history."""
        return not self.bounds.retention_ms(table.meta.options.history_retention_ms)

    @property
    def protectable_bytes(self) -> int:
        """The part of the budget that undo points may reserve."""
        return int(self.budget * (1 - spare_share))

    def bytes_to_keep(self, *, is_all_needed: bool) -> int:
        """Return the disk space below which the protected history, or else any, is trimmed."""
        protected = map(self._protected_bytes, self.points.keys() & self._kept.keys())
        needed_bytes = self.byte_count if is_all_needed else sum(protected)
        budget = max(math.ceil(needed_bytes / (1 - spare_share)), limits.history_bytes_min)
        return max(self._margin_bytes + budget - self.byte_count, 0) if needed_bytes else 0

    def _protected_bytes(self, name: bytes) -> int:
        """Estimate how much of a table's history its undo points need."""
        kept, expected_bytes = (
            self._kept[name],
            sum(point.byte_count for point in self.points[name]),
        )
        total_bytes = kept.usage.byte_count
        return max(total_bytes - kept.plan.spare_bytes, min(expected_bytes, total_bytes))

    def hear_points(self, points: Iterable[undo_points.UndoPoint]) -> None:
        """Keep the leader cluster's points from now on, unless they exceed this node's budget."""
        now_ms = self.now_ms()
        latest_ms = now_ms + int(1000 * limits.undo_heard_s_max)
        accepted = (
            point._replace(until_ms=min(point.until_ms, latest_ms))
            for point in points
            if point.byte_count <= self._bytes_max
        )
        heard = undo_points.merged(self.heard_points, accepted, now_ms)
        if heard != self.heard_points:
            self.heard_points, self._points_until_ms = heard, 0
            self.load_points()
            self.has_heard_points.set()

    def load_points(self) -> None:
        """Note the undo points that were added or have expired."""
        record, now_ms = self._points_record, self.now_ms()
        with suppress(RegattaError), ReadSnapshot(self._data) as snapshot:
            record = snapshot.undo_points()
        if record != self._points_record or now_ms >= self._points_until_ms:
            points = undo_points.merged(undo_points.read(record), self.heard_points, now_ms)
            old, new = self.points, undo_points.by_name(points, now_ms)
            self._stale.update(name for name in old | new if old.get(name) != new.get(name))
            self.points, self._points_record = new, record
            self._points_until_ms = min(
                (point.until_ms for some in new.values() for point in some), default=math.inf
            )
        self._set_budget(self.budget)

    def on_damage_found(self, finding: ScrubFinding) -> None:
        """Give up the history that is damaged. Runs on the scrubber's thread."""
        if self._task is not None:
            eras = [] if finding.in_history else damaged_eras(self._data)
            self._task.get_loop().call_soon_threadsafe(self._give_up, finding.in_history, eras)

    def _give_up(self, everything: bool, eras: list[tuple[bytes, int]]) -> None:
        if everything:
            self._machine.abandon_history()
        for name, last in eras:
            self._queue(0, name, NO_HOLD, last + 1)
        self._machine.flush()
        self._wake.set()

    def _on_release(self, name: bytes) -> None:
        if name in self._kept:
            self._stale.add(name)
            self._wake.set()

    async def _run(self, refresh: Refresh) -> None:
        while True:
            self._wake.clear()
            try:
                await self._trim(refresh)
            except RegattaError as error:
                log.debug("cannot trim the history: %s", error)
            is_over = self.byte_count > self.budget
            await asyncio.sleep(poll_s if is_over else limits.history_trim_interval_s)
            is_needed = self._kept or self._stale or self.budget < self._bytes_max
            try:
                async with asyncio.timeout(idle_interval_s if is_needed else None):
                    await self._wake.wait()
            except TimeoutError:  # a single node only measures its disk for writes
                with suppress(OSError, RegattaError, StartError):
                    self._space.measure(0)

    async def _trim(self, refresh: Refresh) -> None:
        await self._measure()
        spare_bytes = self.byte_count + self._unused_bytes
        self._set_budget(
            min(self._bytes_max, spare_bytes) if self._space.is_tight else self._bytes_max
        )
        if self.byte_count <= self.budget and not (self._due and self._due[0][0] <= self.now_ms()):
            return
        # A replica may apply a change before the catalogue's entry that protects it.
        await refresh(limits.undo_learn_s_max)
        await self._measure()
        step_count = self._step_count
        self._trim_to_budget()
        self._trim_due()
        if self._step_count > step_count:
            self._machine.flush()
            while self._machine.trim_count < self._step_count:
                await asyncio.sleep(poll_s)
            await self._measure()

    @property
    def _unused_bytes(self) -> int:
        """The disk space above the margin."""
        # A copy of a table is rejected before it reaches the margin, so it never costs history.
        return self._space.spare_bytes + self._space.set_aside_bytes - self._margin_bytes

    def _set_budget(self, budget: int) -> None:
        self.budget = budget if budget >= limits.history_bytes_min else 0
        # Writes continue while the trimmer is waiting, so the data thread's own limit is higher.
        slack = min(limits.history_trim_steps_max * limits.history_trim_bytes, self._margin_bytes)
        # A protected change must be recorded even if older history has not made room yet.
        expected = (point.byte_count for some in self.points.values() for point in some)
        spare_bytes = max(self._unused_bytes - self.budget, 0)
        slack += min(max(expected, default=0), self.budget, spare_bytes)
        self._machine.limit_history(self.budget and self.budget + slack)

    # Measuring.

    async def _measure(self) -> None:
        if self._machine.abandoned_count > self._abandoned_count:
            self._abandoned_count = self._machine.abandoned_count
            log.error("the history of this node is damaged, and starts over; no key is lost")
        self.load_points()
        names, self._stale = list(self._stale | self._machine.take_touched()), set()
        for begin in range(0, len(names), tables_per_iteration):
            try:
                with ReadSnapshot(self._data) as snapshot:
                    for name in names[begin : begin + tables_per_iteration]:
                        self._update(snapshot, name)
            except ResourceExhausted:  # all reader slots are in use
                self._stale.update(names[begin:])
                raise
            await asyncio.sleep(0)

    def _update(self, snapshot: ReadSnapshot, name: bytes) -> None:
        old, new = self._kept.pop(name, None), self._load(snapshot, name)
        self.byte_count += (new.usage.byte_count if new else 0) - (
            old.usage.byte_count if old else 0
        )
        if new is None:
            return
        self._kept[name] = new
        if old is None or old.due_ms != new.due_ms or new.due_ms <= self.now_ms():
            heapq.heappush(self._due, (new.due_ms, name))
        if len(self._due) > 2 * len(self._kept) + tables_per_iteration:
            self._due = sorted((kept.due_ms, name) for name, kept in self._kept.items())

    def _load(self, snapshot: ReadSnapshot, name: bytes) -> RetainedHistory | None:
        try:
            timeline, usage = Timeline(snapshot, name), history_usage(snapshot, name)
            retention_ms = self.bounds.retention_ms(timeline.retention_option)
            if timeline.remnant:
                retention_ms = 0  # only what is protected stays
            eras = protected_eras(timeline, self._points_of(timeline))
            plan = usage and trim_plan(timeline, usage, eras)
        except DataLoss:  # the scrub deals with it
            return None
        if timeline.table is not None:
            self.holds.clear_stale(timeline.table)
        protected = eras[0].revision if eras else NO_HOLD
        return (
            usage and plan and RetainedHistory(usage, timeline.group, retention_ms, protected, plan)
        )

    def _points_of(self, timeline: Timeline) -> list[undo_points.UndoPoint]:
        """Return the points of a name, except those that ended with switching its history off."""
        points, option = self.points.get(timeline.name, []), timeline.retention_option
        if not points or timeline.remnant or self.bounds.retention_ms(option):
            return points
        if option != HISTORY_OFF:  # the node's default does not apply to a deleted table's setting
            for ended in timeline.deletions():
                if self.bounds.retention_ms(ended.options.history_retention_ms):
                    return [point for point in points if point.revision <= ended.last]
        return []

    # Deciding.

    def _trim_to_budget(self) -> None:
        if self.byte_count <= self.budget:
            return
        plans = {name: kept.plan for name, kept in self._kept.items()}
        spares = {name: plan.spare for name, plan in plans.items() if plan.spare}
        sizes = {name: plans[name].spare_bytes for name in spares}
        for name, share in shares_of(self.byte_count - self.protectable_bytes, sizes):
            self._evict(name, spares[name], share)
        if not spares:  # the table that has outgrown its reservation most loses its oldest point
            _, stretch, name = max(
                (*resort, name) for name, plan in plans.items() for resort in plan.last_resorts
            )
            log.warning(
                "the history budget is used up: table %s can no longer be rolled back to its "
                "protected revision %d",
                *(table_name(name), stretch.first),
            )
            self._evict(name, stretch, self.byte_count - self.budget)

    def _evict(self, name: bytes, stretch: Stretch, share: int) -> None:
        group, step_bytes = self._kept[name].group, limits.history_trim_bytes
        share = min(share, stretch.step_bytes, limits.history_trim_steps_max * step_bytes)
        self.evicted_bytes += share
        for freed in range(0, share, step_bytes):
            size = min(step_bytes, share - freed)
            self._machine.trim_history(
                group, name, 0, NO_HOLD, size, stretch.first, stretch.protected
            )
            self._step_count += 1

    def _trim_due(self) -> None:
        now_ms, names = self.now_ms(), set()
        while self._due and self._due[0][0] <= now_ms:
            names.add(heapq.heappop(self._due)[1])
        for name in names & self._kept.keys():
            kept = self._kept[name]
            held = min(self.holds.oldest(name), kept.protected)
            if kept.due_ms > now_ms or (kept.due_ms and kept.usage.oldest_revision >= held):
                continue
            before_ms = max(now_ms - kept.retention_ms, 0) if kept.retention_ms else NO_HOLD
            step_count = 1 + kept.usage.byte_count // limits.history_trim_bytes
            for _ in range(min(step_count, limits.history_trim_steps_max)):
                self._queue(kept.group, name, before_ms, held)

    def _queue(self, group: int, name: bytes, before_ms: int, held: int) -> None:
        self._machine.trim_history(group, name, before_ms, held, 0)
        self._step_count += 1


def shares_of(excess: int, sizes: dict[bytes, int]) -> Iterator[tuple[bytes, int]]:
    """Yield how much each table gives up, if the largest ones are cut down to a common size."""
    largest = sorted(sizes, key=sizes.__getitem__, reverse=True)
    total = level = 0
    for count, name in enumerate(largest, 1):
        total += sizes[name]
        level = max(total - excess, 0) // count
        if count == len(largest) or level >= sizes[largest[count]]:
            break
    for name in largest:
        if sizes[name] <= level:
            return
        yield name, sizes[name] - level
