"""Lets other threads, and the garbage collector, give way to the event loop.

Background work, such as backups and copies of tables, has a pool of its own, so that the steps of
requests, in `asyncio.to_thread`, never queue behind it.
"""

import asyncio
import contextvars
import gc
import sys
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial
from typing import ParamSpec, TypeVar

from regatta.base import limits
from regatta.base._scheduling import run_in_background, run_promptly, wait_patiently

P = ParamSpec("P")
T = TypeVar("T")


def prefer_event_loop() -> None:
    """Let the running event loop get a processor and the GIL before other threads."""
    sys.setswitchinterval(limits.switch_interval_s)
    gc.set_threshold(limits.young_objects_max)
    run_promptly()
    pool = ThreadPoolExecutor(None, "regatta-request", wait_patiently)
    asyncio.get_running_loop().set_default_executor(pool)


def background_pool(thread_count: int, name: str) -> ThreadPoolExecutor:
    """Return a new pool for background work."""
    return ThreadPoolExecutor(thread_count, name, run_in_background)


_shared_pool = background_pool(limits.background_threads, "regatta-background")


async def in_background(function: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> T:
    """Like `asyncio.to_thread`, for background work."""
    call = partial(contextvars.copy_context().run, function, *args, **kwargs)
    return await asyncio.get_running_loop().run_in_executor(_shared_pool, call)


@contextmanager
def without_gc() -> Iterator[None]:
    """Disable garbage collection in a block that creates long-lived objects, and exempt them.

    Each full collection would scan them all, and hold the GIL meanwhile. Use it only at startup:
    it exempts all objects that exist, including those of running requests.
    """
    gc.disable()
    try:
        yield
    finally:
        gc.freeze()
        gc.enable()


def do_nothing() -> None:
    """Enter the interpreter, which hands the GIL to a thread that has asked for it."""
