"""Rolls keys back through the table's log.

One node reads its history, and proposes the result as ordinary writes, so the replicas need none.
"""

import logging
from collections.abc import Hashable
from dataclasses import dataclass, replace
from itertools import count
from typing import NamedTuple

from regatta.base import effects, limits
from regatta.base.errors import NO_FEATURE, Aborted, PermissionDenied, Reason
from regatta.base.printable import client_name, table_name
from regatta.base.threads import in_background
from regatta.pb.members_pb2 import STAGING_PURPOSES
from regatta.pb.regatta_pb2 import RollbackResponse
from regatta.storage import TableState
from regatta.storage._quotas import check_quota
from regatta.tables.engine import Engine, Replica, readable
from regatta.tables.engine.client_changes import before_last_change
from regatta.tables.engine.undo_protection import WHOLE_TABLE, ChangedKeys, protect_undo
from regatta.tables.history.change_pages import KeySelection
from regatta.tables.history.timeline import Moment, Timeline
from regatta.tables.rollback.guards import guarded
from regatta.tables.rollback.planning import (
    RollbackPlan,
    Writes,
    change_count,
    keys_changed,
    transaction,
)
from regatta.tables.rollback.staging import StagedRollback
from regatta.tables.staging.policy import Purpose
from regatta.tables.staging.records import check_precedence, running_purpose
from regatta.tables.staging.staged_table import StagedTable

log = logging.getLogger("regatta.history")


@dataclass(frozen=True, slots=True)
class Requester:
    """Who asks for a rollback."""

    client: Hashable  # for the limits of long reads
    peer: str  # for the log
    author: bytes


class RollbackSurvey(NamedTuple):
    """What a rollback would change."""

    response: RollbackResponse
    table: TableState
    added_bytes: int
    command: bytes  # its transaction, unless the response says that it is staged
    changed: ChangedKeys


async def roll_back(
    engine: Engine,
    requester: Requester,
    name: bytes,
    keys: KeySelection,
    to: Moment | None,
    *,
    unchanged_since: int = 0,
    dry_run: bool = False,
    may_stage: bool = True,
    force: bool = False,
    require_undo: bool = False,
) -> RollbackResponse:
    """Return the selected keys to their state at *to*, or else before their last change.

    With *force*, writes to them during the rollback are no conflict. The header of the response has
    only the revision.
    """
    await engine.catch_up(name)
    async with engine.history.holds.hold(name) as hold:
        newest = 0
        if to is None:
            newest = engine.revision_of(name)[0]
            to = Moment(await before_last_change(engine, requester.client, name, keys, newest))
        for attempt in count():
            plan = plan_of(engine, requester, name, keys, to)
            if newest and not attempt:  # a later write must be a conflict, and not be undone
                plan = replace(plan, revision=newest)
            hold.revision = min(plan.to_revision, unchanged_since or plan.to_revision)
            if unchanged_since:
                await plan.check_unchanged(unchanged_since)
            must_stage = attempt == limits.rollback_attempts_max
            if must_stage and not may_stage:
                raise keys_changed()
            found = await survey(plan, force=force, must_stage=must_stage)
            response = found.response
            check(plan, found, may_stage=may_stage, force=force)
            response.drops_history = bool(change_count(response)) and not await protect_undo(
                *(engine, requester.client, name, found.changed, requester.author),
                is_required=require_undo,
                dry_run=dry_run,
            )
            if dry_run or not change_count(response):
                return response
            if revision := await apply(plan, found, requester.author, force=force):
                break
            to = Moment(plan.to_revision) if plan.to_revision else to
            unchanged_since = 0 if force else plan.revision
    response.header.revision = revision
    log.info(
        "rolled back %d keys of table %s to revision %d for %s",
        *(change_count(response), table_name(name), plan.to_revision, client_name(requester.peer)),
    )
    return response


def plan_of(
    engine: Engine, requester: Requester, name: bytes, keys: KeySelection, to: Moment
) -> RollbackPlan:
    """Return the plan of a rollback from the newest revision."""
    engine.check_not_skipped(name, to.revision)
    with engine.snapshot() as snapshot:
        timeline = Timeline(snapshot, name)
        timeline.check_not_deleted()
        engine.peers.comparer.check_source(readable(timeline.table).group)
        revisions = timeline.newest, timeline.view(to).revision
    return RollbackPlan(engine, requester.client, name, keys, *revisions, engine.time_ms())


async def survey(plan: RollbackPlan, *, force: bool, must_stage: bool) -> RollbackSurvey:
    """Find out what a rollback changes, and how."""
    response = RollbackResponse(revision=plan.revision, to_revision=plan.to_revision)
    response.is_staged = must_stage
    count_max = min(plan.engine.txn_operations_max, limits.txn_compare_pairs_max)
    kept: list[Writes] = []
    size = added_bytes = 0
    async for writes in plan.writes(limits.rollback_listed_max):
        if response.ByteSize() < limits.history_page_bytes:
            response.differences.extend(writes.summary.differences)
        for field in ("created", "changed", "deleted", "expired", "locks"):
            setattr(response, field, getattr(response, field) + getattr(writes.summary, field))
        size += len(writes.puts) + len(writes.deletes)
        added_bytes += writes.added_bytes
        response.is_staged |= size > limits.request_bytes_max or change_count(response) > count_max
        if not response.is_staged:
            kept.append(writes)
    command = b""
    if not response.is_staged:
        built = await in_background(transaction, plan, kept, force=force)
        command = built.SerializeToString()
        response.is_staged = (
            len(command) > limits.request_bytes_max
            or max(len(built.txn.success), len(built.txn.compare)) > count_max
        )
    with plan.engine.snapshot() as snapshot:
        table = readable(snapshot.find(plan.name))
    if response.is_staged:
        return RollbackSurvey(response, table, added_bytes, b"", WHOLE_TABLE)
    changed = b"".join(writes.deletes + writes.puts for writes in kept)
    return RollbackSurvey(response, table, added_bytes, command, changed)


def check(plan: RollbackPlan, found: RollbackSurvey, *, may_stage: bool, force: bool) -> None:
    """Raise the errors that a dry run and the rollback itself can foresee."""
    check_quota(found.table, found.response.created - found.response.deleted, found.added_bytes)
    if not found.response.is_staged:
        return
    if not may_stage:
        raise PermissionDenied(
            "a rollback of this size replaces the table, which needs read and write "
            "permission on all its keys: select fewer keys, or ask an administrator"
        )
    if force:
        plan.engine.peers.require(STAGING_PURPOSES, f"force: {NO_FEATURE}")
    with plan.engine.snapshot() as snapshot:
        check_precedence(running_purpose(snapshot, found.table), Purpose.ROLLBACK)


async def apply(plan: RollbackPlan, found: RollbackSurvey, author: bytes, *, force: bool) -> int:
    """Write a rollback, and return its revision; 0 if a comparison of its transaction was false."""
    replica = await plan.engine.tables.for_write(plan.name, adds_data=False)
    if found.response.is_staged:
        staged = StagedTable(plan.engine, replica, Purpose.ROLLBACK, author=author)
        staged.ignores_conflicts = force
        work = found.table.key_count + change_count(found.response)
        with effects.single_step():
            return await StagedRollback(plan, staged, work).run()
    if force:
        return await transact(plan.engine, replica, found.command, author)
    async for command in guarded(plan, found.command):
        await plan.check_unchanged(plan.revision)  # the guard detects later writes
        if revision := await transact(plan.engine, replica, command, author):
            return revision
    return 0


async def transact(engine: Engine, replica: Replica, command: bytes, author: bytes) -> int:
    """Propose a transaction, and return its revision; 0 if one of its conditions was false."""
    try:
        applied = await engine.propose(replica, command, adds_data=True, author=author)
    except Aborted as error:
        if error.reason != Reason.CONFLICT:
            raise
        return 0
    if applied.failure_branch:
        effects.current().drop_step()
        return 0
    return applied.revision
