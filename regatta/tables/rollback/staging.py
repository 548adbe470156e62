"""Applies an undelete, or a rollback that is too large for one transaction.

Every replica copies the table, the writes change the copy, and the last entry swaps it in.
Meanwhile other writes change both tables; a client's write to the selected keys is a conflict.
"""

from regatta.base import limits
from regatta.base.errors import Aborted, Outcome, Reason, RegattaError, Unavailable, handed_over
from regatta.pb.mvcc_pb2 import Command
from regatta.storage import ReadSnapshot, TableState
from regatta.tables.rollback.planning import RollbackPlan, keys_changed
from regatta.tables.staging.policy import POLICIES, Purpose
from regatta.tables.staging.records import running_purpose
from regatta.tables.staging.staged_table import StagedTable, limited_to

PUTS, DELETES = (
    Command(type=kind).SerializeToString() for kind in (Command.PUT_BATCH, Command.DELETE_BATCH)
)
# The position counts the work that is done, so that every replica can report the progress.
complete_position = 10**9


def rollback_progress(snapshot: ReadSnapshot, table: TableState) -> float | None:
    """Return the share of a table's rollback that is staged; None if it has none."""
    record = snapshot.restoring(table.group)
    if record is None or running_purpose(snapshot, table) != Purpose.ROLLBACK:
        return None
    return min(record.position / complete_position, 1.0)


class StagedRollback:
    """Stages the writes of one plan."""

    def __init__(self, plan: RollbackPlan, staged: StagedTable, work: int = 0) -> None:
        """*work* is the number of keys to copy and to write."""
        self._plan, self._staged = plan, staged
        self._key_advance = complete_position / work if work else 0.0
        self._changed: tuple[bytes, bytes] | None = None
        self.created = 0

    async def run(self, fields: Command | None = None) -> int:
        """Return the revision of the swap, for which an undelete has *fields*. Cleans up."""
        try:
            await self._stage()
            if fields is not None:
                return await self._staged.finish(fields)
            return await self._staged.finish_write(lambda *_: limited_to(self._changed))
        except BaseException as error:
            if self._staged.position:
                self._staged.abandon()
            if isinstance(error, Aborted) and error.reason == Reason.STAGING_DISCARDED:
                raise self._why_discarded().replace(outcome=Outcome.NOT_APPLIED) from None
            raise

    async def _stage(self) -> None:
        try:
            await self._staged.begin()
            await self._copy()
            await self._write()
        except RegattaError as error:  # only the swap changes the table
            text, noun = str(error), POLICIES[self._staged.purpose].noun
            if isinstance(error, Unavailable):  # the rest is about the outcome of one step
                text = f"{str(error).partition(':')[0]}: nothing was written, so retry the {noun}"
            raise error.replace(text, outcome=Outcome.NOT_APPLIED) from None

    async def _copy(self) -> None:
        staged, keys = self._staged, self._plan.keys
        advance = self._advance(limits.staging_step_keys)
        step_count = limits.staging_steps_pending_max
        has_more = await staged.copy(keys, advance=advance)
        if not staged.ignores_conflicts:  # from the first entry on, the replicas detect them
            await self._plan.check_unchanged(self._plan.revision)
        while has_more:
            has_more = await staged.copy(keys, step_count=step_count, advance=advance)

    async def _write(self) -> None:
        staged = self._staged
        async for writes in self._plan.writes():
            steps = [staged.step(writes.deletes + DELETES)] if writes.deletes else []
            # Even an empty step shows that the rollback is running.
            steps.append(staged.step(writes.puts + PUTS, self._advance(writes.key_count)))
            await staged.write(steps, limits.staging_steps_pending_max)
            self.created += writes.summary.created
            if writes.changed:
                self._changed = (self._changed or writes.changed)[0], writes.changed[1]
        await staged.append([])

    def _advance(self, key_count: int) -> int:
        return max(round(key_count * self._key_advance), 1)

    def _why_discarded(self) -> RegattaError:
        staged, tables = self._staged, self._staged.engine.tables
        tables.note_origin(staged.name)
        if staged.name in tables.followed:
            return handed_over()
        with staged.engine.snapshot() as snapshot:
            running = running_purpose(snapshot, staged.table(snapshot))
        if running is None and not staged.ignores_conflicts:
            return keys_changed()
        noun = POLICIES[running].noun if running else "operation"
        return Aborted(
            f"a later {noun} of the table has taken precedence, and nothing was rolled back: "
            "check the table once that has ended",
            reason=Reason.STAGING_DISCARDED,
        )
