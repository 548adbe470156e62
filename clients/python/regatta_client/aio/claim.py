"""One attempt to acquire a lock, with its place in the lock's queue.

docs/expiry.md describes the keys and the transactions. The lock's own key alone decides who holds
it, so the queue only orders the waiters, and clients that ignore it are still excluded.
"""

from __future__ import annotations

import asyncio
import math
import os
from collections.abc import Callable
from functools import partial

from regatta_client import clock, features, pb
from regatta_client.aio.holders import AsyncHolders
from regatta_client.aio.key_watch import PAUSE_S, AsyncKeyWatch
from regatta_client.aio.leases import AsyncLease, renewals
from regatta_client.aio.retrying import retry_s_max, succeeds_by
from regatta_client.aio.table import AsyncTable
from regatta_client.async_background import AsyncBackground
from regatta_client.errors import (
    DOUBTFUL,
    DeadlineExceeded,
    NoConnection,
    NotFound,
    OutOfRange,
    PermissionDenied,
    RegattaError,
)
from regatta_client.failure_log import FailureLog, describe
from regatta_client.operations import Condition, Delete, Get, Key, Operation, Put, Scan
from regatta_client.settings import no_timeout_s
from regatta_client.tries import PASSING
from regatta_client.values import Pair, behind_prefix, key_bytes_max

QUEUES = b"~waiters/"
TICKET_MAX = 2**64 - 1
entry_bytes = 33  # after the queue's prefix: a ticket, a hyphen and an ID
waiter_ttl_s_max = 15.0  # a dead waiter delays its queue for this long
waiter_value_bytes_max = 4096
restricted_s = 600.0  # until the shared queue is tried again after a denial, which nodes log
receipt_wait_s = 5.0
attempt_s_min = 1.0  # the shortest timeout of a waiter's request
short_attempts = 4


class NoKeys(Condition):
    """The condition that no key exists in the range from `key` up to `value`."""

    def to_message(self) -> pb.Compare:
        """Return the protobuf message."""
        return pb.Compare(
            key=self.key,
            range_end=self.value,
            result=self.how,
            target="CREATE_REVISION",
            create_revision=0,
        )


def queues_of(name: bytes) -> list[bytes]:
    """Return the prefixes of a lock's queue, in the order in which they are tried.

    The first is separate from the locks, so that a scan of a prefix returns only locks. The second
    is for subjects whose permissions are limited to a prefix.
    """
    import hashlib  # slow to load

    shared = QUEUES + hashlib.sha256(name).hexdigest()[:32].encode() + b"/"
    return [
        prefix for prefix in (shared, name + shared) if len(prefix) + entry_bytes <= key_bytes_max
    ]


class AsyncClaim:
    """Waits for a lock, and takes it."""

    def __init__(
        self, table: AsyncTable, name: bytes, value: bytes, ttl_s: float, holders: AsyncHolders
    ) -> None:
        self._table, self._lease_table = table._without_mirrors(), table
        self._name, self._value, self._ttl_s = name, value, ttl_s
        self._holders = holders
        self._id = os.urandom(8).hex().encode()
        self._queues = queues_of(name)  # the first is used; if there is none, wait without a queue
        if clock.monotonic() < holders.restricted_until_s.get(table.name, 0.0):
            del self._queues[0]
        self._waiter_ttl_s = min(ttl_s, waiter_ttl_s_max)
        self._waiter_value = value if len(value) <= waiter_value_bytes_max else b""
        self._arrival = 0  # the revision of the first attempt, once its response has arrived
        self._latency_s = 0.0  # of the first attempt
        self._may_be_queued = False
        self._due_s: float | None = None  # when to renew the waiter's key; None if not written
        self._is_in_doubt = False  # a write of the lock's key had no response
        self._is_withdrawn = False
        self._foreign = 0  # the newest token that is known to belong to another claim
        self._lease: AsyncLease | None = None
        self._log = FailureLog(describe("wait for a lock", table.name, name))
        self._background = AsyncBackground()
        self._watch: AsyncKeyWatch | None = None
        self._watched = b"", 0  # the watched key, and its current create_revision

    @property
    def _entry(self) -> bytes:
        """Later arrivals sort first, so that the next key of the queue is the predecessor."""
        return b"%016x-%b" % (TICKET_MAX - self._arrival, self._id)

    @property
    def _key(self) -> bytes:
        return self._queues[0] + self._entry

    @property
    def _place(self) -> tuple[tuple[bytes, bytes], bytes]:
        """The lock, and this claim's place among the waiters of the same client."""
        return (self._table.name, self._name), self._entry

    def interrupt(self) -> None:
        """End all waits."""
        self._background.notify()
        self._close_watch()

    def wake(self) -> None:
        """Wake wait_for(), which then rechecks its condition."""
        self._background.notify()

    async def wait_for(self, holds: Callable[[], bool], until_s: float) -> bool:
        """Wait for a condition in this process. Raises Cancelled if the client is closed."""
        await self._background.wait_for(
            lambda: holds() or not self._holders.is_active, until_s - clock.monotonic()
        )
        self._holders.check()
        return holds()

    async def acquire(self, until_s: float) -> AsyncLease | None:
        """Return the lock's lease once it is acquired, or None at *until_s*. Raises RegattaError.

        Unless the caller keeps the lock, it has to run withdraw().
        """
        now_s = clock.monotonic()
        retry_s = min(max(until_s - now_s, attempt_s_min), retry_s_max)
        if not await succeeds_by(self._arrive, now_s + retry_s):
            await self._arrive()
        self._holders.queues.join(*self._place, self.wake)
        try:
            return await self._wait(until_s, max(4 * self._latency_s, attempt_s_min))
        finally:
            self._close_watch()
            self._holders.queues.leave(*self._place)

    async def _wait(self, until_s: float, attempt_s: float) -> AsyncLease | None:
        """Wait in the queue. Requests time out after *attempt_s*, in case a node hangs.

        The timeout doubles after several consecutive timeouts, in case all nodes are slow.
        """
        patient, timeouts = self._table, 0
        while True:
            self._holders.check()
            self._table = patient._with_timeout(attempt_s)
            try:
                if self._lease is not None and await self._confirm(self._lease):
                    self._log.note_success()
                    return self._lease
                if clock.monotonic() < until_s:
                    await self._advance(until_s)
                if self._lease is not None:
                    continue
                timeouts = 0
            except PASSING as error:
                timeouts += isinstance(error, DeadlineExceeded)
                if timeouts == short_attempts:
                    attempt_s, timeouts = min(2 * attempt_s, no_timeout_s), 0
                self._holders.check()
                self._log.note_failure(error)
                await asyncio.sleep(PAUSE_S)
            finally:
                self._table = patient
            if clock.monotonic() >= until_s:
                return None

    async def _arrive(self) -> None:
        """Take the lock if it is free and has no waiters, using the first permitted queue."""
        while True:
            self._holders.check()
            begun_s = clock.monotonic()
            try:
                await self._take()
            except RegattaError as error:
                if not (self._queues and features.may_be_due_to_guard(error)):
                    raise
                is_shared = not self._queues.pop(0).startswith(self._name + QUEUES)
                if is_shared and isinstance(error, PermissionDenied):
                    until_s = clock.monotonic() + restricted_s
                    self._holders.restricted_until_s[self._table.name] = until_s
            else:
                self._latency_s = clock.monotonic() - begun_s
                return

    async def _take(self) -> None:
        """Take the lock if it is free and no waiter is ahead, and leave the queue on success."""
        when = [Key(self._name).create_revision == 0]
        then: list[Operation] = [Put(self._name, self._value, ttl_s=self._ttl_s)]
        otherwise: list[Operation] = []
        if self._queues:
            key, end = self._key, behind_prefix(self._queues[0])
            if self._arrival:
                when += [Key(key).create_revision > 0, NoKeys(key + b"\0", "EQUAL", end)]
            else:
                when.append(NoKeys(self._queues[0], "EQUAL", end))
                then.append(Put(key, self._waiter_value))  # for _adopt()
            then.append(Delete(key))
            otherwise.append(Get(self._name))
        was_in_doubt, self._is_in_doubt = self._is_in_doubt, True
        begun_s = clock.monotonic()
        try:
            done = await self._table.txn(when=when, then=then, otherwise=otherwise)
        except RegattaError as error:
            if isinstance(error, NoConnection) or error.code not in DOUBTFUL:
                self._is_in_doubt = was_in_doubt
            raise
        if done.succeeded:
            self._lease = self._new_lease(done.revision, begun_s)
            self._may_be_queued = False
        self._is_in_doubt = was_in_doubt
        if otherwise and not done.succeeded:
            await self._adopt(done.results[0].pair)
        self._arrival = self._arrival or done.revision

    def _new_lease(self, token: int, begun_s: float) -> AsyncLease:
        return AsyncLease(self._lease_table, self._name, token, self._ttl_s, begun_s)

    async def _adopt(self, holder: Pair | None) -> None:
        """Adopt the lock if an earlier write of this claim acquired it but got no response.

        The value proves nothing, since other claims may use the same one. But that write has also
        deleted a key with this claim's ID, which the table's history shows.
        """
        if not (self._is_in_doubt and self._queues and holder and holder.value == self._value):
            return
        token = holder.create_revision
        if token != self._foreign and await self._has_written(token):
            self._lease = self._new_lease(token, clock.monotonic())
            self._lease.until_s = -math.inf  # unknown until it is renewed
        else:
            self._foreign = token

    async def _has_written(self, revision: int) -> bool:
        until_s = clock.monotonic() + receipt_wait_s
        watch = self._table.watch(
            prefix=self._queues[0],
            since=max(revision - 1, 1),
            keys_only=True,
            linearizable=True,
            progress_s=PAUSE_S,
        )._without_log()
        try:
            while update := await watch.next_update(max(until_s - clock.monotonic(), 0.0)):
                if any(c.revision == revision and c.key.endswith(self._id) for c in update.changes):
                    return True
                if update.position.revision >= revision:
                    return False
        except (OutOfRange, NotFound):
            return False
        finally:
            watch.close()
        raise DeadlineExceeded("timed out while determining the holder of the lock")

    async def _confirm(self, lease: AsyncLease) -> bool:
        """Return whether the lock is still held after a write that was slow or had no response."""
        if self._may_be_queued:
            await self._table.delete(self._key)
            self._may_be_queued, self._due_s = False, None
        if clock.monotonic() > lease.due_s:
            lease.until_s = await lease.renew()
        if lease.is_gone:
            self._lease = self._due_s = None
        return not lease.is_gone

    async def _advance(self, until_s: float) -> None:
        """Wait for the predecessor, or for the holder and then take the lock.

        Return when the waiter's key is due for renewal, so a silent watch cannot stall the queue.
        """
        blocker = await self._find_blocker()
        self._log.note_success()
        if self._lease is not None or (self._queues and self._due_s is None):
            return
        until_s = min(until_s, self._due_s or clock.monotonic() + self._waiter_ttl_s / renewals)
        is_first = partial(self._holders.queues.is_first, *self._place)
        if blocker is not None and blocker.key != self._name and not is_first():
            # An earlier waiter of this client watches for both.
            self._close_watch()
            await self.wait_for(is_first, until_s)
            return
        if blocker is not None:
            is_deleted = await self._wait_for_deletion(blocker, until_s)
            if not is_deleted or blocker.key != self._name:
                return
        self._holders.check()
        await self._take()

    async def _find_blocker(self) -> Pair | None:
        """Join the queue or stay in it; return the predecessor's key, else the holder's."""
        if not self._queues:
            return await holder_of(self._table, self._name)
        key, begun_s = self._key, clock.monotonic()
        end = behind_prefix(self._queues[0])
        operations: list[Operation] = [Get(self._name), Scan(start=key, end=end, limit=2)]
        due_s = begun_s + self._waiter_ttl_s / renewals
        try:
            if self._due_s is None:  # a waiter whose key has expired gets its place back
                self._may_be_queued = True
                operations.insert(0, Put(key, self._waiter_value, ttl_s=self._waiter_ttl_s))
            elif begun_s >= self._due_s:
                timeout_s = self._table._write_timeout_s
                await self._table.renew(key, self._waiter_ttl_s, 0, timeout_s=timeout_s)
            else:
                due_s = self._due_s
            *_, holder, queue = (await self._table.txn(then=operations)).results
        except NotFound:
            if self._due_s is None:  # the node creates no tables
                raise
            self._due_s = None
            return None
        self._due_s = due_s if queue.pair and queue.pair.key == key else None
        await self._adopt(holder.pair)
        return next((pair for pair in queue.pairs if pair.key != key), holder.pair)

    async def _wait_for_deletion(self, blocker: Pair, until_s: float) -> bool:
        """Return true once a key is deleted, or false if it is replaced or *until_s* is reached."""
        watch, watched = self._watch, (blocker.key, blocker.create_revision)
        if watch is None or watched != self._watched:
            self._close_watch()
            watch = self._watch = AsyncKeyWatch(self._table, blocker.key)
            self._watched = watched
        self._holders.check()
        left_s = until_s - clock.monotonic()
        if not await watch.wait_for(lambda revision: revision != blocker.create_revision, left_s):
            return False
        self._close_watch()
        return watch.pair is None

    def _close_watch(self) -> None:
        watch, self._watch = self._watch, None
        if watch is not None:
            watch.close()

    @property
    def may_have_keys(self) -> bool:
        """Whether withdraw() has anything to do."""
        is_in_doubt = self._is_in_doubt and bool(self._queues)
        return self._may_be_queued or is_in_doubt or self._lease is not None

    async def withdraw(self) -> bool:
        """Delete all keys of this claim; return false if a write may still arrive."""
        is_in_doubt = self._is_in_doubt and self._lease is None and bool(self._queues)
        if self._may_be_queued or is_in_doubt:
            # This is a write, so it is applied after all writes that the leader has received.
            done = await self._table.txn(then=[Delete(self._key), Get(self._name)])
            if is_in_doubt:
                await self._adopt(done.results[1].pair)
        if self._lease is not None:
            await self._lease.delete()
            return True
        # Another node may have been slow to forward a write: check once more.
        is_last, self._is_withdrawn = self._is_withdrawn, True
        return is_last or not (is_in_doubt or self._due_s is None)


async def holder_of(table: AsyncTable, name: bytes) -> Pair | None:
    """Return the key of a lock. Its table is missing until the first lock is taken."""
    try:
        return await table.get(name, linearizable=True)
    except NotFound:
        return None
