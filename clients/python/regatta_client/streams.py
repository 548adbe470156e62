"""Streaming calls for threads, with a timeout on each read."""

import atexit
from collections import deque
from collections.abc import Callable
from typing import Any, Protocol

from regatta_client import clock, forks
from regatta_client.connection import Connection
from regatta_client.errors import RegattaError, Unavailable
from regatta_client.green import GreenWakeup, grpc_yields, start_grpc_reader, uses_gevent
from regatta_client.interrupts import Wakeup, take_first
from regatta_client.reasons import Reason

read_ahead = 4  # messages
exit_s_max = 1.0  # how long to wait for reader threads at exit
_running: set["GrpcStream"] = set()
_is_exiting = False


class Stream(Protocol):
    """A call with a stream of responses."""

    def read(self, until_s: float) -> bytes | None:
        """Return the next message, or None at *until_s*. Raises RegattaError at the call's end."""

    def close(self, *, is_lost: bool = False) -> None:
        """End the call, from any thread. With *is_lost* its connection is not used again."""

    def abandon(self) -> None:
        """Leave the connection to the parent process."""


class GrpcStream:
    """A stream of the gRPC library. A thread reads it, because gRPC's reads have no timeout."""

    def __init__(
        self, call: Any, connection: Connection, explain: Callable[[Any], RegattaError]
    ) -> None:
        """*explain* converts a gRPC error."""
        self._call, self._connection, self._explain = call, connection, explain
        # No queue.Queue: gevent replaces it by one that works within one system thread only.
        self._received: deque[bytes | Exception] = deque()
        self._ready = GreenWakeup() if uses_gevent() else Wakeup()
        self._room = GreenWakeup() if grpc_yields() else Wakeup()
        self._is_closed = False
        if _is_exiting:
            call.cancel()
        _running.add(self)
        start_grpc_reader(self._receive)

    def read(self, until_s: float) -> bytes | None:
        """Return the next message, or None at *until_s*. Raises RegattaError at the call's end."""
        while not self._received:
            if not self._ready.wait(until_s - clock.monotonic()):
                return None
        found = self._received[0]
        if isinstance(found, Exception):
            raise self._explain(found)
        self._room.send()
        take_first(self._received)  # last, so that a signal handler cannot lose the message
        return found

    def close(self, *, is_lost: bool = False) -> None:
        """End the call, from any thread. With *is_lost* its connection is not used again."""
        self._connection.is_lost |= is_lost
        self._is_closed = True
        self._call.cancel()
        self._room.send()

    def abandon(self) -> None:
        """Leave the connection to the parent process."""
        forks.inherited.append(self)
        _running.discard(self)

    def _receive(self) -> None:
        try:
            for message in self._call:
                self._received.append(message)
                self._ready.send()
                while len(self._received) >= read_ahead and not self._is_closed:
                    self._room.wait()
            self._received.append(
                Unavailable("the node closed the stream", reason=Reason.CONNECTION_LOST)
            )
        except Exception as error:
            self._received.append(error)
        if not _is_exiting:  # otherwise the reader would reconnect
            self._ready.send()
        _running.discard(self)


@atexit.register
def _stop_all() -> None:
    """End all calls under gevent, where a thread in the gRPC library crashes Python's shutdown."""
    global _is_exiting
    if not uses_gevent():
        return
    _is_exiting, until_s = True, clock.monotonic() + exit_s_max
    for stream in list(_running):
        stream.close()
    while _running and clock.monotonic() < until_s:
        clock.sleep(0.001)
