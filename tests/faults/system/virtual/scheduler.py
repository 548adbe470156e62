"""Runs many processes in one thread, on virtual time and in a reproducible order.

Each process has its own event loop, and all loops share one queue. A process is killed by never
running it again: none of its `finally` blocks runs, so its tasks must stay referenced, and the
garbage collector must be off. The real process therefore serves only one scenario.
"""

import asyncio
import heapq
import io
import itertools
import random
import sys
import traceback
from collections import deque
from collections.abc import Callable, Coroutine
from typing import Any

from regatta.base import clock

START_NS = 100_000 * 10**9
UNIX_START_NS = 1_800_000_000 * 10**9
ROUND_NS = 2_000  # each round of callbacks takes this long, so that a busy wait lets time pass

serial_numbers = itertools.count()


class Numbered:
    """Hashes by age instead of by address, so that sets have a reproducible order."""

    def __new__(cls, *arguments: Any, **options: Any) -> Any:
        self = super().__new__(cls)
        self.serial_number = next(serial_numbers)
        return self

    def __hash__(self) -> int:
        return self.serial_number


class Task(Numbered, asyncio.Task):
    pass


class Future(Numbered, asyncio.Future):
    pass


class Scheduler:
    """The clock, and the callbacks of all processes."""

    def __init__(self) -> None:
        self.now_ns = START_NS
        self.current: Process
        self.ready: deque[asyncio.Handle] = deque()
        self._timers: list[tuple[int, int, asyncio.Handle]] = []
        clock.set_virtual(START_NS, UNIX_START_NS)
        sys.set_asyncgen_hooks(finalizer=lambda one: self.current.create_task(one.aclose()))

    def schedule(self, when_s: float, handle: asyncio.Handle) -> None:
        due_ns = int(min(when_s, 1e9) * 1e9) + 1
        heapq.heappush(self._timers, (due_ns, next(serial_numbers), handle))

    def run(self, main: asyncio.Future) -> Any:
        """Run all processes until *main* is done, and return its result."""
        ready, timers = self.ready, self._timers
        while not main.done():
            self.now_ns = self.now_ns + ROUND_NS if ready else max(self.now_ns, timers[0][0])
            clock.set_virtual(self.now_ns)
            while timers and timers[0][0] <= self.now_ns:
                ready.append(heapq.heappop(timers)[2])
            for _ in range(len(ready)):
                handle = ready.popleft()
                if handle._cancelled:
                    continue
                process = handle._loop
                if process.is_paused:
                    process.postponed.append(handle)
                    continue
                self.current = process
                asyncio._set_running_loop(process)
                handle._run()
                if process.after_callback is not None:
                    process.after_callback()
        return main.result()


class Process(asyncio.BaseEventLoop):
    """A process and its event loop."""

    def __init__(self, scheduler: Scheduler, host: str, on_crash: Callable[[str], None]) -> None:
        self.scheduler, self.host, self._on_crash = scheduler, host, on_crash
        super().__init__()
        self.is_paused = self.is_dead = False
        self.postponed: list[asyncio.Handle] = []
        self.after_callback: Callable[[], None] | None = None
        self.at_exit: list[Callable[[], object]] = []  # what the kernel would clean up
        self.signal_handlers: dict[int, tuple] = {}
        self.readers: dict[int, Callable[[], None]] = {}  # only eventfds
        self.stdout = io.TextIOWrapper(io.BytesIO(), "utf-8", write_through=True)
        self.stderr = io.TextIOWrapper(io.BytesIO(), "utf-8", write_through=True)
        self._resume_count = 0
        self._tasks: set[asyncio.Task] = set()

    def kill(self) -> None:
        self.is_paused = self.is_dead = True
        while self.at_exit:
            self.at_exit.pop()()

    def resume(self) -> None:
        if not self.is_dead:
            self.is_paused, self._resume_count = False, self._resume_count + 1
            self.scheduler.ready.extend(self.postponed)
            self.postponed.clear()

    def crash(self, what: str, error: BaseException | None) -> None:
        self._on_crash(
            f"{self.host}: {what}: {error!r}\n{''.join(traceback.format_exception(error))}"
        )

    def time(self) -> float:
        return self.scheduler.now_ns / 1e9

    def is_running(self) -> bool:
        return True

    def call_soon(self, callback: Any, *args: Any, context: Any = None) -> asyncio.Handle:
        handle = asyncio.Handle(callback, args, self, context)
        self.scheduler.ready.append(handle)
        return handle

    call_soon_threadsafe = call_soon

    def call_at(self, when: float, callback: Any, *args: Any, context: Any = None) -> Any:
        handle = asyncio.TimerHandle(when, callback, args, self, context)
        self.scheduler.schedule(when, handle)
        return handle

    def create_future(self) -> asyncio.Future:
        return Future(loop=self)

    def create_task(self, coro: Coroutine, **options: Any) -> asyncio.Task:
        task = Task(coro, loop=self, **options)
        self._tasks.add(task)
        task.add_done_callback(self._end_task)
        return task

    def _end_task(self, task: asyncio.Task) -> None:
        self._tasks.discard(task)
        if task._log_traceback:  # without the garbage collector, asyncio may never report it
            self.call_later(5.0, self._check_retrieved, task, self._resume_count)

    def _check_retrieved(self, task: asyncio.Task, resume_count: int) -> None:
        if resume_count != self._resume_count:  # a paused process could not retrieve it
            self._end_task(task)
        elif task._log_traceback:
            self.crash("a task has failed", task.exception())

    def default_exception_handler(self, context: dict[str, Any]) -> None:
        if not self.is_dead:
            self.crash(context["message"].partition("(")[0], context.get("exception"))

    def add_signal_handler(self, sig: int, *call: Any) -> None:
        self.signal_handlers[sig] = call

    def add_reader(self, fd: int, callback: Callable[[], None]) -> None:
        self.readers[fd] = callback

    def remove_reader(self, fd: int) -> bool:
        return self.readers.pop(fd, None) is not None


def latency_s(usual_s: float) -> float:
    """Return a random duration, which now and then is much longer than usual."""
    return usual_s * (0.5 + random.random()) * (30 if random.random() < 0.02 else 1)
