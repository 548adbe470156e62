"""Building blocks that an exception from a signal handler, such as Ctrl-C, leaves consistent.

Python runs handlers when a function begins, a loop repeats or a built-in function returns. It runs
none between assignments, or when a Python function returns to another.
"""

from collections import deque
from contextlib import suppress
from typing import TypeVar

from regatta_client.green import system_lock

Item = TypeVar("Item")


def take_first(queue: deque[Item]) -> Item:
    """Remove and return the first item. After popleft(), a handler could run and lose it."""
    item = queue[0]
    del queue[0]
    return item


class Wakeup:
    """Wakes a system thread, which then checks its condition. An Event could stay locked."""

    def __init__(self) -> None:
        self._lock = system_lock()
        self._lock.acquire()

    def send(self) -> None:
        """End the current wait, or the next one."""
        with suppress(RuntimeError):  # a wakeup is already pending
            self._lock.release()

    def wait(self, timeout_s: float | None = None) -> bool:
        """Return true after a wakeup, or false after the timeout."""
        return self._lock.acquire(timeout=-1 if timeout_s is None else max(timeout_s, 0.0))
