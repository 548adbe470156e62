"""Reports the connection state of a watch on standard error."""

import math
from collections.abc import AsyncIterator
from typing import TYPE_CHECKING

from regatta.base.printable import printable
from regatta.cli.output.commands import with_connection
from regatta.cli.output.text import print_notice

if TYPE_CHECKING:
    from regatta_client import Update

behind_s_min = 10.0  # a follower cluster's lag is reported from here on, until it has halved


async def with_notices(updates: "AsyncIterator[Update]", table: str) -> "AsyncIterator[Update]":
    """Pass updates through, reporting when the watch waits for a node, or its cluster lags."""
    is_waiting = True  # for a node
    reason = ""  # the last error reported
    revision = 0
    is_behind = False  # the lag of a follower cluster was reported
    async for update in updates:
        if update.error is not None:
            if update.error.text != reason:
                reason = update.error.text
                shown = printable(with_connection(update.error.metadata.get("problem", reason)))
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
        lag_s, local_s = update.lag_s, update.local_lag_s
        # A node that is behind its own cluster says nothing about that cluster.
        if lag_s is not None and local_s is not None and local_s < behind_s_min / 2:
            was_behind = is_behind
            is_behind = lag_s >= (behind_s_min / 2 if was_behind else behind_s_min)
            if is_behind != was_behind:
                print_notice(f"regatta: {lag_notice(lag_s)}")
        yield update


def lag_notice(lag_s: float) -> str:
    """Describe the lag of a follower cluster."""
    if lag_s == math.inf:
        return "the lag of this follower cluster is unknown"
    return f"this follower cluster is {lag_s:.1f} s behind the cluster that accepts the writes"
