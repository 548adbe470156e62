"""Threads that run long reads in time slices, so that all clients make progress."""

import asyncio
import logging
import threading
from collections import deque
from collections.abc import Callable, Hashable
from typing import Protocol

from regatta.base._scheduling import run_in_background
from regatta.storage._page_cache import thread_miss_count

log = logging.getLogger("regatta.engine")


class SlicedRead(Protocol):
    """A read that can run in time slices."""

    def work(self, slice_ns: int) -> bool:
        """Continue for *slice_ns* without the GIL; return whether the read is done."""


class ReadJob:
    """A job for the reader threads. A thread first calls *start*, which returns the read."""

    __slots__ = ("client", "done", "error", "has_missed", "loop", "start", "work")

    def __init__(self, client: Hashable, start: Callable[[], SlicedRead], done: Callable[[], None]):
        self.client = client
        self.start = start
        self.work: SlicedRead | None = None
        self.error: BaseException | None = None
        self.has_missed = False  # it has needed a page that was not cached
        self.loop = asyncio.get_running_loop()
        self.done = done  # called on the event loop


class ReaderThreads:
    """Threads that run slices of jobs, round-robin among clients and among each client's jobs."""

    def __init__(self, count: int, slice_s: float) -> None:
        self._slice_ns = int(slice_s * 1e9)
        self._changed = threading.Condition()
        # Waiting jobs by client; both clients and jobs are in round-robin order.
        self._queues: dict[Hashable, deque[ReadJob]] = {}
        self._is_closed = False
        # Start all threads now, since starting one later might fail.
        self._threads = [
            threading.Thread(target=self._run, name=f"regatta-read_{number}", daemon=True)
            for number in range(count)
        ]
        for thread in self._threads:
            thread.start()

    def add(self, job: ReadJob) -> None:
        """Queue *job*."""
        with self._changed:
            self._put(job)

    def remove(self, job: ReadJob) -> bool:
        """Remove *job*; return False if a thread is working on it, or it is done."""
        with self._changed:
            queue = self._queues.get(job.client)
            if queue is None or job not in queue:
                return False
            queue.remove(job)
            if not queue:
                del self._queues[job.client]
            return True

    def close(self) -> None:
        """Drop the queued jobs, and signal the threads to exit."""
        with self._changed:
            self._is_closed = True
            self._queues.clear()
            self._changed.notify_all()

    def join(self) -> None:
        """Wait until the threads have exited."""
        for thread in self._threads:
            thread.join()

    def _put(self, job: ReadJob) -> None:
        self._queues.setdefault(job.client, deque()).append(job)
        self._changed.notify()

    def _take(self) -> ReadJob | None:
        """Wait for the next job; return None after close()."""
        with self._changed:
            self._changed.wait_for(lambda: self._queues or self._is_closed)
            if self._is_closed:
                return None
            client, queue = next(iter(self._queues.items()))
            # The client's next turn is after all others.
            del self._queues[client]
            job = queue.popleft()
            if queue:
                self._queues[client] = queue
            return job

    def _run(self) -> None:
        run_in_background()
        while (job := self._take()) is not None:
            if self._is_done(job):
                self._report(job)
            else:
                with self._changed:
                    self._put(job)
            del job  # an idle thread must not retain the job's response buffer

    def _is_done(self, job: ReadJob) -> bool:
        miss_count = thread_miss_count()
        try:
            if job.work is None:
                job.work = job.start()
            return job.work.work(self._slice_ns)
        except BaseException as error:  # passed to the caller that waits for the job
            job.error = error
            return True
        finally:
            job.has_missed |= thread_miss_count() != miss_count

    def _report(self, job: ReadJob) -> None:
        try:
            job.loop.call_soon_threadsafe(job.done)
        except RuntimeError:
            log.debug("a read finished after its event loop was closed")
