"""Reads a table's changes for etcd watchers: once for all that are up to date, else for each."""

import asyncio
import logging
from collections.abc import Callable
from contextlib import aclosing

from regatta.base import limits
from regatta.base.errors import OutOfRange, RegattaError
from regatta.etcd._watchers import EtcdWatcher, EtcdWatchers
from regatta.etcd.callers import Caller
from regatta.etcd.first_events import FirstEvents
from regatta.etcd.key_space import KeySpace
from regatta.etcd.pb.rpc_pb2 import RangeRequest
from regatta.etcd.validation import NO_END
from regatta.pb.regatta_pb2 import WatchRequest
from regatta.storage import TableState
from regatta.storage.revision_floors import is_jump
from regatta.tables.engine import TableWatch, Timeline, newest_revision
from regatta.tables.history import wait_for_revision
from regatta.tables.history.continuation import has_line_ended
from regatta.tables.history.revisions import known_effects_begin, segment_after

log = logging.getLogger("regatta.etcd")

failure_pause_s = 0.05  # before the watchers of a failed reader continue on their own


class EventsLost(Exception):
    """A watcher cannot get all of its events. A new one can start at `revision`."""

    def __init__(self, revision: int) -> None:
        super().__init__(revision)
        self.revision = revision


class EventsTooLarge(EventsLost):
    """The events of a revision are known, but more than a node holds."""


def may_be_lost(table: TableState, revision: int) -> bool:
    """Return whether a revision after the last change may be one that a promotion has lost."""
    changed, newest = table.meta.key_space.changed, newest_revision(table)
    return changed < revision < newest and is_jump(changed, newest)


def is_possible(table: TableState, revision: int) -> bool:
    """Return whether a table can have a revision. grpc-proxy watches a higher one on purpose."""
    return revision <= max(limits.revision_floor_max, newest_revision(table))


def is_after_jump(table: TableState, revision: int) -> bool:
    """Return whether a table can reach a revision only through a restore or a promotion."""
    return is_possible(table, revision) and is_jump(newest_revision(table), revision)


class WatchHub:
    """The watchers that are up to date. One task reads the log for them while there are any."""

    def __init__(self, space: KeySpace) -> None:
        self._space = space
        self._watchers: EtcdWatchers | None = None  # while the task runs
        self._task: asyncio.Task[None] | None = None
        self._on_sent: set[Callable[[], None]] = set()
        self._catching_up = asyncio.Semaphore(limits.etcd_catch_ups_max)
        self._first_events = FirstEvents(space, self._watch)
        self.note_idle = self._first_events.note_idle

    def join(self, watcher: "LaggingWatcher", newest: int) -> bool:
        """Add a watcher unless it is behind; *newest* is a revision that the table has reached."""
        watcher.is_running = True
        if self._watchers is None:
            self._watchers = EtcdWatchers(min(watcher.revision, newest))
            self._task = asyncio.get_running_loop().create_task(self._run(self._watchers))
        return self._watchers.add(watcher)

    def leave(self, watcher: EtcdWatcher) -> None:
        """Remove a watcher if it has joined."""
        if self._watchers is not None:
            self._watchers.remove(watcher)

    def progress(self, changed: int, on_sent: Callable[[], None]) -> int | None:
        """Return the revision of the last change, at least *changed*, that all watchers were sent.

        If *changed* has not been sent yet, return None, and call *on_sent* after the next events.
        """
        watchers = self._watchers
        if watchers is None or changed <= watchers.sent_revision == watchers.revision:
            return max(changed, watchers.changed if watchers else 0)
        self._on_sent.add(on_sent)
        return None

    def close(self) -> None:
        """Stop reading."""
        if self._task is not None:
            self._task.cancel()

    async def _run(self, watchers: EtcdWatchers) -> None:
        try:
            watch = await self._watch(
                watchers.revision, NO_END, NO_END, prev_kv=True, is_running=True
            )
            while watchers.count:
                if watch.is_current and not watch.replica.failure:
                    await wait_for_revision(watch.replica, watch.replica.done + 1)
                await self._step(watch, watchers, is_shared=True)
                self._notify()
        except RegattaError:  # each watcher finds out by itself whether it can continue
            await asyncio.sleep(failure_pause_s)
        except Exception:
            log.exception("cannot read the changes for etcd watchers")
            await asyncio.sleep(failure_pause_s)
        finally:
            self._watchers = self._task = None
            watchers.release()
            self._notify()

    def _notify(self) -> None:
        while self._on_sent:
            self._on_sent.pop()()

    async def _watch(
        self, revision: int, key: bytes, range_end: bytes, *, prev_kv: bool, is_running: bool
    ) -> TableWatch:
        request = WatchRequest(table=self._space.name, key=key, range_end=range_end)
        request.since_revision, request.prev_kv, request.every_key = revision, prev_kv, True
        await self._space.open()
        watch = await self._space.engine.watch(request)
        watch.is_running = is_running
        watch.begin()
        return watch

    async def _step(self, watch: TableWatch, watchers: EtcdWatchers, *, is_shared: bool) -> bool:
        """Send the events of the next revisions. Returns False if they were too large to hold."""
        space, is_held, previous = self._space, True, watchers.revision
        while True:
            for response in await watch.next():
                is_held = watchers.take(response)
            if watch.complete_index is not None:
                break
            await asyncio.sleep(0)
        if is_shared and is_jump(previous, watch.revision):
            raise OutOfRange("a promotion has skipped revisions, at which watchers may wait")
        watchers.seal(watch.revision)
        while True:
            watchers.send(
                space.cluster_id, space.engine.node, space.term, limits.watch_deliveries_max
            )
            if watchers.sent_revision == watchers.revision and watch.is_current:
                return is_held
            await asyncio.sleep(0)
            if watchers.sent_revision == watchers.revision:
                return is_held

    # Watchers that are behind.

    async def catch_up(self, watcher: "LaggingWatcher", caller: Caller) -> bool:
        """Send a watcher some of the events that it lacks. Returns whether it has joined.

        Raises EventsLost.
        """
        is_new = not watcher.is_running and watcher.revision == watcher.start - 1
        try:
            return await self._catch_up(watcher)
        except EventsLost as lost:
            is_first = is_new and watcher.revision == watcher.start - 1
            if not is_first or isinstance(lost, EventsTooLarge):
                raise
            async with self._catching_up:
                if not await self._send_first(watcher, caller):
                    raise
            return False

    async def _send_first(self, watcher: "LaggingWatcher", caller: Caller) -> bool:
        """Send the events of a watcher's first revision, if a read may have just returned that."""
        space = self._space
        end = self._first_events.idle_end(watcher.group, watcher.start)
        if not end:
            return False
        keys = RangeRequest(key=watcher.key, range_end=watcher.range_end, revision=watcher.start)
        for source in self._first_events.sources(keys, end, caller, prev_kv=watcher.prev_kv):
            alone = EtcdWatchers(watcher.revision, compacted=watcher.compacted, is_shared=False)
            alone.add(watcher)
            try:
                async with aclosing(source):
                    async for changes in source:
                        if not alone.take(changes):
                            raise EventsTooLarge(watcher.start + 1)
                alone.seal(end)
                alone.send(space.cluster_id, space.engine.node, space.term, count_max=2)
            except OutOfRange:
                continue
            finally:
                alone.remove(watcher)
            watcher.revision, watcher.watch = end, None
            return True
        return False

    async def _catch_up(self, watcher: "LaggingWatcher") -> bool:
        await self._space.open()
        with self._space.engine.snapshot() as snapshot:
            table = self._space.state(snapshot)
            has_ended = has_line_ended(snapshot, table, watcher.index)
        watcher.index = table.applied_index
        changed, newest = table.meta.key_space.changed, newest_revision(table)
        is_waiting = watcher.start - 1 == watcher.revision > watcher.reached
        watcher.reached = newest
        if watcher.revision > newest and not is_waiting:  # the table has lost revisions
            raise EventsLost(changed + 1)
        if table.group != watcher.group or (has_ended and is_possible(table, watcher.revision)):
            raise EventsLost(changed + 1)
        is_doubtful = may_be_lost(table, watcher.revision)
        if watcher.revision >= changed and not is_doubtful:
            watcher.revision, watcher.watch = max(watcher.revision, newest), None
            return self.join(watcher, newest)
        alone = EtcdWatchers(watcher.revision, compacted=watcher.compacted, is_shared=False)
        try:
            async with self._catching_up:
                watch = watcher.watch = watcher.watch or await self._watch(
                    *(watcher.revision, watcher.key, watcher.range_end),
                    prev_kv=watcher.prev_kv,
                    is_running=watcher.is_running,
                )
                alone.add(watcher)
                if not await self._step(watch, alone, is_shared=False):
                    raise EventsTooLarge(alone.revision + 1)
        except OutOfRange:
            start = changed + 1 if is_doubtful else max(self._oldest_start(), watcher.revision + 2)
            raise EventsLost(start) from None
        finally:
            alone.remove(watcher)
        if not (watch.is_current and self.join(watcher, watch.revision)):
            return False
        watcher.watch = None
        return True

    def _oldest_start(self) -> int:
        """Return the lowest revision at which a watch can start."""
        space = self._space
        with space.engine.snapshot() as snapshot:
            table: TableState = space.state(snapshot)
            assert space.replica is not None
            begin = known_effects_begin(snapshot, space.replica, table)
            floor = Timeline(snapshot, space.name).oldest.floor
            segment = segment_after(snapshot, table, begin)
        changed, compacted = table.meta.key_space
        # The indexes of a followed table are not its revisions.
        logged = changed if segment.is_followed else begin + segment.offset
        return max(min(max(logged, floor) + 1, changed), compacted)


class LaggingWatcher(EtcdWatcher):
    """A watcher with the state that it needs whenever it is behind."""

    __slots__ = ("compacted", "group", "index", "is_running", "reached", "start", "watch")

    start: int  # as in its request
    compacted: int  # as of its creation
    group: int  # likewise; a table that was deleted and created again has another one
    index: int  # the table's, when the watcher was created or last behind
    reached: int  # the table's revision at that time
    is_running: bool  # it has been up to date
    watch: TableWatch | None  # its own reader of the log
