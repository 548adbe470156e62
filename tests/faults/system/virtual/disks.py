"""Does the work of a node's log thread, data thread and page loader, after random delays.

The files are real. What the threads had not written when a node is killed is lost.
"""

import os
import random
import select
import string
import threading
import time
from collections import defaultdict
from collections.abc import Callable
from types import SimpleNamespace

from regatta.cluster.replica import driver
from regatta.storage import PageLoader
from regatta.storage.threads import StorageThreads
from tests.faults.system.observer import Observer
from tests.faults.system.states import Sighting
from tests.faults.system.virtual.scheduler import Process, Scheduler, latency_s

WRITE_S = 0.0003
READ_S = 0.001
LOG_LATE_S_MAX = 0.05  # from the journal to LMDB


class Disk:
    """The storage threads of one node."""

    def __init__(
        self, process: Process, storage: StorageThreads, observer: Observer, writers: set[str]
    ) -> None:
        """*writers* are the nodes of the cluster that have a table which is not followed."""
        self._process, self._observer, self._writers = process, observer, writers
        self._log, self._machine = storage.log, storage.machine
        self._is_writing = self._is_copying = self._is_closed = False
        self._checkpointers = {
            part: threading.Thread(target=part.run)
            for part in (storage.log_checkpointer, storage.checkpointer)
        }
        for thread in self._checkpointers.values():
            thread.start()
        process.after_callback = self._notice_work
        observer.look()

    def _notice_work(self) -> None:
        if not self._is_writing and (
            self._log.has_input or self._machine.has_input or self._machine.has_work
        ):
            self._is_writing = True
            self._process.call_later(latency_s(WRITE_S), self._write)

    def _write(self) -> None:
        self._is_writing = False
        if self._is_closed:
            return
        if self._log.has_input and not self._is_copying:
            self._is_copying = True
            self._process.call_later(random.uniform(0, LOG_LATE_S_MAX), self._copy_journal)
        self._log.take_input()  # first, because the data thread may wait for the log
        self._machine.take_input()
        while self._machine.has_work and random.random() < 0.9:
            self._apply()
        self._process.call_soon(run_readers, self._process)

    def _apply(self) -> None:
        """Apply one entry, or several if all states that they lead to have been seen elsewhere."""
        self._machine.write_batch(bool(self._writers) or not self._observer.only_follows)
        self._observer.look()
        if self._observer.accepts_writes:
            self._writers.add(self._process.host)
        else:
            self._writers.discard(self._process.host)

    def _copy_journal(self) -> None:
        self._is_copying = False
        while self._log.has_work and not self._log.failure:
            self._log.write_batch(False)

    def close(self) -> bool:
        self._is_closed, self._process.after_callback = True, None
        for writer in self._log, self._machine:
            writer.close()
            writer.take_input()
        self._copy_journal()
        while self._machine.done < self._machine.queued and not self._machine.failure:
            self._apply()
        for part, thread in self._checkpointers.items():
            part.close()
            thread.join()
        return True


def readable(descriptors) -> list[int]:
    poll = select.poll()
    for descriptor in descriptors:
        poll.register(descriptor, select.POLLIN)
    return [descriptor for descriptor, _ in poll.poll(0)]


def run_readers(process: Process) -> None:
    for descriptor in readable(process.readers):
        process.readers[descriptor]()


class StartupPoll:
    """The select.poll with which a starting node waits for its disk."""

    def register(self, descriptor: int, _events: int) -> None:
        self._descriptors = [descriptor]

    def poll(self, timeout_ms: int) -> list[int]:
        until_s = time.monotonic() + timeout_ms / 1000
        while not readable(self._descriptors) and time.monotonic() < until_s:
            time.sleep(WRITE_S)
        return readable(self._descriptors)


def install(scheduler: Scheduler, report: Callable[[Sighting], None]) -> None:
    eventfd_write, writers = os.eventfd_write, defaultdict[str, set[str]](set)

    def wake(descriptor: int, value: int) -> None:
        eventfd_write(descriptor, value)
        scheduler.current.call_soon(run_readers, scheduler.current)

    def start(storage: StorageThreads) -> None:
        process = scheduler.current
        observer = Observer(storage.machine.environment, report)
        disk = Disk(process, storage, observer, writers[process.host.rstrip(string.digits)])
        storage.close = lambda: process.run_in_executor(None, disk.close)

    def flush_later(loader: PageLoader) -> None:
        process = scheduler.current

        def load() -> None:
            loader.flush()
            while loader.load_some():
                run_readers(process)

        process.call_later(latency_s(READ_S), load)

    os.eventfd_write, StorageThreads.start = wake, start
    PageLoader.start_threads, PageLoader.flush_soon = lambda _: None, flush_later
    driver.select = SimpleNamespace(poll=StartupPoll, POLLIN=select.POLLIN)
