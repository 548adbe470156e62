"""Delays a fork while another thread may hold one of OpenSSL's global locks.

A child would inherit that lock, and hang at its first connection. Threads take these locks without
the GIL: during calls of the `ssl` module, and when they exit, after their last line of Python.
"""

import os
from _thread import _local, get_native_id
from collections import deque
from collections.abc import Callable
from functools import partial
from itertools import compress
from operator import methodcaller
from weakref import WeakSet

from regatta_client import clock
from regatta_client.interrupts import SystemMutex, Wakeup

delay_s_max = 1.0  # for the locks, and again for the exits
poll_s = 0.0005


class Fork(_local):
    """The fork of the current thread."""

    release: Callable[[], object] = tuple  # releases its locks; built in, and repeatable


class Guards:
    """The threads that a fork waits for.

    Its locks are those of the system, also under gevent. They are reentrant, since a finalizer or a
    signal handler may use a client in the thread that forks.
    """

    def __init__(self) -> None:
        self._mutex = SystemMutex()  # held across a fork
        self._locks: WeakSet[SystemMutex] = WeakSet()
        self._exiting: set[int] = set()  # native thread IDs
        self._fork = Fork()
        # Runs no Python code, where the handler of a signal from during the fork would run. That
        # would leave the locks held, and Python discards the exceptions of fork hooks.
        self.release = partial(methodcaller("release"), self._fork)

    def new_lock(self) -> SystemMutex:
        """Return a lock to hold during calls of OpenSSL, or imports, which hold a module's lock."""
        lock = SystemMutex()
        with self._mutex:
            self._locks.add(lock)
        return lock

    def note_exit(self) -> None:
        """Make forks wait for the exit of this thread, which must be imminent."""
        with self._mutex:
            self._exiting = {get_native_id(), *filter(is_running, self._exiting)}

    def wait_for_exits(self) -> None:
        """Wait for the threads that are exiting. A green thread has the ID of its system thread."""
        until_s = clock.monotonic() + delay_s_max
        with self._mutex:
            others, self._exiting = self._exiting - {get_native_id()}, set()
            while any(map(is_running, others)) and clock.monotonic() < until_s:
                Wakeup().wait(poll_s)

    def before_fork(self) -> None:
        """Take all locks, and wait for exiting threads."""
        until_s = clock.monotonic() + delay_s_max
        held: list[SystemMutex] = []
        release: Callable[[], object] = partial(deque, map(SystemMutex.release, held), 0)
        try:
            acquire_into(held, self._mutex, until_s)
            if held:
                for lock in list(self._locks):
                    acquire_into(held, lock, until_s)
                self.wait_for_exits()
        finally:  # last, since a signal handler may fork meanwhile
            self._fork.release = release

    def after_fork_in_child(self) -> None:
        """Release the locks, and forget those that other threads may have held."""
        self.release()
        self._mutex, self._locks = SystemMutex(), WeakSet()


def acquire_into(held: list[SystemMutex], lock: SystemMutex, until_s: float) -> None:
    """Acquire a lock in time and append it to *held*, with no signal handler in between."""
    timeout_s = max(until_s - clock.monotonic(), 0.0)
    held.extend(compress([lock], map(lock.acquire, [True], [timeout_s])))


def is_running(native_id: int) -> bool:
    """Return whether a thread of this process exists; always false on systems other than Linux."""
    return os.path.exists(f"/proc/self/task/{native_id}")


guards = Guards()
