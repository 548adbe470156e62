# Generated from aio/watch.py by `make python-client`. Do not edit.
"""Watches: streams of a table's changes."""

import math
from collections import deque
from types import TracebackType
from typing import Self

from regatta_client import clock
from regatta_client.arguments import check_seconds
from regatta_client.blocking.nodes import Nodes
from regatta_client.blocking.watch_call import WatchCall
from regatta_client.changes import Change, Position, Reader, Update
from regatta_client.errors import Cancelled, RegattaError
from regatta_client.failure_log import FailureLog, describe
from regatta_client.interrupts import take_first
from regatta_client.pb.regatta_pb2 import WatchRequest


class Watch:
    """Yields the changes of a table, each exactly once and in revision order.

    It starts with a loop over it, or with its `with` block, which is entered once no later
    change can be missed. It resumes at the next node if one fails, and ends with the loop or block.
    A wait that is cancelled, times out or is interrupted by a signal handler loses nothing.
    """

    def __init__(self, nodes: Nodes, request: WatchRequest, timeout_s: float) -> None:
        log = FailureLog(describe("watch", request.table, request.key, request.range_end))
        self._call = WatchCall(nodes, request, timeout_s, log)
        self._reader = Reader(request)
        self._updates: deque[Update] = deque()
        self._changes: deque[Change] = deque()
        self._range = request.key, request.range_end
        self._has_pairs = request.since_revision > 0  # the caller may already know some keys
        self._queued = self._call.result_count, self._reader.position  # of the queued updates

    def _without_log(self) -> Self:
        """Return this watch for a lock or a session, which logs an outage in its own name."""
        self._call.log = None
        return self

    def updates(self) -> "Updates":
        """Yield changes grouped by revision, and also state markers, progress and failures."""
        return Updates(self)

    def next_update(self, timeout_s: float = math.inf) -> Update | None:
        """Return the next of updates(), or None after *timeout_s*.

        Raises Cancelled once the watch or its client is closed.
        """
        check_seconds("timeout_s", timeout_s)
        update = self._step(clock.monotonic() + timeout_s)
        if update is None and self._call.is_closed:
            raise Cancelled("the watch or its client was closed")
        return update

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> Change:
        """Return the next change.

        When the state is sent again, it begins with a delete of all selected keys.
        """
        while self._call.is_closed or not self._changes:
            if not self._wait(math.inf):
                raise StopIteration
            update = self._updates[0]
            changes = update.changes
            if update.kind == "state-begin" and self._has_pairs:
                changes = (deleted(*self._range, update.position), *changes)
            # These statements call no function, so no signal handler can run between them.
            self._has_pairs |= update.kind == "state-begin"
            self._changes += changes
            del self._updates[0]
        return take_first(self._changes)

    def _step(self, until_s: float) -> Update | None:
        """Return the next update, or None at *until_s* or after close()."""
        return take_first(self._updates) if self._wait(until_s) else None

    def _wait(self, until_s: float) -> bool:
        """Return true once an update is queued, or false at *until_s* or after close()."""
        while not self._updates:
            if not self._receive(until_s):
                return False
        return not self._call.is_closed

    def _receive(self, until_s: float) -> bool:
        """Queue the updates of one response. Return false if none has arrived."""
        count, position = self._queued
        if count != self._call.result_count:  # a response was lost to an exception: fetch it again
            self._call.suspend()
            self._reader.rewind(position)
            self._queued = self._call.result_count, position
        found = self._call.read(until_s)
        if isinstance(found, RegattaError):
            updates = [self._reader.interrupt(found)]
        else:
            updates = [] if found is None else list(self._reader.read(found))
        self._queued = self._call.result_count, self._reader.position
        self._updates += updates  # not a call, as in __next__()
        return found is not None

    def close(self) -> None:
        """End the watch, from any thread; a loop over it ends, too."""
        self._call.close()

    def __enter__(self) -> Self:
        while all(update.kind == "interrupted" for update in self._updates):
            if not self._receive(math.inf):
                break
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        self.close()


class Updates:
    """Iterates over the updates of a watch. Unlike a generator, it survives a cancelled wait."""

    def __init__(self, watch: Watch) -> None:
        self._watch: Watch | None = watch

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> Update:
        update = None if self._watch is None else self._watch._step(math.inf)
        if update is None:
            raise StopIteration
        return update

    def close(self) -> None:
        """End the iteration, but not the watch."""
        self._watch = None


def deleted(key: bytes, range_end: bytes, position: Position) -> Change:
    """Return a change that deletes all keys that a watch selects."""
    return Change(key, None, 0, None, range_end or None, position)
