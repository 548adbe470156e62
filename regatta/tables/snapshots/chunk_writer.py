"""Stores incoming table snapshots chunk by chunk, and installs complete ones."""

import asyncio

from regatta.base import limits
from regatta.base.waiting import poll_until
from regatta.cluster.replica.driver import Driver
from regatta.cluster.replica.replica import Replica, Result
from regatta.raft import Message, MessageType, Snapshot
from regatta.storage._state_machine import staged_of

poll_s = 0.02  # polling interval for all waits in this module


def is_incomplete(replica: Replica, snapshot: Snapshot) -> bool:
    """Return whether a replica has yet to apply a snapshot, or the entries that it includes."""
    awaits_members = bool(replica.core.conf_state.voters) and not replica.has_members
    return replica.applied < snapshot.index or replica.is_installing or awaits_members


class ChunkWriter:
    """Stores incoming snapshots through the node's storage threads."""

    def __init__(self, driver: Driver) -> None:
        """Register with the driver for the results of stored chunks."""
        self._driver, self._storage = driver, driver.storage
        # Results of the chunks being stored; at most one per group.
        self._chunks: dict[int, asyncio.Future[Result]] = {}
        driver.handler.on_chunk = self._on_stored

    async def add(self, replica: Replica, chunk: bytes, *, is_staged: bool) -> Result:
        """Add a chunk to a group's incoming snapshot, and return the transfer's progress."""
        group = replica.id | staged_of if is_staged else replica.id
        waiter: asyncio.Future[Result] = asyncio.get_running_loop().create_future()
        self._chunks[group] = waiter
        self._storage.machine.add_chunk(group, chunk)
        self._storage.machine.flush()
        return await waiter

    def _on_stored(self, group: int, result: Result) -> None:
        waiter = self._chunks.pop(group, None)
        if waiter is not None and not waiter.done():
            waiter.set_result(result)

    async def install(self, replica: Replica, snapshot: Snapshot) -> None:
        """Install a complete snapshot, unless the replica has caught up from the log."""
        core = replica.core
        # The core rejects a snapshot from a term that it has yet to hear of.
        await poll_until(
            lambda: (core.leader and core.term >= snapshot.term) or replica.failure, poll_s
        )
        if core.leader != replica.node:  # a leader has all committed entries
            message = Message(
                MessageType.SNAP,
                to=replica.node,
                sender=core.leader,
                term=core.term,
                snapshot=snapshot,
            )
            self._driver.handler.step(replica, message)
            self._driver.schedule(replica)
        await poll_until(lambda: not is_incomplete(replica, snapshot) or replica.failure, poll_s)
        self.discard(replica)

    async def replace(self, replica: Replica, snapshot: Snapshot) -> None:
        """Replace a table with a complete snapshot while new entries are held back."""
        handler, log = self._driver.handler, self._storage.log
        if not await poll_until(
            lambda: replica.core.committed >= snapshot.index or replica.failure,
            poll_s,
            limits.transfer_hold_s_max,
        ):  # the log lags too far: reset it to the snapshot
            handler.release(replica)
            await self.install(replica, snapshot)
            return
        if not replica.failure:
            handler.replace(replica, snapshot)
        await poll_until(lambda: not replica.is_held or replica.failure, poll_s)
        # Until the next checkpoint, a crash brings the old table back. And as long as the
        # transfer's record exists, a restart resets a log that ends before the snapshot. So keep
        # the record until both are on disk.
        checkpointer = self._storage.checkpointer
        logged, applied = log.queued, self._storage.machine.committed
        checkpointer.ask()

        def is_durable() -> bool:
            return log.committed >= logged and checkpointer.durable >= applied

        await poll_until(lambda: is_durable() or self._storage.failure, poll_s)
        self.discard(replica)

    def discard(self, replica: Replica) -> None:
        """Delete the record of a transfer, and its keys unless the snapshot was installed."""
        self._storage.machine.end_transfer(replica.id)
        self._storage.machine.flush()
