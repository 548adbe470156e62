"""Loads the pages that reads have missed, so that the event loop need not wait for the disk."""

import asyncio
import os
import threading
from array import array
from collections.abc import Callable, Hashable
from contextlib import suppress
from typing import NamedTuple, TypeVar

from regatta.base import limits
from regatta.base._scheduling import run_in_background
from regatta.base.errors import RegattaError
from regatta.storage._env import Environment
from regatta.storage._load_queue import COUNT_NUMBERS, LoadQueue, PageWaiter
from regatta.storage._read_snapshot import ReadSnapshot

T = TypeVar("T")


class DiskWaits(NamedTuple):
    """The counts of a loader."""

    read_count: int  # reads that were set aside
    total_ns: int  # how long they have waited


class TaskWaiter(PageWaiter):
    """A task that waits for pages. Its own timeout applies."""

    def __init__(self) -> None:
        self.loaded: asyncio.Future[None] = asyncio.get_running_loop().create_future()

    def resume(self) -> int:
        """Let the task continue."""
        if not self.loaded.done():
            self.loaded.set_result(None)
        return 0


class PageLoader(LoadQueue):
    """The threads that load pages for the reads of one event loop. Use it only on that loop."""

    def __init__(self, environment: Environment, counts: memoryview | None = None) -> None:
        """*counts* is memory for the numbers of DiskWaits, if another process reports them."""
        self._counts = memoryview(array("Q", [0] * COUNT_NUMBERS)) if counts is None else counts
        super().__init__(self._counts)
        self._environment = environment
        self._loop: asyncio.AbstractEventLoop | None = None
        self._threads: list[threading.Thread] = []
        self._timer: asyncio.TimerHandle | None = None
        self._checked_s = 0.0  # when the deadlines were last checked

    @property
    def waits(self) -> DiskWaits:
        """The counts so far. Thread-safe."""
        return DiskWaits(*self._counts)

    def start(self, loop: asyncio.AbstractEventLoop) -> None:
        """Start the threads. Reads must not be set aside before that."""
        self._loop = loop
        loop.add_reader(self.wake, self._on_loaded)
        self.start_threads()

    def start_threads(self) -> None:
        """Start all threads now, since starting one later might fail."""
        for number in range(limits.page_loader_threads):
            thread = threading.Thread(target=self._run, name=f"regatta-load_{number}", daemon=True)
            thread.start()
            self._threads.append(thread)

    async def stop(self) -> None:
        """Resume all reads, and wait until the threads no longer access the environment."""
        self.close()
        if self._timer is not None:
            self._timer.cancel()
        if self._loop is not None:
            self._loop.remove_reader(self.wake)
        if self._threads:
            await asyncio.to_thread(self._join)

    async def read(self, read: Callable[[ReadSnapshot], T], client: Hashable) -> T | None:
        """Call *read* on the event loop, each time with a new snapshot, until it misses no page.

        Returns None if a thread has to do the read instead. The result or error of an attempt that
        has missed a page is discarded, so *read* must not have other effects.
        """
        for number in range(limits.disk_waits_max + 1):
            self.begin_read()
            try:
                with ReadSnapshot(self._environment, self) as snapshot:
                    result = read(snapshot)
                if not self.has_missed:
                    return result
                del result
            except RegattaError:
                if not self.has_missed:
                    raise
            waiter = TaskWaiter()
            if number == limits.disk_waits_max or not self.add(waiter, id(client), number == 0):
                break
            await waiter.loaded
        return None

    def flush_soon(self) -> None:
        """Pass the reads of this iteration to the threads together."""
        assert self._loop is not None
        self._loop.call_soon(self.flush)

    def expire_at(self, deadline_s: float) -> None:
        """Call `expire_due` at that time, instead of any later one."""
        assert self._loop is not None
        if self._timer is not None:
            self._timer.cancel()
        earliest_s = self._checked_s + limits.disk_deadline_check_s_min
        self._timer = self._loop.call_at(max(deadline_s, earliest_s), self._on_deadline)

    def _on_deadline(self) -> None:
        assert self._loop is not None
        self._checked_s, self._timer = self._loop.time(), None
        self.expire_due()

    def _on_loaded(self) -> None:
        with suppress(BlockingIOError):
            os.eventfd_read(self.wake)
        self.resume_loaded()

    def _run(self) -> None:
        run_in_background()
        self.run()

    def _join(self) -> None:
        for thread in self._threads:
            thread.join()
