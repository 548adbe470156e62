# Generated from aio/leases.py by `make python-client`. Do not edit.
"""Renews the keys of a session or a lock, and tracks how long they are guaranteed to exist."""

import math
from collections.abc import Callable
from contextlib import suppress
from functools import partial

from regatta_client import clock
from regatta_client.background import Background
from regatta_client.blocking.holders import Holders
from regatta_client.blocking.key_watch import KeyWatch
from regatta_client.blocking.retrying import retry_s_max, succeeds_by
from regatta_client.blocking.table import Table
from regatta_client.errors import NotFound, RegattaError, ResourceExhausted
from regatta_client.failure_log import FailureLog, describe, describe_keys
from regatta_client.interrupts import Mutex
from regatta_client.operations import Delete, Key
from regatta_client.tries import PASSING

renewals = 3  # per TTL
retries = 20  # per TTL, while no node responds
# After an outage a key has at most a minute left, however long its TTL is.
retry_pause_s_max, renewal_s_max = 1.0, 20.0
renewal_s_min = 1.0
job_keys_per_s = 4  # per second of TTL: a renewal may have to wait for others at the node
job_keys_min = 16
watch_delay_s = 0.2  # a lock that is released sooner is never watched


class Lease:
    """A key with a TTL that this process has created."""

    def __init__(
        self, table: Table, key: bytes, revision: int, ttl_s: float, begun_s: float
    ) -> None:
        """*begun_s* is when the write was sent."""
        self.table, self.key, self.ttl_s = table, key, ttl_s
        self.revision = revision  # its create_revision
        self.until_s = begun_s + ttl_s  # guaranteed to exist until then, on the monotonic clock
        self.is_gone = False
        self._latency_s = clock.monotonic() - begun_s  # estimated latency of a write
        self._tried_s = math.inf  # when the first renewal since the last success began

    @property
    def due_s(self) -> float:
        """When it should be renewed."""
        return self.until_s - self.ttl_s + self.ttl_s / renewals

    def renew(self) -> float:
        """Renew the key; return its new until_s, or set is_gone. Raises RegattaError."""
        begun_s, timeout_s = clock.monotonic(), self._timeout_s()
        self._tried_s = min(self._tried_s, begun_s)
        try:
            exists = self.table.renew(self.key, self.ttl_s, self.revision, timeout_s=timeout_s)
        except NotFound:  # the table is missing
            exists = False
        # The time may include a node that hung, so it counts only if the short attempts failed.
        took_s = clock.monotonic() - begun_s
        self._latency_s = min(self._latency_s, took_s) if self._is_early(begun_s) else took_s
        self._tried_s = math.inf
        self.is_gone |= not exists
        return begun_s + self.ttl_s if exists else self.until_s

    def _timeout_s(self) -> float:
        """Return the timeout of a renewal. A silent node can use up half of it.

        For a fifth of the TTL the attempts are short, because a proxy may pick a node that hangs
        several times. Then an attempt has the rest of the TTL, in case all nodes are slow.
        """
        now_s = clock.monotonic()
        wanted_s = max(self.ttl_s / 12, 4 * self._latency_s, renewal_s_min)
        left_s = max(self.until_s - now_s, self.ttl_s / renewals)
        return min(wanted_s if self._is_early(now_s) else left_s, left_s, renewal_s_max)

    def _is_early(self, begun_s: float) -> bool:
        return begun_s - self._tried_s < self.ttl_s / 5

    def delete(self, *, is_retried: bool = False) -> None:
        """Delete the key unless another client has recreated it. Raises RegattaError.

        If the caller retries after errors (*is_retried*), use a short timeout.
        """
        short_s = max(4 * self._latency_s, renewal_s_min)
        table = self.table._with_timeout(short_s) if is_retried else self.table
        if not self.is_gone:
            with suppress(NotFound):
                table.txn(
                    when=Key(self.key).create_revision == self.revision, then=Delete(self.key)
                )
            self.is_gone = True


class Leases:
    """Keys that are renewed together, until one of them is gone."""

    def __init__(self, ttl_s: float, holders: Holders, *, is_lock: bool = False) -> None:
        """A lock's key is watched, and is given up as soon as it may have expired."""
        self._ttl_s, self.holders, self._is_lock = ttl_s, holders, is_lock
        self.is_closed = False
        self._leases: list[Lease] = []
        self._mutex = Mutex(is_reentrant=True)
        self._background = Background()
        self._jobs: list[Background] = []  # each renews a share of the keys sequentially
        self._job_keys = max(int(ttl_s * job_keys_per_s), job_keys_min)
        self._watcher: Background | None = None
        self._watch: KeyWatch | None = None
        self._is_given_up = False
        self._gone: Lease | None = None  # the key because of which they were given up
        self._failing: set[Lease] = set()  # their last renewal has failed
        self._log = FailureLog("")  # named after the first key
        holders.add(self)

    @property
    def revision(self) -> int:
        """The revision that created the newest key, 0 without one."""
        return next((lease.revision for lease in self._leases[-1:]), 0)

    @property
    def remaining_s(self) -> float:
        """How many more seconds all keys are guaranteed to exist; 0 without keys."""
        until_s = min((lease.until_s for lease in self._leases), default=-math.inf)
        return 0.0 if self.is_given_up else max(until_s - clock.monotonic(), 0.0)

    @property
    def is_given_up(self) -> bool:
        """Whether the renewals have ended for a reason other than close(). Once true, stays so."""
        if self._leases and (not self.holders.is_active or (self._is_lock and self._is_late())):
            self._is_given_up = True
        return self._is_given_up

    @property
    def is_lost(self) -> bool:
        """Whether a key is gone, or may be."""
        return self._is_late() or self.is_given_up

    def _is_late(self) -> bool:
        now_s = clock.monotonic()
        return any(lease.until_s <= now_s for lease in self._leases)

    def _has_ended(self) -> bool:
        return self.is_closed or self.is_given_up

    def add(self, lease: Lease) -> bool:
        """Start renewing a key; return false if close() has already been called."""
        with self._mutex:
            if self.is_closed:
                return False
            if not self._leases:
                kind = "lock" if self._is_lock else "session"
                self._log.subject = describe(kind, lease.table.name, lease.key)
            self._leases.append(lease)
            if (first := len(self._jobs) * self._job_keys) < len(self._leases):
                self._jobs.append(job := Background())
                job.start(partial(self._run_job, first, lease.due_s))
        self._background.notify()  # the time of a possible loss has changed
        return True

    def give_up(self, gone: Lease) -> None:
        """End all renewals, because a key is gone."""
        self._gone = gone
        self._is_given_up |= not self.is_closed
        self.interrupt()
        self._log_loss()

    def _log_loss(self) -> None:
        """Log why the renewals were given up, if they were and the client is still open."""
        if not (self._is_given_up and self.holders.is_active):
            return
        if (gone := self._gone) is None:
            self._log.note_end(f"is lost: it was not renewed within its TTL of {self._ttl_s:g} s")
        else:
            named = "" if self._is_lock else f" ({describe_keys(gone.table.name, gone.key)})"
            self._log.note_end(f"is lost: its key{named} has expired, or was deleted or replaced")

    def interrupt(self) -> None:
        """Wake all threads or tasks that wait for the renewals to end."""
        self._background.notify()
        if (watch := self._watch) is not None:
            watch.close()

    def wait_for(self, holds: Callable[[], bool], timeout_s: float) -> bool:
        """Return true once the loss check *holds* is true; false after *timeout_s* or close()."""
        end_s = clock.monotonic() + timeout_s
        count = 0

        def has_changed() -> bool:
            return holds() or self.is_closed or len(self._leases) != count

        while True:
            now_s, count = clock.monotonic(), len(self._leases)
            if (is_lost := holds()) or self.is_closed or now_s >= end_s:
                return is_lost
            # There is no notification when a key's TTL runs out.
            next_s = min(
                [end_s, *(lease.until_s for lease in self._leases if lease.until_s > now_s)]
            )
            self._background.wait_for(has_changed, next_s - now_s)

    def _run_job(self, first: int, due_s: float) -> None:
        """Run _renew(), and log why it has ended."""
        try:
            self._renew(first, due_s)
        except BaseException as error:
            if not self._has_ended():
                self._log.note_stopped(error)
            raise
        self._log_loss()

    def _renew(self, first: int, due_s: float) -> None:
        """Renew one job's share of the keys, starting at index *first*."""
        if (
            self._is_lock
            and not self._pause(min(watch_delay_s, due_s - clock.monotonic()))
            and self.holders.watch_slots.acquire(blocking=False)
        ):
            self._watcher = Background()
            self._watcher.start(self._watch_lock)
        retry_s = min(self._ttl_s / retries, retry_pause_s_max)
        pending: list[Lease] = []
        next_s = due_s
        while not self._pause(next_s - clock.monotonic()):
            next_s = clock.monotonic() + retry_s
            if not pending or clock.monotonic() >= due_s:
                pending = self._leases[first : first + self._job_keys]
                due_s = clock.monotonic() + self._ttl_s / renewals
            pending = [lease for lease in pending if not self._renew_one(lease)]
            next_s = next_s if pending else due_s
        if self.holders.is_active:
            self.interrupt()

    def _pause(self, pause_s: float) -> bool:
        """Sleep; return true as soon as the renewals have ended."""
        return self._background.wait_for(self._has_ended, pause_s) or self._has_ended()

    def _renew_one(self, lease: Lease) -> bool:
        """Renew a key, or find out that it is gone; return false if that has to be retried."""
        if self._has_ended():
            return True
        try:
            until_s = lease.renew()
        except RegattaError as error:
            self._failing.add(lease)
            if not self._has_ended():
                self._log.note_failure(error)
            return False
        self._failing.discard(lease)
        if lease.is_gone:
            self.give_up(lease)
        elif not self._has_ended():  # a lost lock stays lost, even if the loss went unobserved
            lease.until_s = max(lease.until_s, until_s)
            if not self._failing:
                self._log.note_success()
        return True

    def _watch_lock(self) -> None:
        """Give up the lock as soon as its key is deleted, without waiting for the next renewal."""
        try:
            for lease in self._leases[:1]:
                while self._watch_once(lease) and not self._pause(retry_pause_s_max):
                    pass
        finally:
            self.holders.watch_slots.release()

    def _watch_once(self, lease: Lease) -> bool:
        """Wait until the key seems to be gone; return false if it cannot be watched."""
        watch = self._watch = KeyWatch(lease.table, lease.key)
        try:
            if self._has_ended():
                return False
            watch.wait_for(lambda revision: revision != lease.revision, math.inf)
        except RegattaError as error:  # without read permission, rely on the renewals alone
            return isinstance(error, (*PASSING, ResourceExhausted))
        finally:
            watch.close()
        if watch.revision > lease.revision:
            self.give_up(lease)
        else:  # the table is an older incarnation, or the node is in a lagging follower cluster
            self._renew_one(lease)
        return True

    def close(self) -> None:
        """End the renewals, and delete all keys. Raises the first RegattaError.

        A lost lock expires anyway, so in that case an outage is not an error.
        """
        is_void = self._is_lock and self.is_lost
        with self._mutex:
            self.is_closed = True
            leases, self._leases = self._leases, []
        self.interrupt()
        try:
            self._log_loss()  # the program may exit before a job does so
            self._delete(leases, 0.0 if is_void else min(self._ttl_s, retry_s_max))
        except PASSING:  # keep trying, or other clients would have to wait until the keys expire
            self.holders.clean_up(partial(self._delete, leases), self._ttl_s, 0.0)
            if not is_void:
                raise
        except (RegattaError, GeneratorExit):
            raise
        except BaseException:  # a cancellation, or Ctrl-C
            self.holders.clean_up(partial(self._delete, leases), self._ttl_s)
            raise

    def _delete(self, leases: list[Lease], retry_s: float = 0.0) -> bool:
        errors: list[RegattaError] = []
        retry_end_s, end_s = clock.monotonic() + retry_s, clock.monotonic() + self._ttl_s
        for lease in leases:
            if errors and clock.monotonic() >= end_s:  # the other keys are expiring anyway
                break
            try:
                if not succeeds_by(partial(lease.delete, is_retried=True), retry_end_s):
                    lease.delete()
            except RegattaError as error:
                errors.append(error)
        if errors:
            raise errors[0]
        return True
