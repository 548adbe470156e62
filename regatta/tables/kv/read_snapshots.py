"""Limits the read snapshots of long reads: their number, their age, and the pages that they pin.

A read that takes more than one slice of the event loop first acquires a slot here, then waits for a
thread, and only then opens its snapshot. The slots are limited for the process and for each client.
"""

import asyncio
import logging
from collections import Counter
from collections.abc import Callable, Hashable
from dataclasses import dataclass
from itertools import islice
from types import TracebackType
from typing import Self, TypeVar

from regatta.base import clock, limits
from regatta.base.errors import Reason, RegattaError, ResourceExhausted, Unavailable
from regatta.storage import FreedPages, ReadSnapshot
from regatta.storage._env import Environment
from regatta.tables.kv.readers import ReaderThreads, ReadJob, SlicedRead

log = logging.getLogger("regatta.engine")

T = TypeVar("T")
W = TypeVar("W", bound=SlicedRead)

# How many waiting clients are compared to pick the next one. The queue advances, so none starves.
compared_max = 64

all_taken = (
    "too many concurrent long reads: retry later with smaller ranges, "
    "and close streams that you are not reading"
)
stopping = "the server is stopping"
too_old = "snapshot expired"
needed = "snapshot expired: other reads are waiting; retry with smaller ranges"
too_costly = "snapshot expired: too much was written during the read; retry with smaller ranges"


@dataclass(frozen=True, slots=True)
class SnapshotStats:
    """The state of all snapshots, for metrics."""

    open_count: int
    waiting_count: int  # requests waiting for a slot
    oldest_age_s: float
    kept_bytes: int  # size of the pages that the oldest snapshot keeps from being reused
    expired_count: int  # snapshots closed early since the node started


class Reading:
    """A client's long read: a slot, and a snapshot that a reader thread opens.

    Use it with `async with`, which waits for a slot and raises ResourceExhausted if none becomes
    available.
    """

    def __init__(self, snapshots: "Snapshots", client: Hashable) -> None:
        self.client = client
        self.snapshot: ReadSnapshot | None = None
        self.begun_s = 0.0
        self.freed_before: int | None = None  # freed pages at the first check
        self.has_slot = False
        self.has_missed = False  # it has needed a page that was not cached
        self.is_over = False  # the read must end, and the snapshot must be closed
        self.expired = ""  # why the snapshot was closed early, or ""
        self.job: ReadJob | None = None
        self.waiter: asyncio.Future[None] | None = None
        self._snapshots = snapshots

    async def __aenter__(self) -> Self:
        await self._snapshots.acquire(self)
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        traceback: TracebackType | None,
    ) -> None:
        self._snapshots.finish(self)

    async def begin(self, start: Callable[[ReadSnapshot], tuple[T, W]]) -> tuple[T, W]:
        """In a thread, open the snapshot, call *start* with it, and run the read that it returns.

        *start* returns a tuple of an arbitrary value and the read.
        """
        made: list[tuple[T, W]] = []

        def begin() -> W:
            made.append(start(self._snapshots.take(self)))
            return made[0][1]

        await self._snapshots.run(self, begin)
        return made[0]

    def check(self) -> None:
        """Raise ResourceExhausted if the snapshot has expired."""
        if self.expired:
            raise ResourceExhausted(self.expired, reason=Reason.SNAPSHOT_EXPIRED)


class Snapshots:
    """Manages snapshot slots and their wait queue. Use it only on the event loop's thread."""

    def __init__(self, environment: Environment) -> None:
        self._environment = environment
        self._threads = ReaderThreads(limits.reader_threads, limits.read_slice_s)
        self._freed: FreedPages | None = FreedPages(environment)
        self._held: dict[Reading, None] = {}  # oldest first
        self._held_count: Counter[Hashable] = Counter()  # by client
        # Clients are in round-robin order; each client's reads are oldest first.
        self._waiting: dict[Hashable, dict[Reading, None]] = {}
        self._waiting_count = 0
        self._kept_bytes = 0
        self._expired_count = 0
        self.uncached_count = 0  # reads that have waited for the disk
        self._timer: asyncio.TimerHandle | None = None
        self._is_closed = False

    def reading(self, client: Hashable) -> Reading:
        """Return a context manager for a long read of *client*."""
        return Reading(self, client)

    @property
    def figures(self) -> SnapshotStats:
        """Statistics for metrics. Thread-safe."""
        now_s = clock.monotonic()
        ages_s = [now_s - held.begun_s for held in tuple(self._held) if held.begun_s]
        return SnapshotStats(
            len(self._held),
            self._waiting_count,
            max(ages_s, default=0.0),
            self._kept_bytes if ages_s else 0,
            self._expired_count,
        )

    async def close(self) -> None:
        """Close all snapshots, and stop the threads."""
        self._is_closed = True
        for reading in tuple(self._held):
            self._expire(reading, stopping)
        for queue in tuple(self._waiting.values()):
            for reading in tuple(queue):
                self._refuse(reading, stopping, Reason.NODE_STOPPING)
        self._threads.close()
        if self._timer is not None:
            self._timer.cancel()
        await asyncio.to_thread(self._threads.join)
        for reading in tuple(self._held):
            self._release(reading)  # these were still in use by a thread
        self._freed = None

    # Slots.

    async def acquire(self, reading: Reading) -> None:
        """Acquire a slot for *reading*, and wait for it if necessary."""
        if self._is_closed:
            raise Unavailable(stopping, reason=Reason.NODE_STOPPING)
        if self._may_enter(reading.client):
            self._admit(reading)
            return
        loop = asyncio.get_running_loop()
        self._make_space_in_queue(reading.client)
        reading.waiter = loop.create_future()
        self._waiting.setdefault(reading.client, {})[reading] = None
        self._waiting_count += 1
        timer = loop.call_later(limits.snapshot_wait_s_max, self._refuse, reading)
        self._free_slots()
        try:
            await reading.waiter
        except BaseException:
            self._dequeue(reading)
            # The slot may have been granted just before the cancellation.
            self.finish(reading)
            raise
        finally:
            timer.cancel()
            # Avoids a cycle through an exception's frames, which the garbage collector would have
            # to free.
            reading.waiter = None

    def finish(self, reading: Reading) -> None:
        """End *reading*, and give its slot to the next waiting read."""
        reading.is_over = True
        if self._stop_job(reading) and reading.has_slot:
            self._release(reading)

    def _may_enter(self, client: Hashable) -> bool:
        return (
            len(self._held) < limits.snapshots_max
            and self._held_count[client] < limits.snapshots_per_client_max
        )

    def _admit(self, reading: Reading) -> None:
        reading.has_slot = True
        self._held[reading] = None
        self._held_count[reading.client] += 1
        if self._timer is None and self._freed is not None:
            self._freed.begin()
            self._check_later()

    def _release(self, reading: Reading) -> None:
        reading.has_slot = False
        del self._held[reading]
        self._held_count[reading.client] -= 1
        if not self._held_count[reading.client]:
            del self._held_count[reading.client]
        if reading.snapshot is not None:
            reading.snapshot.close()
            reading.snapshot = None
        self._admit_waiting()

    def _admit_waiting(self) -> None:
        while self._waiting and not self._is_closed:
            client = self._next_client()
            if not self._may_enter(client):
                return
            reading = next(iter(self._waiting[client]))
            self._dequeue(reading)
            if client in self._waiting:
                self._waiting[client] = self._waiting.pop(client)  # moved to the end of the queue
            if reading.waiter is not None and not reading.waiter.done():
                self._admit(reading)
                reading.waiter.set_result(None)

    def _next_client(self) -> Hashable:
        """Return the client with the fewest slots among the first compared_max waiting ones."""
        return min(islice(self._waiting, compared_max), key=lambda client: self._held_count[client])

    def _dequeue(self, reading: Reading) -> None:
        """Remove *reading* from the queue, if it is in it."""
        queue = self._waiting.get(reading.client)
        if queue is None or reading not in queue:
            return
        del queue[reading]
        self._waiting_count -= 1
        if not queue:
            del self._waiting[reading.client]

    def _refuse(
        self, reading: Reading, why: str = all_taken, reason: Reason = Reason.OVERLOADED
    ) -> None:
        self._dequeue(reading)
        if reading.waiter is not None and not reading.waiter.done():
            reading.waiter.set_exception(ResourceExhausted(why, reason=reason))

    def _make_space_in_queue(self, client: Hashable) -> None:
        """If the queue is full, reject the newest read of the client with the most queued reads."""
        if self._waiting_count < limits.snapshot_waiters_max:
            return
        longest = max(self._waiting, key=lambda waiter: len(self._waiting[waiter]))
        if len(self._waiting[longest]) <= len(self._waiting.get(client, ())) + 1:
            raise ResourceExhausted(all_taken, reason=Reason.OVERLOADED)
        self._refuse(next(reversed(self._waiting[longest])))

    def _free_slots(self) -> None:
        """Expire old snapshots of clients that hold more slots than a waiting client."""
        while self._waiting and len(self._held) >= limits.snapshots_max:
            if any(reading.expired for reading in self._held):
                return  # a snapshot is already being closed
            least = self._held_count[self._next_client()]
            now_s = clock.monotonic()
            found = [
                reading
                for reading in self._held
                if self._held_count[reading.client] > least and may_expire(reading, now_s)
            ]
            if not found:
                return
            # On a tie, max() returns the oldest.
            self._expire(max(found, key=lambda held: self._held_count[held.client]), needed)

    # Reading.

    def take(self, reading: Reading) -> ReadSnapshot:
        """Open the snapshot of *reading*; called by the threads."""
        snapshot = ReadSnapshot(self._environment)
        reading.snapshot = snapshot
        reading.begun_s = clock.monotonic()
        if reading.is_over:
            snapshot.cancel()  # it was ended before it had a snapshot
        return snapshot

    async def run(self, reading: Reading, start: Callable[[], SlicedRead]) -> None:
        """Call *start* in a thread, and run the read that it returns."""
        reading.check()
        waiter = reading.waiter = asyncio.get_running_loop().create_future()
        reading.job = job = ReadJob(reading.client, start, lambda: self._job_done(reading))
        self._threads.add(job)
        try:
            await waiter
        finally:
            # After a cancellation, the result of the thread is not needed.
            reading.waiter = None
        if job.error is not None:
            raise job.error

    def _stop_job(self, reading: Reading) -> bool:
        """Stop the job of *reading*; return False if a thread must end its slice first."""
        if reading.job is None:
            return True
        if self._threads.remove(reading.job):
            reading.job = None
            return True
        if reading.snapshot is not None:
            reading.snapshot.cancel()
        return False

    def _job_done(self, reading: Reading) -> None:
        if reading.job is not None and reading.job.has_missed and not reading.has_missed:
            reading.has_missed = True
            self.uncached_count += 1
        reading.job = None
        if reading.is_over and reading.has_slot:
            self._release(reading)
        self._notify(reading)

    def _notify(self, reading: Reading) -> None:
        waiter = reading.waiter
        if waiter is None or waiter.done():
            return
        if reading.expired:
            waiter.set_exception(ResourceExhausted(reading.expired, reason=Reason.SNAPSHOT_EXPIRED))
        else:
            waiter.set_result(None)

    # Expiry.

    def _expire(self, reading: Reading, why: str) -> None:
        """Close a snapshot early. Its client gets the error on its next read."""
        if reading.expired or reading.is_over:
            return
        reading.expired = why
        reading.is_over = True
        self._expired_count += 1
        if self._stop_job(reading):
            self._release(reading)
            self._notify(reading)

    def _check_later(self) -> None:
        self._timer = asyncio.get_running_loop().call_later(
            limits.snapshot_check_interval_s, self._check
        )

    def _check(self) -> None:
        """Expire snapshots that are too old or pin too many pages, and schedule the next check."""
        try:
            self._expire_costly()
        except RegattaError as error:
            log.error("cannot measure the pages pinned by read snapshots: %s", error)
        oldest_s = clock.monotonic() - limits.scan_total_s_max
        for reading in tuple(self._held):
            if reading.begun_s and reading.begun_s < oldest_s:
                self._expire(reading, too_old)
        self._free_slots()
        self._timer = None
        if self._held:
            self._check_later()

    def _expire_costly(self) -> None:
        assert self._freed is not None
        freed, live, page_bytes = self._freed.measure()
        bytes_max = max(
            limits.snapshot_kept_bytes_max, limits.snapshot_kept_share * live * page_bytes
        )
        self._kept_bytes = 0
        for reading in tuple(self._held):
            if reading.snapshot is None:
                continue
            if reading.freed_before is None:
                reading.freed_before = freed
            kept_bytes = (freed - reading.freed_before) * page_bytes
            if kept_bytes > bytes_max:
                self._expire(reading, too_costly)
            else:
                self._kept_bytes = max(self._kept_bytes, kept_bytes)


def may_expire(reading: Reading, now_s: float) -> bool:
    """Return whether a snapshot is old enough to be expired in favour of other reads."""
    return bool(reading.begun_s) and now_s - reading.begun_s >= limits.snapshot_age_s_min
