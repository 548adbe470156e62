# Made from aio/lock.py by `make python-client`: change that.
"""Locks and elections: who of several programs holds a name."""

import math
import os
import socket
from contextlib import suppress
from types import TracebackType
from typing import Self

from regatta_client import clock
from regatta_client.arguments import Text
from regatta_client.arguments import check_seconds
from regatta_client.arguments import to_bytes
from regatta_client.blocking.session import Session
from regatta_client.blocking.table import Table
from regatta_client.errors import DeadlineExceeded
from regatta_client.errors import NotFound
from regatta_client.errors import OutOfRange
from regatta_client.errors import RegattaError
from regatta_client.tries import PASSING
from regatta_client.values import Pair

look_s = 5.0  # between two tries, if no change was seen
PAUSE_S = 0.1  # before the next one, if no node has answered or the table is missing


class Lock:
    """A name that one program holds at a time, with a token that is higher each time.

    A holder that stops for too long has lost the lock without knowing it. So what the lock protects
    should refuse a lower token than it has seen.
    """

    def __init__(self, table: Table, name: Text, value: Text, ttl_s: float) -> None:
        self.name = to_bytes(name, "name")
        self._table, self._value, self._ttl_s = table, to_bytes(value, "value"), ttl_s
        self._session = Session(ttl_s)

    @property
    def token(self) -> int:
        """The fencing token, 0 if this program has never held the lock."""
        return self._session.revision

    @property
    def is_held(self) -> bool:
        """Whether this program surely holds the lock at this moment."""
        return self.token > 0 and not self._session.is_lost

    @property
    def remaining_s(self) -> float:
        """For how many more seconds the lock is certainly held; 0 if it is not held.

        The time counts from the start of the last successful renewal.
        """
        return self._session.remaining_s

    def acquire(self, timeout_s: float = math.inf) -> bool:
        """Wait until this program holds the lock; return false if that takes longer.

        Raises RegattaError if no node answers at first; later, it waits for one.
        """
        check_seconds("timeout_s", timeout_s)
        if self.token:
            raise RuntimeError("the lock is held already: release it first")
        until_s = clock.monotonic() + timeout_s
        self._session = Session(self._ttl_s)
        revision = self._take_first()
        while revision:
            if clock.monotonic() >= until_s:
                return False
            try:
                self._wait_for_release(revision, until_s)
                revision = self._take()
            except PASSING:
                clock.sleep(PAUSE_S)
        return True

    def _take_first(self) -> int:
        """Do what _take() does, and again at another node if the first one fails."""
        with suppress(*PASSING):
            return self._take()
        return self._take()

    def _take(self) -> int:
        """Take the lock, or return the revision as of which somebody else has it.

        If the answer is lost, that may be this program: then it has to wait until that has ended.
        """
        return self._session.take(self._table, self.name, self._value)

    def _wait_for_release(self, revision: int, until_s: float) -> None:
        """Return when the name was deleted after a revision, or some seconds later."""
        left_s = min(until_s - clock.monotonic(), look_s)
        until_s = clock.monotonic() + left_s
        watch = self._table.watch(self.name, since=revision, progress_s=max(left_s, 0.1))
        try:
            for update in watch.updates():
                if clock.monotonic() >= until_s or any(
                    change.value is None for change in update.changes
                ):
                    break
        except (OutOfRange, NotFound):
            pass  # the changes are gone, or the whole table: it is time for another try
        finally:
            watch.close()

    def wait_until_lost(self, timeout_s: float = math.inf) -> bool:
        """Return true once the lock is lost, or false after that time or when it is released."""
        return self._session.wait_until_lost(timeout_s)

    def release(self) -> None:
        """Let others have the lock; that it was lost is no error."""
        session, self._session = self._session, Session(self._ttl_s)
        session.close()

    def holder(self) -> Pair | None:
        """Return the pair of whoever holds the lock; its create_revision is the token."""
        return holder_of(self._table, self.name)

    def __enter__(self) -> Self:
        self.acquire()
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        try:
            self.release()
        except RegattaError:
            if error is None:
                raise


class Election:
    """The choice of one of several candidates, which leads until it resigns or fails."""

    def __init__(self, table: Table, name: Text, ttl_s: float) -> None:
        self.name = to_bytes(name, "name")
        self._table, self._ttl_s = table, ttl_s

    def campaign(self, value: Text) -> Lock:
        """Return a lock: while this candidate holds it, it leads, and others see *value*."""
        return Lock(self._table, self.name, value, self._ttl_s)

    def leader(self) -> Pair | None:
        """Return the pair of the leader, whose create_revision is its token; None without one."""
        return holder_of(self._table, self.name)

    def wait_for_leader(self, timeout_s: float) -> Pair:
        """Return the pair of the leader as soon as there is one. Raises DeadlineExceeded."""
        check_seconds("timeout_s", timeout_s)
        until_s = clock.monotonic() + timeout_s
        while (leader := self._watch_for_leader(until_s)) is None:
            if clock.monotonic() >= until_s:
                raise DeadlineExceeded(f"nobody leads after {timeout_s:g} s")
            clock.sleep(PAUSE_S)
        return leader

    def _watch_for_leader(self, until_s: float) -> Pair | None:
        """Return the pair of the leader; None at that time, or if the table is missing."""
        left_s = min(until_s - clock.monotonic(), look_s)
        until_s = clock.monotonic() + left_s
        watch = self._table.watch(self.name, state=True, progress_s=max(left_s, 0.1))
        try:
            for update in watch.updates():
                for change in update.changes:
                    if change.pair is not None:
                        return change.pair
                if update.kind != "state-begin" and clock.monotonic() >= until_s:
                    break
        except NotFound:
            pass  # the first candidate creates it
        finally:
            watch.close()
        return None


def holder_of(table: Table, name: bytes) -> Pair | None:
    """Return the pair of a lock. Its table is missing until the first lock is taken."""
    try:
        return table.get(name, linearizable=True)
    except NotFound:
        return None


def own_name() -> str:
    """Return what others see of a program that holds a lock: its machine and process."""
    return f"{socket.gethostname()}:{os.getpid()}"
