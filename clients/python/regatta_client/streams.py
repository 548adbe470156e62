"""Streaming calls for threads, whose reads have a time limit."""

import queue
import threading
from collections.abc import Callable
from typing import Any, Protocol

from regatta_client import clock
from regatta_client import forks
from regatta_client.connection import Connection
from regatta_client.errors import RegattaError
from regatta_client.errors import Unavailable

read_ahead = 4  # messages


class Stream(Protocol):
    """A call with a stream of responses."""

    def read(self, until_s: float) -> bytes | None:
        """Return the next message, or None at *until_s*. Raises RegattaError at the call's end."""

    def close(self, *, is_lost: bool = False) -> None:
        """End the call, from any thread. With *is_lost* its connection is not used again."""

    def abandon(self) -> None:
        """Leave the connection to the parent of this process."""


class GrpcStream:
    """A stream of gRPC's library. A thread reads it, because those reads have no time limit."""

    def __init__(
        self, call: Any, connection: Connection, explain: Callable[[Any], RegattaError]
    ) -> None:
        """*explain* converts an error of gRPC."""
        self._call, self._connection, self._explain = call, connection, explain
        self._received: queue.Queue[bytes | Exception] = queue.Queue()
        self._room = threading.Semaphore(read_ahead)
        threading.Thread(target=self._receive, name="regatta-stream", daemon=True).start()

    def read(self, until_s: float) -> bytes | None:
        """Return the next message, or None at *until_s*. Raises RegattaError at the call's end."""
        try:
            found = self._received.get(timeout=max(until_s - clock.monotonic(), 0.0))
        except queue.Empty:
            return None
        if isinstance(found, Exception):
            raise self._explain(found)
        self._room.release()
        return found

    def close(self, *, is_lost: bool = False) -> None:
        """End the call, from any thread. With *is_lost* its connection is not used again."""
        self._connection.is_lost |= is_lost
        self._call.cancel()
        self._room.release()

    def abandon(self) -> None:
        """Leave the connection to the parent of this process."""
        forks.inherited.append(self)

    def _receive(self) -> None:
        try:
            for message in self._call:
                self._received.put(message)
                self._room.acquire()
            self._received.put(Unavailable("the node has ended the call"))
        except Exception as error:
            self._received.put(error)
