"""Fills the hidden table of a replacement, through the table's log, as a restore does.

A node keeps nothing between requests: each names the position that it follows, so it may go to any
node, and may be repeated.
"""

import asyncio
from collections.abc import Hashable

from regatta.base import limits
from regatta.base.errors import Aborted, FailedPrecondition, OutOfRange, Reason, Unavailable
from regatta.pb.mvcc_pb2 import Command, CommandResult, KeyValue
from regatta.storage import ReadSnapshot, TableState
from regatta.storage._read_snapshot import RestoreState
from regatta.storage.replacement_ids import is_replacement, stored_id
from regatta.tables.engine import Applied, Engine, KeySelection, Replica
from regatta.tables.engine.client_changes import newest_change

DISCARDED = (
    "the staged keys were discarded, and the table was not changed: another replacement, a "
    "rollback or a restore has begun, someone has written to the selected keys, or the client was "
    "idle for too long. Start again. A switchover discards staged keys too"
)


def cancel_command(restore_id: bytes) -> Command:
    """Return the command that discards a hidden table, unless another one has taken its place."""
    return Command(type=Command.CANCEL_RESTORE, restore={"id": restore_id}, is_replacement=True)


class HiddenTable:
    """The hidden table of one replacement, during one request."""

    def __init__(
        self, engine: Engine, replica: Replica, client_id: bytes, position: int, author: bytes
    ) -> None:
        self.engine, self.name, self.position = engine, engine.tables.name_of(replica.id), position
        self.group = replica.id
        self._replica, self._id, self.author = replica, stored_id(client_id), author

    def find(self, snapshot: ReadSnapshot) -> tuple[TableState, RestoreState]:
        """Return the table and the hidden table. Raises Aborted unless it is at `position`."""
        table, staged = snapshot.find(self.name), snapshot.restoring(self.group)
        if not (table and staged and (staged.id, staged.position) == (self._id, self.position)):
            raise Aborted(DISCARDED, reason=Reason.STAGING_DISCARDED)
        return table, staged

    async def write(self, transaction: bytes) -> None:
        """Apply an encoded TXN command, unless it was applied before."""
        if not self.position:
            await self._check_is_free()
        try:
            await self._step(Command(), transaction)
        except Aborted:
            with self.engine.snapshot() as snapshot:
                self.find(snapshot)

    async def copy(self, client: Hashable, keys: KeySelection, unchanged_since: int) -> None:
        """Begin with a copy of the table. From now on, a write to *keys* discards the copy."""
        await self._check_is_free()
        has_more = await self._copy_keys(keys)
        if unchanged_since:
            await self._check_unchanged(client, keys, unchanged_since)
        while has_more:
            await asyncio.sleep(limits.rollback_pause_s)
            has_more = await self._copy_keys(keys)

    async def swap(self, incarnation: bytes) -> Applied:
        """Put the hidden table in the table's place."""
        return await self._step(
            Command(type=Command.FINISH_RESTORE, restore={"incarnation": incarnation})
        )

    async def cancel(self) -> None:
        """Discard the hidden table, if it still exists."""
        await self.engine.change(self._replica, cancel_command(self._id))

    async def propose(self, command: bytes) -> Applied:
        """Propose an encoded command, and wait until this node has applied it."""
        try:
            async with asyncio.timeout(limits.restore_timeout_s):
                return await self.engine.propose(
                    self._replica, command, adds_data=True, author=self.author
                )
        except TimeoutError:
            raise Unavailable(
                "the table has no leader: a write may still take effect", reason=Reason.NO_LEADER
            ) from None

    async def _step(self, head: Command, body: bytes = b"") -> Applied:
        head.is_replacement, head.restore.id = True, self._id
        head.restore.previous, self.position = self.position, self.position + 1
        head.restore.next = self.position
        try:
            return await self.propose(body + head.SerializeToString())
        except Aborted:
            raise Aborted(DISCARDED, reason=Reason.STAGING_DISCARDED) from None

    async def _copy_keys(self, keys: KeySelection) -> bool:
        """Make the replicas copy some more keys, and return whether any remain."""
        command = Command(
            type=Command.STAGE_KEYS,
            kv=KeyValue(key=keys.key),
            range_end=keys.range_end,
            pairs_max=limits.replacement_step_keys,
        )
        return CommandResult.FromString((await self._step(command)).result).more

    async def _check_is_free(self) -> None:
        """Raise FailedPrecondition if the table is being restored or rolled back."""
        await self.engine.catch_up(self.name)
        with self.engine.snapshot() as snapshot:
            staged = snapshot.restoring(self.group)
        if staged and not is_replacement(staged.id):
            raise FailedPrecondition(
                "a restore or a large rollback of the table is unfinished, and nothing was "
                "written: wait for it, or cancel the restore",
                reason=Reason.OPERATION_IN_PROGRESS,
            )

    async def _check_unchanged(self, client: Hashable, keys: KeySelection, since: int) -> None:
        try:
            changed = await newest_change(self.engine, client, self.name, keys, since)
        except OutOfRange:
            problem = "the table has changed, and its history does not show which keys have"
        else:
            if not changed:
                return
            problem = f"the selected keys have changed in revision {changed}"
        raise Aborted(
            f"{problem}, after revision {since}: nothing was written, so read them again",
            reason=Reason.CONFLICT,
        )
