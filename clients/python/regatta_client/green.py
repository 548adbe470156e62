"""Adapts the blocking client to the green threads of gevent and eventlet."""

import select
import sys
from typing import Any

from regatta_client.connection import Connection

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


def has_patched_threads(patcher: str) -> bool:
    """Return whether `gevent.monkey` or `eventlet.patcher` has replaced threads."""
    module = sys.modules.get(patcher)
    if module is None:
        return False
    if patcher == "gevent.monkey":
        return bool(module.is_module_patched("threading"))
    return bool(module.is_monkey_patched("thread"))


def adapt_grpc() -> list[tuple[str, Any]]:
    """Keep gRPC's library from blocking all green threads; return options for a new channel."""
    if has_patched_threads("gevent.monkey"):
        from grpc.experimental.gevent import init_gevent  # type: ignore[import-not-found]

        init_gevent()
    elif has_patched_threads("eventlet.patcher"):
        return [("SingleThreadedUnaryStream", None)]  # its helper thread would never yield
    return []


def refuse_eventlet(connection: Connection, what: str) -> None:
    """Raise RuntimeError if a call of gRPC's library would hang under eventlet."""
    if connection.loop is None and has_patched_threads("eventlet.patcher"):
        raise RuntimeError(
            f"{what} would block all green threads of eventlet, because gRPC's library carries "
            "it. Use gevent or real threads; for watches, mirrors and locks it is enough to use "
            "the compiled client, without `compression` and without a forward proxy"
        )
