"""Rolls keys back through the table's log, and undeletes tables.

One node reads its history, and proposes the result as ordinary writes, so the replicas need none.
"""

import asyncio
import logging
from collections.abc import Hashable
from dataclasses import dataclass

from regatta.base import effects, limits
from regatta.base.errors import (
    Aborted,
    FailedPrecondition,
    NotFound,
    Outcome,
    PermissionDenied,
    Reason,
    RegattaError,
    table_read_only,
)
from regatta.base.printable import client_name, table_name
from regatta.pb.regatta_pb2 import HistoryChange, RollbackResponse
from regatta.storage._history_reads import era_before
from regatta.storage.eras import EndedEra
from regatta.storage.table_meta import TableRole
from regatta.tables.engine import Engine, readable
from regatta.tables.engine.undo_protection import WHOLE_TABLE, ChangedKeys, protect_undo
from regatta.tables.engine.write_policy import Creation
from regatta.tables.history.change_pages import KeySelection
from regatta.tables.history.timeline import Moment, Timeline
from regatta.tables.rollback.planning import RollbackPlan, Writes, keys_changed, transaction
from regatta.tables.rollback.staging import StagedRollback

log = logging.getLogger("regatta.history")

ALL_KEYS = KeySelection(b"\0", b"\0")


@dataclass(frozen=True, slots=True)
class Requester:
    """Who asks for a rollback."""

    client: Hashable  # for the limits of long reads
    peer: str  # for the log
    author: bytes


async def roll_back(
    engine: Engine,
    requester: Requester,
    name: bytes,
    keys: KeySelection,
    to: Moment,
    *,
    unchanged_since: int = 0,
    dry_run: bool = False,
    may_stage: bool = True,
    require_undo: bool = False,
) -> RollbackResponse:
    """Return the selected keys to their state at *to*. The header has only the revision."""
    await engine.catch_up(name)
    async with engine.history.holds.hold(name) as hold:
        plan = plan_of(engine, requester, name, keys, to)
        hold.revision = min(plan.to_revision, unchanged_since or plan.to_revision)
        if unchanged_since:
            await plan.check_unchanged(unchanged_since)
        response, command, changed = await survey(plan)
        if response.is_staged and not may_stage:
            raise PermissionDenied(
                "a rollback of this size replaces the table, which needs read and write "
                "permission on all its keys: select fewer keys, or ask an administrator"
            )
        response.drops_history = bool(change_count(response)) and not await protect_undo(
            *(engine, requester.client, name, changed, requester.author),
            is_required=require_undo,
            dry_run=dry_run,
        )
        if not dry_run and change_count(response):
            with effects.single_step():
                response.header.revision = await apply(plan, command, requester.author)
            log.info(
                "rolled back %d keys of table %s to revision %d for %s",
                *(change_count(response), table_name(name), plan.to_revision),
                client_name(requester.peer),
            )
    return response


def plan_of(
    engine: Engine, requester: Requester, name: bytes, keys: KeySelection, to: Moment
) -> RollbackPlan:
    """Return the plan of a rollback from the newest revision."""
    with engine.snapshot() as snapshot:
        timeline = Timeline(snapshot, name)
        timeline.check_not_deleted()
        if readable(timeline.table).meta.role == TableRole.KAFKA:
            raise table_read_only()
        revisions = timeline.newest, timeline.view(to).revision
        ended = era_before(snapshot, name)
    # A swap is undone in larger steps: its load has delayed other requests more than they do.
    is_swap = ended and ended.cause == HistoryChange.TABLE_REPLACED and revisions[1] < ended.end
    step_keys = limits.replacement_step_keys if is_swap else limits.rollback_step_keys
    return RollbackPlan(
        engine, requester.client, name, keys, *revisions, engine.time_ms(), step_keys
    )


def change_count(response: RollbackResponse) -> int:
    """Return the number of keys that a rollback writes or deletes."""
    return response.created + response.changed + response.deleted


async def survey(plan: RollbackPlan) -> tuple[RollbackResponse, bytes, ChangedKeys]:
    """Return what a rollback changes, and its transaction unless it must be staged."""
    response = RollbackResponse(revision=plan.revision, to_revision=plan.to_revision)
    count_max = min(plan.engine.txn_operations_max, limits.txn_compare_pairs_max)
    kept: list[Writes] = []
    size = 0
    async for writes in plan.writes(limits.rollback_listed_max):
        if response.ByteSize() < limits.history_page_bytes:
            response.differences.extend(writes.summary.differences)
        for field in ("created", "changed", "deleted", "expired"):
            setattr(response, field, getattr(response, field) + getattr(writes.summary, field))
        size += len(writes.puts) + len(writes.deletes)
        response.is_staged = size > limits.request_bytes_max or change_count(response) > count_max
        if not response.is_staged:
            kept.append(writes)
    if response.is_staged:
        return response, b"", WHOLE_TABLE
    built = await asyncio.to_thread(transaction, plan.name, kept, plan.now_ms)
    command = built.SerializeToString()
    response.is_staged = (
        len(command) > limits.request_bytes_max
        or max(len(built.txn.success), len(built.txn.compare)) > count_max
    )
    if response.is_staged:
        return response, b"", WHOLE_TABLE
    return response, command, b"".join(one.deletes + one.puts for one in kept)


async def apply(plan: RollbackPlan, command: bytes, author: bytes) -> int:
    """Propose a rollback's transaction, or else stage it. Returns its revision."""
    replica = await plan.engine.tables.for_write(plan.name, adds_data=False)
    if not command:
        return await StagedRollback(plan, replica, author).run()
    await plan.check_unchanged(plan.revision)
    applied = await plan.engine.propose(replica, command, adds_data=True, author=author)
    if applied.failure_branch:
        raise keys_changed()
    return applied.revision


async def undelete(engine: Engine, requester: Requester, name: bytes) -> RollbackResponse:
    """Create a deleted table again, and roll it back to its last revision.

    A table that exists but was never written counts as deleted, so a retry finishes the work.
    """
    await engine.tables.refresh()
    await engine.catch_up(name)
    async with engine.history.holds.hold(name):
        deleted = last_deletion(engine, name)
        advice = f"run `regatta rollback` on it with --to {deleted.last}"
        if was_written(engine, name):
            raise FailedPrecondition(
                f"the table exists again: to replace its keys with the deleted ones, {advice}",
                reason=Reason.TABLE_EXISTS,
            )
        if not engine.tables.has(name):
            await engine.tables.for_write(
                name, is_explicit=True, client=requester.peer, kind=Creation.UNDELETED
            )
        try:
            if retention_ms := deleted.options.history_retention_ms:
                await engine.tables.set_retention(name, retention_ms)
            with engine.snapshot() as snapshot:
                created = readable(snapshot.find(name)).first_index - 1
            return await roll_back(
                engine, requester, name, ALL_KEYS, Moment(deleted.last), unchanged_since=created
            )
        except RegattaError as error:
            if engine.tables.is_followed(name):  # only this cluster has the deleted keys
                reason = "the writes have moved to another cluster"
                advice = "switch back, and run `regatta tables undelete` again"
            elif isinstance(error, Aborted):
                reason = "it was written meanwhile"
            else:
                reason, advice = str(error), "run `regatta tables undelete` again"
            raise error.replace(
                f"the table was created, but its keys were not restored ({reason}): {advice}",
                outcome=Outcome.UNKNOWN,
            ) from None


def was_written(engine: Engine, name: bytes) -> bool:
    """Return whether a table exists, and has had a key since it was created."""
    with engine.snapshot() as snapshot:
        table = snapshot.find(name)
    return table is not None and bool(table.key_count or table.era.changed_ms)


def last_deletion(engine: Engine, name: bytes) -> EndedEra:
    """Return the era that the last deletion of a table has ended. Raises NotFound."""
    with engine.snapshot() as snapshot:
        ended = era_before(snapshot, name)
    if ended is not None and ended.cause == HistoryChange.TABLE_DELETED:
        return ended
    if engine.tables.has(name):
        raise FailedPrecondition(
            "the table exists: there is nothing to undelete", reason=Reason.TABLE_EXISTS
        )
    raise NotFound(
        "table not found in the history of this node: try another node, or restore a backup",
        reason=Reason.TABLE_NOT_IN_HISTORY,
    )
