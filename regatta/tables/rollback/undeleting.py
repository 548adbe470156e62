"""Brings a deleted table back from this node's history, with its revisions, leases and options."""

import logging
import re

from regatta.base import limits
from regatta.base.errors import Aborted, FailedPrecondition, NotFound, Reason, RegattaError
from regatta.base.printable import client_name, table_name
from regatta.pb.mvcc_pb2 import Command
from regatta.pb.regatta_pb2 import UndeleteTableResponse
from regatta.storage import ReadSnapshot
from regatta.storage._diff import DiffScan
from regatta.storage._history_reads import era_before
from regatta.storage.eras import EndedEra
from regatta.storage.table_meta import TableOptions
from regatta.tables.engine import Engine
from regatta.tables.engine.undo_protection import WHOLE_TABLE
from regatta.tables.engine.write_policy import Creation
from regatta.tables.history.timeline import Moment, Timeline
from regatta.tables.rollback.planning import NO_TABLE, RollbackPlan
from regatta.tables.rollback.rolling_back import Requester
from regatta.tables.rollback.staging import StagedRollback
from regatta.tables.staging.options import options_for, restore_options
from regatta.tables.staging.policy import Purpose
from regatta.tables.staging.staged_table import StagedTable, discard_if_hidden

log = logging.getLogger("regatta.history")


class UndeletePlan(RollbackPlan):
    """Leads from an empty table to the records of the deleted one."""

    def _scan(self, snapshot: ReadSnapshot, key: bytes, listed_max: int) -> DiffScan:
        deleted = Timeline(snapshot, self.name).view(Moment(self.to_revision))
        return DiffScan(
            *(snapshot, NO_TABLE, deleted[1:], key, self.keys.range_end),
            number=0,
            listed_max=0,
            changes_max=limits.staging_step_keys,
            now_ms=self.now_ms,
            is_undelete=True,
        )

    async def check_unchanged(self, since: int) -> None:
        """Raise FailedPrecondition if the table has been written since its deletion."""
        with self.engine.snapshot() as snapshot:
            table, ended = snapshot.find(self.name), era_before(snapshot, self.name)
        is_replaced = ended is not None and ended.last != self.to_revision
        if table is not None and (table.key_count or table.era.changed_ms or is_replaced):
            raise exists_again(self.name, self.to_revision)


async def undelete(engine: Engine, requester: Requester, name: bytes) -> UndeleteTableResponse:
    """Create a deleted table again. One that exists but was never written counts as deleted."""
    await engine.tables.refresh()
    await engine.catch_up(name)
    async with engine.history.holds.hold(name):
        deleted = last_deletion(engine, name)
        plan = UndeletePlan(
            engine, requester.client, name, WHOLE_TABLE, deleted.end, deleted.last, engine.time_ms()
        )
        await plan.check_unchanged(plan.revision)
        replica = await engine.tables.for_staging(
            name,
            creates=True,
            is_explicit=True,
            client=requester.peer,
            kind=Creation.UNDELETED,
            revision_floor=deleted.end,
        )
        staged = StagedTable(engine, replica, Purpose.UNDELETE, author=requester.author)
        writes = StagedRollback(plan, staged)
        try:
            revision = await writes.run(await swap_fields(staged, deleted.options))
        except RegattaError as error:
            await discard_if_hidden(engine, name)
            raise explained(engine, plan, error) from None
    if not staged.is_stated and any(deleted.options.quotas):
        await engine.tables.set_quota(name, *deleted.options.quotas)
    log.info("undeleted table %s for %s", table_name(name), client_name(requester.peer))
    return UndeleteTableResponse(revision=revision, key_count=writes.created)


async def swap_fields(staged: StagedTable, saved: TableOptions) -> Command:
    """Return the fields with which the swap brings back the table's options."""
    if not staged.is_stated:  # without quotas, which these replicas would apply to the undelete
        await restore_options(staged, TableOptions(saved.history_retention_ms))
        return Command()
    with staged.engine.snapshot() as snapshot:
        table = staged.table(snapshot)
    return Command(meta={"options": (options_for(table, saved) if table else saved)._asdict()})


def explained(engine: Engine, plan: UndeletePlan, error: RegattaError) -> RegattaError:
    """Return the error of an undelete that has begun."""
    if error.reason == Reason.HANDED_OVER or engine.tables.is_followed(plan.name):
        # Only this cluster has the deleted keys.
        return error.replace(
            "the table was not undeleted, since the writes have moved to another cluster: switch "
            "back, and run `regatta tables undelete` again"
        )
    if isinstance(error, Aborted) and error.reason == Reason.CONFLICT:
        return error.replace(str(exists_again(plan.name, plan.to_revision)))
    return error


def exists_again(name: bytes, revision: int) -> FailedPrecondition:
    """Return the error for a table that was deleted after *revision*, and has new keys."""
    # The command line inserts a name that needs quotes.
    operand = f" {name.decode()}" if re.fullmatch(rb"\w[\w./-]*", name) else ""
    return FailedPrecondition(
        "the table exists again: to replace its keys with the deleted ones, run "
        f"`regatta rollback{operand} --to={revision}`",
        reason=Reason.TABLE_EXISTS,
    )


def last_deletion(engine: Engine, name: bytes) -> EndedEra:
    """Return the era that the last deletion of a table has ended. Raises NotFound."""
    with engine.snapshot() as snapshot:
        newest, ended = era_before(snapshot, name), next(Timeline(snapshot, name).deletions(), None)
    if ended is not None:
        if ended == newest:
            return ended
        if engine.tables.has(name):
            raise exists_again(name, ended.last)
    if engine.tables.has(name):
        raise FailedPrecondition(
            "the table exists: there is nothing to undelete", reason=Reason.TABLE_EXISTS
        )
    raise NotFound(
        "table not found in the history of this node: try another node, or restore a backup",
        reason=Reason.TABLE_NOT_IN_HISTORY,
    )
