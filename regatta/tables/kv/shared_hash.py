"""Computes the hash of all data. This is slow, so concurrent requests share one computation."""

import asyncio

from regatta.storage import HashScan
from regatta.tables.kv.read_snapshots import Snapshots

woken_at_once = 16  # callers that are woken in one iteration of the event loop


class SharedHash:
    """Computes hashes of all data, one at a time; callers that wait for the next one share it."""

    def __init__(self, snapshots: Snapshots) -> None:
        self._snapshots = snapshots
        self._lock = asyncio.Lock()
        self._next: asyncio.Task[int] | None = None  # waits for the lock, and has no snapshot yet
        self._waiters: dict[asyncio.Task[int], dict[asyncio.Future[None], None]] = {}

    async def get(self) -> int:
        """Return a hash of the data as of a moment after the call."""
        if self._next is None:
            self._next = asyncio.create_task(self._make())
            self._next.add_done_callback(self._wake)
            self._waiters[self._next] = {}
        task = self._next
        waiters = self._waiters[task]
        waiter = asyncio.get_running_loop().create_future()
        waiters[waiter] = None
        try:
            await waiter
        finally:
            waiters.pop(waiter, None)
            if not waiters:
                task.cancel()  # all its callers are cancelled
                if self._next is task:
                    self._next = None
        return task.result()

    async def of(self, table: bytes) -> int:
        """Return the hash of one table."""
        async with self._snapshots.reading(self) as reading:
            _, scan = await reading.begin(lambda snapshot: (None, HashScan(snapshot, table)))
            return scan.result()

    async def _make(self) -> int:
        async with self._lock, self._snapshots.reading(self) as reading:
            self._next = None  # later callers need a newer snapshot
            _, scan = await reading.begin(lambda snapshot: (None, HashScan(snapshot)))
            return scan.result()

    def _wake(self, task: asyncio.Task[int]) -> None:
        """Wake the callers that wait for *task*, a few in each iteration of the event loop."""
        if self._next is task:
            self._next = None
        waiters = self._waiters[task]
        for _ in range(min(len(waiters), woken_at_once)):
            waiter, _ = waiters.popitem()
            if not waiter.done():
                waiter.set_result(None)
        if waiters:
            asyncio.get_running_loop().call_soon(self._wake, task)
        else:
            del self._waiters[task]
            if not task.cancelled():
                task.exception()  # marks an exception as retrieved
