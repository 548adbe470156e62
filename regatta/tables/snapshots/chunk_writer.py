"""Stores copies of tables piece by piece, and installs complete ones."""

import asyncio

from regatta.base import clock, limits
from regatta.cluster.replica.driver import Driver
from regatta.cluster.replica.replica import Replica, Result
from regatta.raft import Message, MessageType, Snapshot

poll_s = 0.02  # between checks of whether something is done


class CopyWriter:
    """Stores copies through the storage threads of a node."""

    def __init__(self, driver: Driver) -> None:
        """Handle the results of stored pieces from now on."""
        self._driver, self._storage = driver, driver.storage
        # Results of the pieces being stored, one at a time for each group.
        self._pieces: dict[int, asyncio.Future[Result]] = {}
        driver.handler.on_piece = self._on_stored

    async def add(self, replica: Replica, piece: bytes) -> Result:
        """Add a piece to the copy of a group's table, and return the copy's progress."""
        waiter: asyncio.Future[Result] = asyncio.get_running_loop().create_future()
        self._pieces[replica.id] = waiter
        self._storage.machine.add_piece(replica.id, piece)
        self._storage.machine.flush()
        return await waiter

    def _on_stored(self, group: int, result: Result) -> None:
        waiter = self._pieces.pop(group, None)
        if waiter is not None and not waiter.done():
            waiter.set_result(result)

    async def install(self, replica: Replica, copied: Snapshot) -> None:
        """Install a complete copy, unless the table has caught up by itself."""
        core = replica.core
        while not (core.leader or replica.failure):
            await asyncio.sleep(poll_s)
        if core.leader != replica.node:  # a leader has all committed entries
            message = Message(
                MessageType.SNAP,
                to=replica.node,
                sender=core.leader,
                term=core.term,
                snapshot=copied,
            )
            self._driver.handler.step(replica, message)
            self._driver.schedule(replica)
        while (replica.applied < copied.index or replica.is_installing) and not replica.failure:
            await asyncio.sleep(poll_s)
        self.discard(replica)

    async def replace(self, replica: Replica, copied: Snapshot) -> None:
        """Replace a table with a complete copy while new entries are held back."""
        handler, log = self._driver.handler, self._storage.log
        deadline_s = clock.monotonic() + limits.copy_hold_s_max
        while replica.core.committed < copied.index and not replica.failure:
            if clock.monotonic() > deadline_s:  # the log lags too far: it must begin after the copy
                handler.release(replica)
                await self.install(replica, copied)
                return
            await asyncio.sleep(poll_s)
        if not replica.failure:
            handler.replace(replica, copied)
        while replica.is_held and not replica.failure:
            await asyncio.sleep(poll_s)
        # A start resets a log that ends before the copy, as long as the copy's record exists. So
        # the record is kept until the log is stored.
        ticket = log.queued
        while log.committed < ticket and not self._storage.failure:
            await asyncio.sleep(poll_s)
        self.discard(replica)

    def discard(self, replica: Replica) -> None:
        """Delete the record of a copy, and its pairs unless it is installed."""
        self._storage.machine.end_copy(replica.id)
        self._storage.machine.flush()
