"""What a watch waits for, on standard error."""

from collections.abc import AsyncIterator
from typing import TYPE_CHECKING

from regatta.base.printable import printable
from regatta.cli.output.text import print_notice

if TYPE_CHECKING:
    from regatta_client import Update

OF_WRITES = " before the answer came"  # from there on, errors tell what that means for writes


async def noted(updates: "AsyncIterator[Update]", table: str) -> "AsyncIterator[Update]":
    """Yield updates of a table, and say when and why the watch has to wait for a node."""
    is_waiting = True  # for a node
    reason = ""  # that was told last
    revision = 0
    async for update in updates:
        if update.error is not None:
            if update.error.text != reason:
                reason = update.error.text
                shown = printable(reason.partition(OF_WRITES)[0])
                print_notice(f"regatta: {shown}; trying again")
            is_waiting = True
            continue
        if update.kind == "state-begin" and revision:
            print_notice("regatta: the changes since are no longer known, so all pairs follow")
        if is_waiting and update.position.revision:
            is_waiting, reason, revision = False, "", update.position.revision
            print_notice(
                f"regatta: watching {printable(table)}, with all changes after revision {revision}"
            )
        yield update
