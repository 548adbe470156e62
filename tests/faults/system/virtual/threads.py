"""Replaces threads with greenlets, which the scheduler runs on virtual time.

Conditions, events, queues and futures are all built on the lock, so they need no replacement. A
thread runs until it blocks: races between two bytecodes are out of reach.
"""

import asyncio
import queue
import threading
import time
from collections import deque
from collections.abc import Callable, Coroutine
from typing import Any

import greenlet

from tests.faults.system.virtual.scheduler import Process, Scheduler, latency_s

HANDOFF_S = 0.0001  # to or from a thread of an executor

blocked: set["GreenThread"] = set()  # a greenlet without a reference would be unwound


class GreenThread(greenlet.greenlet):
    """A thread of a process, which starts after a delay."""

    main = greenlet.getcurrent()

    def __init__(self, process: Process, job: Callable[[], object], delay_s: float = 0.0) -> None:
        super().__init__(job, self.main)
        self.process = process
        self._timer = process.call_later(delay_s, self._run)

    def block(self, timeout_s: float | None = None) -> None:
        """Let others run until `wake`, or until the timeout."""
        if timeout_s is not None:
            self._timer = self.process.call_later(timeout_s, self._run)
        blocked.add(self)
        self.main.switch()
        blocked.discard(self)

    def wake(self, *_: object) -> None:
        self._timer.cancel()
        self._timer = self.process.call_soon(self._run)

    def _run(self) -> None:
        asyncio._set_running_loop(None)
        self.switch()


def current() -> GreenThread:
    thread = greenlet.getcurrent()
    if not isinstance(thread, GreenThread):
        raise RuntimeError("an event loop would block")
    return thread


def result_of(work: Coroutine) -> Any:
    """Block the calling thread until its process has run a coroutine."""
    thread = current()
    task = thread.process.create_task(work)
    task.add_done_callback(thread.wake)
    thread.block()
    return task.result()


class Lock:
    """A threading.Lock."""

    def __init__(self) -> None:
        self._is_locked = False
        self._waiters: deque[GreenThread] = deque()

    def acquire(self, blocking: bool = True, timeout: float = -1) -> bool:
        if not self._is_locked:
            self._is_locked = True
            return True
        if not blocking:
            return False
        self._waiters.append(thread := current())
        thread.block(None if timeout < 0 else timeout)
        if thread in self._waiters:
            self._waiters.remove(thread)
            return False
        return True

    def release(self, *_: object) -> None:
        if not self._is_locked:
            raise RuntimeError("release unlocked lock")
        if self._waiters:
            self._waiters.popleft().wake()  # it inherits the lock
        else:
            self._is_locked = False

    def locked(self) -> bool:
        return self._is_locked

    __enter__, __exit__ = acquire, release


def run_in_thread(process: Process, job: Callable[..., Any], *arguments: Any) -> asyncio.Future:
    """Do the work of an event loop's run_in_executor()."""
    future = process.create_future()

    def finish(resolve: Callable[[Any], None], outcome: object) -> None:
        if not future.cancelled():
            resolve(outcome)

    def run() -> None:
        if future.cancelled():
            return
        try:
            outcome = future.set_result, job(*arguments)
        except Exception as error:
            outcome = future.set_exception, error
        process.call_later(latency_s(HANDOFF_S), finish, *outcome)

    GreenThread(process, run, latency_s(HANDOFF_S))
    return future


def install(scheduler: Scheduler) -> None:
    """Replace the threads of this process for good."""

    def start(thread: Any) -> None:
        def run() -> None:
            try:
                thread.run()
            finally:
                thread.ended.set()

        thread.ended = threading.Event()
        GreenThread(scheduler.current, run)

    threading.Thread.start = start
    threading.Thread.__hash__ = lambda thread: hash(thread.name)  # a pool joins a set of them
    threading.Thread.join = lambda thread, timeout=None: thread.ended.wait(timeout)
    threading.Thread.is_alive = lambda thread: (
        hasattr(thread, "ended") and not thread.ended.is_set()
    )
    threading.Lock = threading._allocate_lock = Lock
    threading._time = queue.time = time.monotonic
    queue.SimpleQueue = queue._PySimpleQueue
    time.sleep = lambda seconds: current().block(seconds)
