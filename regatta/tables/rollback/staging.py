"""Applies a rollback that is too large for one transaction.

Every replica copies the table, the writes change the copy, and the last entry swaps it in, as in a
restore. Meanwhile other writes change both tables; one to the selected keys cancels the rollback.
"""

import asyncio
import secrets
from contextlib import suppress

from regatta.base import clock, limits
from regatta.base.errors import (
    Aborted,
    FailedPrecondition,
    Outcome,
    Reason,
    RegattaError,
    Unavailable,
    handed_over,
)
from regatta.pb.mvcc_pb2 import Command, CommandResult, KeyValue
from regatta.storage.replacement_ids import is_restore
from regatta.tables.engine import Applied, Replica
from regatta.tables.rollback.planning import RollbackPlan, keys_changed

id_bytes = 16


def first_clause(error: RegattaError) -> str:
    """Return the cause in a message, without what it says about the outcome of its step."""
    return str(error).partition(":")[0]


class StagedRollback:
    """Proposes the commands of one rollback, one at a time so that other writes interleave."""

    def __init__(self, plan: RollbackPlan, replica: Replica, author: bytes) -> None:
        self._plan, self._engine, self._replica, self._author = plan, plan.engine, replica, author
        self._id, self._position = secrets.token_bytes(id_bytes), 0
        self._proposed_s = clock.monotonic()

    async def run(self) -> int:
        """Return the revision of the swap. After an error, the copy is deleted."""
        self._check_no_restore()
        try:
            await self._stage()
            finish = Command(type=Command.FINISH_RESTORE)
            finish.restore.incarnation = secrets.token_bytes(id_bytes)
            return (await self._propose(finish)).revision
        except BaseException:
            self._cancel()
            raise

    def _check_no_restore(self) -> None:
        with self._engine.snapshot() as snapshot:
            table = snapshot.find(self._plan.name)
            if table and is_restore(table, snapshot.restoring(table.group)):
                raise FailedPrecondition(
                    "a restore of the table is unfinished, and nothing was rolled back: finish "
                    "or cancel the restore first",
                    reason=Reason.OPERATION_IN_PROGRESS,
                )

    async def _stage(self) -> None:
        try:
            has_more = await self._copy_keys()
            # From the first entry on, the replicas detect writes to the keys.
            await self._plan.check_unchanged(self._plan.revision)
            while has_more:
                await asyncio.sleep(limits.rollback_pause_s)
                has_more = await self._copy_keys()
            async for writes in self._plan.writes():
                if writes.deletes:
                    await self._propose(Command(type=Command.DELETE_BATCH), writes.deletes)
                if writes.puts:
                    await self._propose(Command(type=Command.PUT_BATCH), writes.puts)
                if clock.monotonic() > self._proposed_s + limits.rollback_idle_s_max / 4:
                    await self._copy_keys()  # copies none, but shows that the rollback is running
        except RegattaError as error:  # only the swap changes the table
            text = str(error)
            if isinstance(error, Unavailable):
                text = f"{first_clause(error)}: nothing was written, so retry the rollback"
            raise error.replace(text, outcome=Outcome.NOT_APPLIED) from None

    async def _copy_keys(self) -> bool:
        """Make the replicas copy some more keys, and return whether any remain."""
        keys = self._plan.keys
        command = Command(
            type=Command.STAGE_KEYS,
            kv=KeyValue(key=keys.key),
            range_end=keys.range_end,
            pairs_max=max(self._plan.step_keys, limits.rollback_copy_keys),
        )
        return CommandResult.FromString((await self._propose(command)).result).more

    async def _propose(self, head: Command, batch: bytes = b"") -> Applied:
        head.restore.id, head.restore.previous = self._id, self._position
        self._position, self._proposed_s = self._position + 1, clock.monotonic()
        head.restore.next = self._position
        command = batch + head.SerializeToString()
        try:
            async with asyncio.timeout(limits.restore_timeout_s):
                return await self._engine.propose(
                    self._replica, command, adds_data=True, author=self._author
                )
        except TimeoutError:
            raise Unavailable(
                "the table has no leader: a write may still take effect", reason=Reason.NO_LEADER
            ) from None
        except Aborted:
            self._engine.tables.note_origin(self._plan.name)
            has_moved = self._plan.name in self._engine.tables.followed
            raise (handed_over() if has_moved else keys_changed()) from None

    def _cancel(self) -> None:
        """Delete the copy, unless another restore has taken its place. Does not wait."""
        with suppress(RegattaError):
            with self._engine.snapshot() as snapshot:
                found = snapshot.restoring(self._replica.id)
            if found.id != self._id if found else self._position > 1:
                return
            cancelled = self._engine.change(self._replica, Command(type=Command.CANCEL_RESTORE))
            cancelled.add_done_callback(lambda done: done.cancelled() or done.exception())
