"""Adapts the blocking client to the green threads of gevent and eventlet."""

import _thread
import importlib
import select
import sys
import threading
from collections.abc import Callable
from contextlib import suppress
from functools import cache

from regatta_client.errors import FailedPrecondition

READABLE, WRITABLE = 1, 4  # POLLIN and POLLOUT


class SelectPoller:
    """Stands in for `select.poll`, which eventlet removes, for one descriptor."""

    def register(self, descriptor: int, events: int) -> None:
        """Choose the descriptor and the events to wait for."""
        self._readers = [descriptor]
        self._writers = [descriptor] if events & WRITABLE else []

    modify = register

    def poll(self, timeout_ms: float) -> bool:
        """Return true once an event has occurred, or false after the timeout."""
        return any(select.select(self._readers, self._writers, [], timeout_ms / 1000))


class Thread(threading.Thread):
    """Ends without a KeyError if gevent has patched since its start, or has kept it over a fork."""

    def _delete(self) -> None:
        with suppress(KeyError):
            super()._delete()  # type: ignore[misc]


class GreenWakeup:
    """Wakes a greenlet of gevent from any thread. Its locks can miss a system thread's release."""

    def __init__(self) -> None:
        self._loop = sys.modules["gevent"].get_hub().loop
        self._event = importlib.import_module("gevent.event").Event()

    def send(self) -> None:
        """End the current wait, or the next one."""
        self._loop.run_callback_threadsafe(self._event.set)

    def wait(self, timeout_s: float | None = None) -> bool:
        """Return true after a wakeup, or false after the timeout."""
        is_woken = self._event.wait(None if timeout_s is None else max(timeout_s, 0.0))
        self._event.clear()
        return bool(is_woken)


def uses_gevent() -> bool:
    """Return whether gevent has replaced threads."""
    return is_patched("gevent.monkey", "is_module_patched", "threading")


def uses_eventlet() -> bool:
    """Return whether eventlet has replaced threads."""
    return is_patched("eventlet.patcher", "is_monkey_patched", "thread")


def is_patched(patcher: str, function: str, module: str) -> bool:
    """Return whether *patcher* has patched a module. Another thread may still be importing it."""
    ask = getattr(sys.modules.get(patcher), function, None)
    return ask is not None and bool(ask(module))


@cache
def adapt_grpc() -> bool:
    """Make the gRPC library yield to gevent's threads; return whether it does.

    The first call decides, since the library crashes if it is adapted after its first use.
    """
    if not uses_gevent() or not sys.modules["gevent"].get_hub().main_hub:
        return False
    importlib.import_module("grpc.experimental.gevent").init_gevent()
    return True


def start_thread(job: Callable[[], object], name: str) -> None:
    """Run *job* in a daemon thread, which is a green one in a patched program."""
    Thread(target=job, name=name, daemon=True).start()


def reinit_after_fork() -> None:
    """Give gevent an event loop of its own after a fork that bypassed `os.fork`."""
    if uses_gevent():
        sys.modules["gevent"].reinit()


def grpc_yields() -> bool:
    """Return whether the gRPC library lets other greenlets of this thread run while it waits."""
    return uses_gevent() and adapt_grpc() and bool(sys.modules["gevent"].get_hub().main_hub)


def start_grpc_reader(job: Callable[[], None]) -> None:
    """Run *job*, which waits in the gRPC library, so that it blocks no other thread or greenlet.

    A greenlet is preferred, because gevent's locks, which gRPC uses, are unreliable across threads.
    """
    if grpc_yields():
        sys.modules["gevent"].spawn(with_extra_pool_thread, job)
    elif uses_gevent():
        sys.modules["gevent.monkey"].get_original("_thread", "start_new_thread")(job, ())
    else:
        # Ctrl-C within Thread.start() could leave the new thread blocked.
        _thread.start_new_thread(start_thread, (job, "regatta-stream"))


def with_extra_pool_thread(job: Callable[[], None]) -> None:
    """Run *job* with a larger pool: each wait of gRPC occupies one of gevent's ten threads."""
    pool = sys.modules["gevent"].get_hub().threadpool
    pool.maxsize += 1
    try:
        job()
    finally:
        pool.maxsize -= 1


def system_lock() -> "threading.Lock":
    """Return a lock that blocks the system thread, also under gevent."""
    allocate: Callable[[], threading.Lock] = threading.Lock
    if uses_gevent():
        allocate = sys.modules["gevent.monkey"].get_original("_thread", "allocate_lock")
    return allocate()


def check_watch() -> None:
    """Raise FailedPrecondition if a watch through the gRPC library would hang."""
    if uses_eventlet():
        raise FailedPrecondition(
            "watches, mirrors and waits for a lock would block all green threads of eventlet",
            remedy="Use gevent, or use the compiled client without compression or a forward proxy.",
        )


def check_upload() -> None:
    """Raise FailedPrecondition if a stream of requests, under green threads, would hang."""
    if not adapt_grpc():
        raise FailedPrecondition(
            "a restore would block all green threads",
            remedy="Use gevent or real threads; gevent must patch before the client's first call.",
        )
