"""Adapts the blocking client to the green threads of gevent and eventlet."""

import importlib
import select
import sys
import threading
from collections.abc import Callable
from functools import cache

from regatta_client.errors import FailedPrecondition

READABLE, WRITABLE = 1, 4  # POLLIN and POLLOUT
GRPC_OPTION = ("SingleThreadedUnaryStream", None)  # a green helper thread would never yield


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


def uses_gevent() -> bool:
    """Return whether gevent has replaced threads."""
    monkey = sys.modules.get("gevent.monkey")
    return monkey is not None and bool(monkey.is_module_patched("threading"))


def uses_eventlet() -> bool:
    """Return whether eventlet has replaced threads."""
    patcher = sys.modules.get("eventlet.patcher")
    return patcher is not None and bool(patcher.is_monkey_patched("thread"))


@cache
def adapt_grpc() -> bool:
    """Make gRPC's library yield to gevent's threads; return whether it does.

    The first call decides, since the library crashes if it is adapted after its first use.
    """
    if not uses_gevent() or not sys.modules["gevent"].get_hub().main_hub:
        return False
    importlib.import_module("grpc.experimental.gevent").init_gevent()
    return True


def start_system_thread(job: Callable[[], None]) -> None:
    """Run *job* in a thread that may block, also under gevent."""
    if uses_gevent():
        sys.modules["gevent.monkey"].get_original("_thread", "start_new_thread")(job, ())
    else:
        threading.Thread(target=job, name="regatta-stream", daemon=True).start()


def check_watch() -> None:
    """Raise FailedPrecondition if a watch through gRPC's library would hang."""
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
