# Generated from aio/lock.py by `make python-client`. Do not edit.
"""Distributed locks and leader elections."""

import math
import os
import socket
import threading
import weakref
from collections import deque
from contextlib import suppress
from types import TracebackType
from typing import NamedTuple, Self

from regatta_client import clock
from regatta_client.arguments import Text, check_seconds, to_bytes, to_ttl_ms
from regatta_client.background import Background
from regatta_client.blocking.claim import Claim, holder_of
from regatta_client.blocking.holders import Holders, new_holders
from regatta_client.blocking.key_watch import KeyWatch
from regatta_client.blocking.leases import Leases
from regatta_client.blocking.table import Table
from regatta_client.errors import DeadlineExceeded, RegattaError
from regatta_client.interrupts import Mutex
from regatta_client.per_process import PerProcess
from regatta_client.values import Pair

withdrawal_wait_s = 2.0  # how long acquire() waits for its keys to be deleted after a timeout


class Holding(NamedTuple):
    """A lock from its acquisition to its release."""

    claim: Claim
    leases: Leases
    owner: object  # the thread or task that acquired the lock


class Turns:
    """The threads or tasks of one process that share a lock object, in the order of their calls."""

    def __init__(self, parent: "Turns | None") -> None:
        self.holding: Holding | None = None
        self.is_inherited: bool = parent is not None and bool(parent.holding or parent.is_inherited)
        self.in_block: weakref.WeakSet[object] = weakref.WeakSet()  # callers inside `with`
        self._claims: deque[Claim] = deque()  # only the first claim sends requests
        self._mutex = Mutex(is_reentrant=True)  # a signal handler may release the lock

    def join(self, claim: Claim) -> None:
        """Add a claim at the end."""
        with self._mutex:
            self._claims.append(claim)

    def is_first(self, claim: Claim) -> bool:
        """Return whether it is the turn of a claim that has joined."""
        return self._claims[0] is claim

    def leave(self, claim: Claim) -> None:
        """Remove a claim, and wake the one whose turn it is."""
        with self._mutex:
            if claim in self._claims:
                self._claims.remove(claim)
            first = self._claims[0] if self._claims else None
        if first is not None:
            first.wake()

    def pop_holding(self, owner: object = None) -> Holding | None:
        """Remove and return the holding, or return None if it does not belong to *owner*."""
        with self._mutex:
            holding, self.is_inherited = self.holding, False
            if holding is None or owner not in (None, holding.owner):
                return None
            self.holding = None
            return holding


class Lock:
    """A distributed lock, with a fencing token that increases with each acquisition.

    Waiters acquire it in the order of their arrival. Threads or tasks may share the object, and
    then take turns. A forked child does not hold its parent's lock.

    A holder that is paused for too long loses the lock without knowing it. The protected resource
    should therefore reject any token lower than the highest it has seen.
    """

    def __init__(
        self,
        table: Table,
        name: Text,
        value: Text | None,
        ttl_s: float,
        holders: PerProcess[Holders] | None = None,
    ) -> None:
        to_ttl_ms(ttl_s)
        self.name = to_bytes(name, "name")
        self._table, self._ttl_s = table, ttl_s
        self._value = None if value is None else to_bytes(value, "value")
        self._holders = holders or new_holders()
        self._turns = PerProcess(Turns)

    @property
    def token(self) -> int:
        """The fencing token from acquire() to release(), also if the lock is lost; else 0."""
        holding = self._turns.get().holding
        return holding.leases.revision if holding else 0

    @property
    def is_held(self) -> bool:
        """Whether this process is guaranteed to hold the lock at this moment."""
        return self.remaining_s > 0

    @property
    def remaining_s(self) -> float:
        """How many more seconds the lock is guaranteed to be held; 0 if it is not held.

        The time counts from the start of the last successful renewal.
        """
        holding = self._turns.get().holding
        return holding.leases.remaining_s if holding else 0.0

    def acquire(self, timeout_s: float = math.inf) -> bool:
        """Wait until the caller holds the lock; return false after *timeout_s*.

        Raises RegattaError if no node responds at first; later outages are waited out. Raises
        Cancelled if the client is closed, and RuntimeError if the caller already holds the lock.
        """
        check_seconds("timeout_s", timeout_s)
        until_s = clock.monotonic() + timeout_s
        turns, caller = self._turns.get(), threading.current_thread()
        if (holding := turns.holding) is not None and holding.owner is caller:
            raise RuntimeError("the lock is already held: release it first")
        try:
            if not self._take_turn(turns, caller, until_s):
                return False
            self._table._wait_for_mirrors(self.name, self.token)
            return True
        except GeneratorExit:
            raise
        except BaseException:  # such as Ctrl-C, when the lock is already held
            with suppress(RegattaError):
                self._release(caller)
            raise

    def _take_turn(self, turns: Turns, caller: object, until_s: float) -> bool:
        holders = self._holders.get()
        value = own_name().encode() if self._value is None else self._value
        claim = Claim(self._table, self.name, value, self._ttl_s, holders)
        is_held = False
        with holders.waiting(claim):
            try:
                turns.join(claim)
                is_first = claim.wait_for(lambda: turns.is_first(claim), until_s)
                if is_first and (lease := claim.acquire(until_s)) is not None:
                    leases = Leases(self._ttl_s, holders, is_lock=True)
                    leases.add(lease)
                    turns.holding, is_held = Holding(claim, leases, caller), True
                    turns.is_inherited = False
            except BaseException as error:
                if claim.may_have_keys and not isinstance(error, GeneratorExit):
                    holders.clean_up(claim.withdraw, self._ttl_s)
                raise
            else:
                if claim.may_have_keys and not is_held:
                    holders.clean_up(claim.withdraw, self._ttl_s, withdrawal_wait_s)
            finally:
                if not is_held:
                    turns.leave(claim)
        return is_held

    def wait_until_lost(self, timeout_s: float = math.inf) -> bool:
        """Return true once the lock is lost, or false after *timeout_s* or when it is released.

        A lock is lost as soon as it may have expired, and is not renewed after that.
        """
        turns = self._turns.get()
        if (holding := turns.holding) is None:
            return Background().wait_for(lambda: turns.is_inherited, timeout_s)
        return holding.leases.wait_for(lambda: holding.leases.is_lost, timeout_s)

    def release(self) -> None:
        """Release the lock, from any thread or task. Releasing a lost lock is not an error."""
        # If a `with` block released the lock early, another thread or task may hold it by its end.
        caller = threading.current_thread()
        self._release(caller if caller in self._turns.get().in_block else None)

    def _release(self, owner: object) -> None:
        turns = self._turns.get()
        if (holding := turns.pop_holding(owner)) is not None:
            try:
                holding.leases.close()
            finally:
                holding.leases.is_closed = True  # if Ctrl-C came before close(), the key expires
                turns.leave(holding.claim)

    def holder(self) -> Pair | None:
        """Return the lock's key, or None if the lock is free. Its create_revision is the token."""
        return holder_of(self._table, self.name)

    def __enter__(self) -> Self:
        in_block, caller = self._turns.get().in_block, threading.current_thread()
        is_nested = caller in in_block
        in_block.add(caller)  # first, so that Ctrl-C has no step to interrupt after acquire()
        try:
            self.acquire()
        except BaseException:
            if not is_nested:
                in_block.discard(caller)
            raise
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
        except GeneratorExit:
            raise
        except BaseException:  # such as Ctrl-C, before the release has begun
            with suppress(RegattaError):
                self._release(threading.current_thread())
            raise
        finally:
            self._turns.get().in_block.discard(threading.current_thread())


class Election:
    """A leader election. The elected candidate leads until it resigns or fails."""

    def __init__(
        self,
        table: Table,
        name: Text,
        ttl_s: float,
        holders: PerProcess[Holders] | None = None,
    ) -> None:
        self.name = to_bytes(name, "name")
        self._table, self._ttl_s, self._holders = table, ttl_s, holders

    def campaign(self, value: Text) -> Lock:
        """Return a lock. This candidate leads while it holds the lock, and others see *value*."""
        value = to_bytes(value, "value")
        return Lock(self._table, self.name, value, self._ttl_s, self._holders)

    def leader(self) -> Pair | None:
        """Return the key of the leader, whose create_revision is its token; None without one."""
        return holder_of(self._table, self.name)

    def wait_for_leader(self, timeout_s: float) -> Pair:
        """Return the key of the leader as soon as there is one. Raises DeadlineExceeded."""
        check_seconds("timeout_s", timeout_s)
        until_s = clock.monotonic() + timeout_s
        if (leader := self.leader()) is not None:
            return leader
        watch = KeyWatch(self._table, self.name)
        try:
            has_leader = watch.wait_for(lambda token: token > 0, until_s - clock.monotonic())
        finally:
            watch.close()
        if not has_leader or watch.pair is None:
            raise DeadlineExceeded(f"no leader was elected within {timeout_s:g} s")
        return watch.pair


def own_name() -> str:
    """Return the default value of a lock: the host name and process ID."""
    return f"{socket.gethostname()}:{os.getpid()}"
