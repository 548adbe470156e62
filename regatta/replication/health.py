"""Summarizes the state of a follower's tables, for its status, its metrics and its reports."""

import math
from collections.abc import Collection
from typing import NamedTuple

from regatta.base import clock, limits
from regatta.base.printable import table_name
from regatta.replication.followed_table import FollowedTable
from regatta.replication.follower_node import Follower


class FollowerHealth(NamedTuple):
    """The state of all tables that a node follows."""

    as_of_s: float  # they all have the writes up to this time
    overdue_s: float  # the largest lag beyond a table's delay, unless it is stopped here or above
    delay_s: float  # the longest delay of a table
    stopped_count: int  # tables that need an operator
    held_count: int  # those of them that are held
    replaced_count: int  # those of them that accepted writes until another cluster was promoted
    stalled_count: int  # other tables that make no progress, although the leader is connected

    def notice(self) -> str:
        """Return a short reason why replication is impaired, or an empty string."""
        count = self.stopped_count + self.stalled_count
        subject = "1 table is" if count == 1 else f"{count} tables are"
        return f"{subject} not followed: see `regatta replication status`" if count else ""


def health_of(follower: Follower) -> FollowerHealth:
    """Return the state of a node's tables. Thread-safe."""
    now_s, tables = clock.monotonic(), list(follower.tables.copy().values())
    lagging = [
        table for table in follower.lagging.copy() if table.gone_s is None or table.is_stopped
    ]
    stopped = {followed for followed in lagging if followed.is_stopped}.union(
        other for other in tables if other.difference
    )
    if follower.problem:
        stalled = set()
    elif follower.is_current:
        stalled = {table for table in lagging if table.is_stalled or table.above.problem}
    else:
        stalled = {table for table in tables if table.gone_s is None}
    moving = (table for table in lagging if not (table.is_stopped or table.above.problem))
    due_s = min([follower.heard_s, *(follower.as_of(table) + delay_of(table) for table in moving)])
    return FollowerHealth(
        as_of_s=min([follower.heard_s, *map(follower.as_of, lagging)]),
        overdue_s=max(0.0, now_s - due_s),
        delay_s=max(map(delay_of, tables), default=follower.options.delay_s),
        stopped_count=len(stopped),
        held_count=sum(table.is_held for table in stopped),
        replaced_count=sum(bool(table.upstream and table.upstream.was_own) for table in stopped),
        stalled_count=len(stalled - stopped),
    )


def delay_of(table: FollowedTable) -> float:
    """Return the intended part of a table's lag."""
    return max(table.delay_s, table.above.delay_s)


def state_of(follower: Follower, table: FollowedTable) -> str:
    """Return why a table is not being followed, or an empty string."""
    is_selected = follower.options.selected.selects(table.name)
    reason = table.waits_for(
        table.upstream, is_connected=not follower.problem, is_selected=is_selected
    )
    if follower.problem or table.is_stopped or not is_selected:
        return reason
    reason = follower.poller.problem_of(table.name) or reason
    if reason or follower.is_current:
        return reason
    silence_s = clock.monotonic() - follower.heard_s
    since = f"for {silence_s:.0f} s" if silence_s < math.inf else "since its start"
    if len(follower.path) == 1:
        return f"the leader has not confirmed its revisions {since}"
    return f"the leader has had no updates from the cluster that accepts writes {since}"


async def wait_until_compared(follower: Follower, names: Collection[bytes]) -> str:
    """Wait briefly until it is known whether the named tables, or all, survived a failover.

    Return why that is not known of one of them, or an empty string.
    """
    end_s = clock.monotonic() + limits.revision_wait_s_max
    while True:
        tables = [other for other in follower.tables.values() if not names or other.name in names]
        pending = [
            table
            for table in tables
            if (table.gone_s is None or table.is_orphan)
            and table.is_uncompared(table.origin()[0], follower.origin)
        ]
        if not pending:
            return ""
        if clock.monotonic() > end_s:
            break
        await follower.wait_for_beat()
    for table in pending:
        if reason := state_of(follower, table):
            return f"table {table_name(table.name)} cannot be compared with the leader's: {reason}"
    return ""
