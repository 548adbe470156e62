"""Virtual time for tests of timeouts, retries, elections and expiry.

`run()` is asyncio.run() with a clock that stands still while there is work to do, and then jumps to
the next timer. An hour passes in milliseconds, and a busy machine causes no timeout. Work includes
ready sockets, executor jobs, and threads that began within `run()` and are not asleep, such as a
node's storage threads. It does not include other processes. tests/README.md has the limits.
"""

import asyncio
import math
import selectors
import sys
import threading
import time
from collections.abc import Callable, Coroutine, Iterator
from contextlib import contextmanager
from typing import Any, TypeVar
from unittest.mock import patch

import regatta_client.clock
from regatta.base import clock
from regatta.server.net._protocol import Connection
from regatta.server.net._tls_transport import TlsTransport

__all__ = ["advance", "frozen", "run"]

START_NS = 100_000 * 10**9
YEARS_MAX = 100
BUSY_PAUSE_S = 0.0005

Result = TypeVar("Result")


def advance(seconds: float) -> None:
    """Move the virtual time forward; only within `frozen()`."""
    if not _is_frozen():
        raise RuntimeError("the clock is running: use the fixture frozen_time, or frozen()")
    if seconds < 0:
        raise ValueError(f"the clock cannot go back: {seconds} s")
    if clock.monotonic() + seconds > YEARS_MAX * 365 * 86_400:
        raise TimeoutError(f"{YEARS_MAX} years of virtual time have passed: a wait never ends")
    clock.set_virtual(clock.monotonic_ns() + math.ceil(seconds * 1e9))


def _is_frozen() -> bool:
    return regatta_client.clock.sleep is advance


@contextmanager
def frozen() -> Iterator[None]:
    """Stop the clock of the server's and the client's modules, until `advance()` moves it."""
    if _is_frozen():
        yield
        return
    clock.set_virtual(START_NS)
    try:
        with patch.multiple(regatta_client.clock, monotonic=clock.monotonic, sleep=advance):
            yield
    finally:
        clock.set_virtual(0)


def run(main: Coroutine[Any, Any, Result]) -> Result:
    """Run a coroutine on virtual time, and return its result."""
    # uvloop recognizes a buffered protocol by its methods, but asyncio calls isinstance().
    kinds = asyncio.BufferedProtocol, Connection, TlsTransport
    buffered = patch("asyncio.protocols.BufferedProtocol", kinds)
    with frozen(), buffered, asyncio.Runner(loop_factory=VirtualLoop) as runner:
        try:
            return runner.run(main)
        except BaseException:
            # After a hang, the traceback only shows the event loop.
            for task in asyncio.all_tasks(runner.get_loop()):
                task.print_stack(file=sys.stderr)
            raise


class VirtualLoop(asyncio.SelectorEventLoop):
    """An event loop that advances the virtual time instead of sleeping."""

    def __init__(self) -> None:
        self._job_count = 0
        self._older_threads = set(threading.enumerate())
        super().__init__(JumpingSelector(self._is_busy))

    def time(self) -> float:
        """Return the virtual time."""
        return clock.monotonic()

    def call_at(self, when: float, *args: Any, **options: Any) -> asyncio.TimerHandle:
        """Schedule a timer. After 194 days, asyncio would never run one for the present moment."""
        if when == self.time():
            when = math.nextafter(when, 0)
        return super().call_at(when, *args, **options)

    def run_in_executor(
        self, executor: Any, func: Callable[..., Result], *args: Any
    ) -> asyncio.Future[Result]:
        """Run a job in a thread; no time passes until it has returned or is cancelled."""
        job = super().run_in_executor(executor, func, *args)
        self._job_count += 1
        job.add_done_callback(self._end_job)
        return job

    async def shutdown_default_executor(self, timeout: float | None = None) -> None:
        """Wait for the executor's threads without a timeout, which would pass in virtual time."""
        await super().shutdown_default_executor()

    def _end_job(self, _job: object) -> None:
        self._job_count -= 1

    def _is_busy(self) -> bool:
        threads = set(threading.enumerate()) - self._older_threads
        return self._job_count > 0 or not are_asleep([thread.native_id for thread in threads])


class JumpingSelector(selectors.DefaultSelector):
    """A selector whose timeouts take no real time."""

    def __init__(self, is_busy: Callable[[], bool]) -> None:
        super().__init__()
        self._is_busy = is_busy

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        """Return the ready files, or advance the time by *timeout* if none can become ready."""
        if not timeout:
            return super().select(timeout)
        while self._is_busy():
            if ready := super().select(BUSY_PAUSE_S):
                return ready
        if not (ready := super().select(0)):
            # Pass the deadline, as real time does. Rounding must not leave a remainder to wait for.
            advance(timeout + 4 * math.ulp(clock.monotonic() + timeout))
        return ready


def are_asleep(thread_ids: list[int | None]) -> bool:
    """Return whether all these threads wait, and none of them was about to wake another one."""
    if None in thread_ids:  # a thread is starting
        return False
    try:
        before = [cpu_time_ns(each) for each in thread_ids]
        is_waiting = all(state(each) == b"S" for each in thread_ids)
        return is_waiting and before == [cpu_time_ns(each) for each in thread_ids]
    except OSError:  # a thread is exiting
        return False


def state(thread_id: int) -> bytes:
    """Return the kernel's letter for the state of a thread."""
    with open(f"/proc/self/task/{thread_id}/stat", "rb", buffering=0) as stat:
        return stat.read(128).rpartition(b")")[2].split()[0]


def cpu_time_ns(thread_id: int) -> int:
    """Return a thread's CPU time. Unlike pthread_getcpuclockid(), this is safe after it exits."""
    return time.clock_gettime_ns(~thread_id << 3 | 6)
