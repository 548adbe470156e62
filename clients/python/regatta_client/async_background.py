"""The asyncio version of `background`. It is separate so that other programs skip asyncio."""

import asyncio
from collections.abc import Callable, Coroutine, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any

_callback: ContextVar[object] = ContextVar("callback", default=None)  # inherited by its tasks


class AsyncBackground:
    """A background task, and a way to wait for its progress."""

    restarts_after_fork = False  # a child has no event loop

    def __init__(self) -> None:
        self._changed = asyncio.Event()
        self._task: asyncio.Task[None] | None = None
        self._running = object()  # identifies the current callback

    def start(self, job: Callable[[], Coroutine[Any, Any, None]]) -> None:
        """Start *job*."""
        self._task = asyncio.create_task(job())

    @contextmanager
    def as_current(self) -> Iterator[None]:
        """Count the code in this block as the job."""
        task, self._task = self._task, asyncio.current_task()
        try:
            yield
        finally:
            self._task = task

    def is_current(self) -> bool:
        """Return whether the caller is the job."""
        return asyncio.current_task() is self._task or _callback.get() is self._running

    @staticmethod
    def check_callback(name: str, callback: object) -> None:
        """Raise TypeError if the job cannot run a callback."""
        if callback is not None and not callable(callback):
            raise TypeError(f"`{name}` must be a function")

    async def call(self, callback: Callable[..., object], *arguments: object) -> None:
        """Run a callback, and the coroutine that it returns. Meanwhile its tasks count as the job.

        Raises RuntimeError if it lets the cancellation of another task escape.
        """
        self._running = object()
        token = _callback.set(self._running)
        try:
            if isinstance(result := callback(*arguments), Coroutine):
                await result
        except asyncio.CancelledError as error:
            if self._task is None or self._task.cancelling():
                raise
            raise RuntimeError("the callback raised CancelledError") from error
        finally:
            self._running = object()
            _callback.reset(token)

    def notify(self) -> None:
        """Wake all waiters, which then recheck their conditions."""
        self._changed.set()
        self._changed = asyncio.Event()

    async def wait_for(self, holds: Callable[[], object], timeout_s: float) -> bool:
        """Return true once *holds* returns a true value, or false after *timeout_s*."""
        try:
            async with asyncio.timeout(timeout_s):
                while not holds():
                    await self._changed.wait()
        except TimeoutError:
            return False
        return True
