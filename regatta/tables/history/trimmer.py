"""Keeps the history of a node's tables within their retention and the node's byte budget.

The trimmer only decides; the data thread deletes. It looks at a table when that was written, or
when its oldest change is due, so idle tables cost nothing.
"""

import asyncio
import heapq
import logging
import math
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from typing import NamedTuple

from regatta.base import limits
from regatta.base.errors import DataLoss, RegattaError, ResourceExhausted, StartError
from regatta.storage import ReadSnapshot, StateMachine, TableState
from regatta.storage._env import Environment
from regatta.storage._history_reads import history_usage, names_with_ended_eras
from regatta.storage._scrub import ScrubFinding
from regatta.storage.disk_reserve import FreeSpace
from regatta.storage.eras import HISTORY_OFF, HistoryUsage
from regatta.tables.history.damaged_eras import damaged_eras
from regatta.tables.history.holds import NO_HOLD, Holds
from regatta.tables.history.timeline import Timeline

log = logging.getLogger("regatta.history")

idle_interval_s = 1.0  # for the retention and the free disk space
poll_s = 0.005  # while the data thread trims
tables_per_iteration = 100  # of the event loop
spare_share = 1 / 32  # of the budget is freed in addition, so that trimming happens in larger steps
late_share, late_ms_max = 0.01, 60_000  # likewise, how long after its retention a change may stay


@dataclass(frozen=True, slots=True)
class HistoryBounds:
    """The settings of a node."""

    retention_s: float = limits.history_retention_s_default  # 0 for no history
    bytes_max: int = limits.history_bytes_default

    def retention_ms(self, option: int) -> int:
        """Return the retention of a table with that option; 0 if its history is off."""
        return 0 if option == HISTORY_OFF else option or math.ceil(self.retention_s * 1000)


class Kept(NamedTuple):
    """The history of a table name."""

    usage: HistoryUsage
    group: int
    retention_ms: int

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
        self._data, self._machine, self._space, self._now_ms = data, machine, space, now_ms
        self.bounds = bounds
        self.holds = Holds(data, machine, self.is_off, self._on_release)
        self._kept: dict[bytes, Kept] = {}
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
        self._set_budget(self._bytes_max)

    def start(self, loop: asyncio.AbstractEventLoop, names: list[bytes]) -> None:
        """Start trimming; *names* are those of the existing tables."""
        self._stale.update(names)
        with suppress(DataLoss), ReadSnapshot(self._data) as snapshot:
            self._stale.update(names_with_ended_eras(snapshot))
        self._task = loop.create_task(self._run())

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

    def on_damage_found(self, finding: ScrubFinding) -> None:
        """Give up the history that is damaged. Runs on the scrubber's thread."""
        if self._task is not None:
            eras = [] if finding.in_history else damaged_eras(self._data)
            self._task.get_loop().call_soon_threadsafe(self._give_up, finding.in_history, eras)

    def _give_up(self, everything: bool, eras: list[tuple[bytes, int]]) -> None:
        if everything:
            self._machine.abandon_history()
        for name, last in eras:
            self._queue(0, name, NO_HOLD, last + 1, 0)
        self._machine.flush()
        self._wake.set()

    def _on_release(self, name: bytes) -> None:
        if name in self._kept:
            self._stale.add(name)
            self._wake.set()

    async def _run(self) -> None:
        while True:
            self._wake.clear()
            try:
                await self._trim()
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

    async def _trim(self) -> None:
        await self._measure()
        room_bytes = self.byte_count + self._space.room_bytes - self._margin_bytes
        self._set_budget(
            min(self._bytes_max, room_bytes) if self._space.is_tight else self._bytes_max
        )
        step_count = self._step_count
        self._trim_to_budget()
        self._trim_due()
        if self._step_count > step_count:
            self._machine.flush()
            while self._machine.trim_count < self._step_count:
                await asyncio.sleep(poll_s)
            await self._measure()

    def _set_budget(self, budget: int) -> None:
        self.budget = budget if budget >= limits.history_bytes_min else 0
        # Writes continue while the trimmer is waiting, so the data thread's own limit is higher.
        slack = min(limits.history_trim_steps_max * limits.history_trim_bytes, self._margin_bytes)
        self._machine.limit_history(self.budget and self.budget + slack)

    # Measuring.

    async def _measure(self) -> None:
        if self._machine.abandoned_count > self._abandoned_count:
            self._abandoned_count = self._machine.abandoned_count
            log.error("the history of this node is damaged, and starts over; no key is lost")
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
        if old is None or old.due_ms != new.due_ms or new.due_ms <= self._now_ms():
            heapq.heappush(self._due, (new.due_ms, name))
        if len(self._due) > 2 * len(self._kept) + tables_per_iteration:
            self._due = sorted((kept.due_ms, one) for one, kept in self._kept.items())

    def _load(self, snapshot: ReadSnapshot, name: bytes) -> Kept | None:
        try:
            timeline, usage = Timeline(snapshot, name), history_usage(snapshot, name)
            retention_ms = self.bounds.retention_ms(timeline.retention_option)
        except DataLoss:  # the scrub deals with it
            return None
        if timeline.table is not None:
            self.holds.clear_stale(timeline.table)
        return usage and Kept(usage, timeline.group, retention_ms)

    # Deciding.

    def _trim_to_budget(self) -> None:
        if self.byte_count <= self.budget:
            return
        excess = self.byte_count - int(self.budget * (1 - spare_share))
        sizes = {name: kept.usage.byte_count for name, kept in self._kept.items()}
        for name, share in shares_of(excess, sizes):
            kept, step_bytes = self._kept[name], limits.history_trim_bytes
            share = min(share, kept.usage.step_bytes, limits.history_trim_steps_max * step_bytes)
            self.evicted_bytes += share
            for freed in range(0, share, step_bytes):
                self._queue(kept.group, name, 0, NO_HOLD, min(step_bytes, share - freed))

    def _trim_due(self) -> None:
        now_ms, names = self._now_ms(), set()
        while self._due and self._due[0][0] <= now_ms:
            names.add(heapq.heappop(self._due)[1])
        for name in names & self._kept.keys():
            kept, held = self._kept[name], self.holds.oldest(name)
            if kept.due_ms > now_ms or (kept.due_ms and kept.usage.oldest_revision >= held):
                continue
            before_ms = max(now_ms - kept.retention_ms, 0) if kept.retention_ms else NO_HOLD
            step_count = 1 + kept.usage.byte_count // limits.history_trim_bytes
            for _ in range(min(step_count, limits.history_trim_steps_max)):
                self._queue(kept.group, name, before_ms, held, 0)

    def _queue(self, group: int, name: bytes, before_ms: int, held: int, free_bytes: int) -> None:
        self._machine.trim_history(group, name, before_ms, held, free_bytes)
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
