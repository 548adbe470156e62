"""Runs a job in a background thread, and lets other threads wait for its progress."""

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from functools import partial
from types import CoroutineType

from regatta_client.green import start_thread
from regatta_client.openssl_forks import guards

# Unlike the identity of a thread, this stays the same when gevent patches the program.
_current: ContextVar["Background | None"] = ContextVar("background", default=None)


class Background:
    """A daemon thread, and a way to wait for its progress."""

    restarts_after_fork = True  # a child can start the job again

    def __init__(self) -> None:
        self._changed = threading.Condition()

    def start(self, job: Callable[[], None]) -> None:
        """Start *job*."""
        start_thread(partial(self._run, job), "regatta-background")

    def _run(self, job: Callable[[], None]) -> None:
        try:
            with self.as_current():
                job()
        finally:
            guards.note_exit()

    @contextmanager
    def as_current(self) -> Iterator[None]:
        """Count the code in this block as the job."""
        token = _current.set(self)
        try:
            yield
        finally:
            _current.reset(token)

    def is_current(self) -> bool:
        """Return whether the caller is the job."""
        return _current.get() is self

    @staticmethod
    def check_callback(name: str, callback: object) -> None:
        """Raise TypeError if the job cannot run a callback."""
        if callback is None:
            return
        import inspect  # slow to load

        if not callable(callback) or inspect.iscoroutinefunction(callback):
            raise TypeError(f"`{name}` must be a function; an `async def` needs AsyncClient")

    def call(self, callback: Callable[..., object], *arguments: object) -> None:
        """Run a callback. Raises TypeError if it returns a coroutine, which would never run."""
        if isinstance(result := callback(*arguments), CoroutineType):
            result.close()
            raise TypeError("the callback returned a coroutine, which needs AsyncClient")

    def notify(self) -> None:
        """Wake all waiters, which then recheck their conditions."""
        with self._changed:
            self._changed.notify_all()

    def wait_for(self, holds: Callable[[], object], timeout_s: float) -> bool:
        """Return true once *holds* returns a true value, or false after *timeout_s*."""
        with self._changed:
            return bool(self._changed.wait_for(holds, min(timeout_s, threading.TIMEOUT_MAX)))
