"""Reports the connection state of a watch on standard error."""

from collections.abc import AsyncIterator
from typing import TYPE_CHECKING

from regatta.base.printable import printable
from regatta.cli.output.text import print_notice

if TYPE_CHECKING:
    from regatta_client import Update

WRITE_OUTCOME = (
    " before the response arrived"  # the rest of such an error is relevant only to writes
)


async def with_notices(updates: "AsyncIterator[Update]", table: str) -> "AsyncIterator[Update]":
    """Pass updates through, reporting when and why the watch is waiting for a node."""
    is_waiting = True  # for a node
    reason = ""  # the last error reported
    revision = 0
    async for update in updates:
        if update.error is not None:
            if update.error.text != reason:
                reason = update.error.text
                shown = printable(reason.partition(WRITE_OUTCOME)[0])
                print_notice(f"regatta: {shown}; retrying")
            is_waiting = True
            continue
        if update.kind == "state-begin" and revision:
            print_notice("regatta: the missed changes are no longer known; sending all keys again")
        if is_waiting and update.position.revision:
            is_waiting, reason, revision = False, "", update.position.revision
            print_notice(
                f"regatta: watching {printable(table)}, with all changes after revision {revision}"
            )
        yield update
