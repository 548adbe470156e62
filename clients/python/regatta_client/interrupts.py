"""Building blocks that an exception from a signal handler, such as Ctrl-C, leaves consistent.

Python runs handlers when a function begins, a loop repeats or a built-in function returns. It runs
none between assignments, or when a Python function returns to another.
"""

import threading
from _thread import RLock
from collections import deque
from contextlib import suppress
from operator import attrgetter, call
from typing import TYPE_CHECKING, TypeVar

from regatta_client.green import system_lock

Item = TypeVar("Item")


def take_first(queue: deque[Item]) -> Item:
    """Remove and return the first item. After popleft(), a handler could run and lose it."""
    item = queue[0]
    del queue[0]
    return item


class Mutex:
    """A lock for `with`. Python 3.14 can run a handler between a plain lock and its block."""

    def __init__(self, *, is_reentrant: bool = False) -> None:
        lock = threading.RLock() if is_reentrant else threading.Lock()
        self.acquire, self.release, self._exit = lock.acquire, lock.release, lock.__exit__

    def __enter__(self) -> None:
        (_,) = map(call, (self.acquire,))  # no handler runs after an unpacking

    if TYPE_CHECKING:

        def __exit__(self, *_: object) -> None: ...

    else:
        __exit__ = property(attrgetter("_exit"))  # a handler could run when a method begins


class SystemMutex(RLock):  # type: ignore[misc]
    """A reentrant Mutex that belongs to a system thread, also under gevent."""

    def __enter__(self) -> bool:  # type: ignore[override]
        (is_held,) = map(call, (self.acquire,))  # as in Mutex
        return is_held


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
