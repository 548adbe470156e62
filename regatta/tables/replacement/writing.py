"""Stages the requests of a client that replaces a table, or changes a copy of it.

A node keeps nothing between requests: each names the position that it follows, so it may go to any
node, and may be repeated.
"""

from collections.abc import Hashable

from regatta.base import limits
from regatta.base.errors import Aborted, FailedPrecondition, OutOfRange, Reason
from regatta.tables.engine import KeySelection
from regatta.tables.engine.client_changes import newest_change
from regatta.tables.staging.records import DRY_RUN_SLOTS
from regatta.tables.staging.staged_table import StagedTable


async def write(staged: StagedTable, transaction: bytes) -> None:
    """Stage an encoded TXN command, unless it was applied before."""
    step = staged.step(transaction)
    if step.previous:
        if not await staged.resume():
            raise staged.discarded()
        await staged.write([step])
        return
    for attempts_left in reversed(range(len(DRY_RUN_SLOTS) + 1)):
        await staged.begin()
        try:
            await staged.write([step])
        except FailedPrecondition as error:  # another dry run may have just taken the slot
            if error.reason != Reason.OPERATION_IN_PROGRESS or not attempts_left:
                raise
        else:
            return


async def copy(staged: StagedTable, client: Hashable, keys: KeySelection, since: int) -> None:
    """Begin with a copy of the table. Raises Aborted if *keys* have changed after *since*."""
    await staged.begin()
    has_more = await staged.copy(keys)
    if since:
        await check_unchanged(staged, client, keys, since)
    while has_more:
        has_more = await staged.copy(keys, step_count=limits.staging_steps_pending_max)


async def check_unchanged(
    staged: StagedTable, client: Hashable, keys: KeySelection, since: int
) -> None:
    """Raise Aborted unless the history shows that no client has changed *keys* after *since*."""
    try:
        changed = await newest_change(staged.engine, client, staged.name, keys, since)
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
