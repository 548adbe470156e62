# Made from aio/session.py by `make python-client`: change that.
"""Sessions: keys that are there as long as the program is."""

from functools import partial
from types import TracebackType
from typing import Self

from regatta_client import clock
from regatta_client.arguments import Text
from regatta_client.arguments import to_bytes
from regatta_client.arguments import to_ttl_ms
from regatta_client.background import Background
from regatta_client.blocking.table import Table
from regatta_client.errors import NotFound
from regatta_client.errors import RegattaError
from regatta_client.operations import Delete
from regatta_client.operations import Key
from regatta_client.operations import Put

renewals = 3  # in the time that a key has to live
retries = 20  # likewise, while no node answers
job_keys_per_s = 4  # of that time: a renewal may wait for others at the node
job_keys_min = 16


class Kept:
    """A key of a session."""

    def __init__(self, table: Table, key: bytes, revision: int, until_s: float) -> None:
        self.table, self.key = table, key
        self.revision = revision  # that created it
        self.until_s = until_s  # until when it is there for sure, on the monotonic clock


class Session:
    """Keeps pairs alive until it is closed, which deletes them, or until the program ends.

    If a pair can't be renewed in time, or somebody has deleted it, the session is lost.
    """

    def __init__(self, ttl_s: float) -> None:
        to_ttl_ms(ttl_s)
        self.ttl_s = ttl_s
        self._kept: list[Kept] = []
        self._background = Background()
        self._jobs: list[Background] = []  # each renews some keys, one after the other
        self._job_keys = max(int(ttl_s * job_keys_per_s), job_keys_min)
        self._is_over = self._lost = False

    @property
    def is_lost(self) -> bool:
        """Whether a pair is gone, or may be. It stays so."""
        now_s = clock.monotonic()
        self._lost = self._lost or any(one.until_s <= now_s for one in self._kept)
        return self._lost

    @property
    def remaining_s(self) -> float:
        """For how many more seconds all keys certainly exist; 0 without keys, or if one is lost."""
        if self.is_lost or not self._kept:
            return 0.0
        return max(min(one.until_s for one in self._kept) - clock.monotonic(), 0.0)

    def put(self, table: Table, key: Text, value: Text) -> bool:
        """Store a pair and keep it alive, unless the key is there; tell whether it was stored."""
        return self.take(table, key, value) == 0

    def take(self, table: Table, key: Text, value: Text) -> int:
        """Do the same, and return the revision as of which another one is there, or 0."""
        key, begun_s = to_bytes(key, "key"), clock.monotonic()
        done = table.txn(when=Key(key).create_revision == 0, then=Put(key, value, ttl_s=self.ttl_s))
        if not done.succeeded:
            return done.revision
        kept = Kept(table, key, done.revision, begun_s + self.ttl_s)
        if clock.monotonic() - begun_s > self.ttl_s / renewals:  # it was long on its way
            self._renew_one(kept, self.ttl_s)
        self._kept.append(kept)
        self._background.notify()  # who waits for a loss has to look earlier now
        if (first := len(self._jobs) * self._job_keys) < len(self._kept):
            self._jobs.append(job := Background())
            job.start(partial(self._renew, first))
        return 0

    @property
    def revision(self) -> int:
        """The revision that created its newest pair, 0 without one."""
        return self._kept[-1].revision if self._kept else 0

    def wait_until_lost(self, timeout_s: float) -> bool:
        """Return true once the session is lost, or false after that time or when it is closed."""
        end_s = clock.monotonic() + timeout_s
        while not (self.is_lost or self._is_over) and (now_s := clock.monotonic()) < end_s:
            # Nobody tells when the time of a pair runs out.
            next_s = min([end_s, *(one.until_s for one in self._kept)])
            self._background.wait_for(lambda: self.is_lost or self._is_over, next_s - now_s)
        return self.is_lost

    def _renew(self, first: int) -> None:
        pause_s = self.ttl_s / renewals
        while not self._background.wait_for(lambda: self._is_over, pause_s):
            answered = [
                self._renew_one(kept, kept.until_s - clock.monotonic())
                for kept in self._kept[first : first + self._job_keys]
            ]
            if self.is_lost:
                self._background.notify()
                return
            pause_s = self.ttl_s / (renewals if all(answered) else retries)

    def _renew_one(self, kept: Kept, timeout_s: float) -> bool:
        """Renew a pair, or find out that it is gone; tell whether a node has answered."""
        begun_s = clock.monotonic()
        try:
            is_there = kept.table.renew(
                kept.key, self.ttl_s, kept.revision, timeout_s=max(timeout_s, 0.0)
            )
        except NotFound:  # the table
            is_there = False
        except RegattaError:
            return False
        if is_there:
            kept.until_s = begun_s + self.ttl_s
        elif not self._is_over:
            self._lost = True
        return True

    def close(self) -> None:
        """Delete the pairs, unless they are others by now."""
        self._is_over = True
        self._background.notify()
        kept, self._kept = self._kept, []
        for one in kept:
            one.table.txn(when=Key(one.key).create_revision == one.revision, then=Delete(one.key))

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        try:
            self.close()
        except RegattaError:
            if error is None:
                raise
