"""Formats the output of `regatta replication status`."""

import math
from collections.abc import Sequence
from typing import TYPE_CHECKING

from regatta.base.printable import printable
from regatta.cli.output.columns import print_rows
from regatta.cli.output.commands import with_connection
from regatta.cli.output.text import counted, duration_text, print_notice, print_text

if TYPE_CHECKING:
    from regatta_client import FollowedTable, Follower, ReplicationStatus


def print_status(status: "ReplicationStatus") -> None:
    """Print the node's leader cluster, a row for each table, and one for each follower node."""
    print_text(printable(with_connection(headline(status))))
    for error in status.errors:
        if error != status.problem:
            print_text(printable(with_connection(error)))
    if status.tables:
        head = "TABLE", "REVISION", "LEADER", "LAG", "STATE"
        print_rows([head, *map(table_row, status.tables)])
    for name in status.local_tables:
        hides = ", and hides the leader's table of that name" * (name in status.hiding_tables)
        print_text(printable(f"table {name} is local{hides}"))
    if status.followers:
        print_text("")
        columns = "FOLLOWER", "CLUSTER", "TABLES", "LAG", "STATE"
        print_rows([columns, *map(follower_row, status.followers)])
    for node in status.unreachable_nodes:
        print_notice(f"regatta: node {node} did not respond, so its followers may be missing")


def as_object(status: "ReplicationStatus") -> dict[str, object]:
    """Return the JSON fields of the status."""
    lists = {
        "tables": list(map(json_fields, status.tables)),
        "followers": list(map(json_fields, status.followers)),
    }
    return json_fields(status) | lists


def json_fields(part: "ReplicationStatus | FollowedTable | Follower") -> dict[str, object]:
    """Return all attributes. An unknown lag is null, since JSON has no infinity."""
    return part._asdict() | vars(part) | {"lag_s": part.lag_s if part.lag_s < math.inf else None}


def headline(status: "ReplicationStatus") -> str:
    """Return the role of the node's cluster, and the chain of clusters that it follows."""
    if not status.leader:
        change = "has taken over" if status.role_cause == "switchover" else "was promoted"
        leading = f"this cluster {change} and accepts writes" * status.is_promoted
        return status.problem or leading or "this node follows no other cluster"
    if status.problem:
        return f"not connected to the leader cluster: {status.problem}"
    age = f"as of {status.lag_s:.1f} s ago" if status.lag_s < math.inf else "with an unknown lag"
    names = [*status.ancestors, status.name]
    is_named = status.ancestors and all(names) and len(set(names)) > 1
    return f"following {status.leader}, {age}" + (f" ({' > '.join(names)})" if is_named else "")


def lag_text(lag_s: float) -> str:
    """Format a lag."""
    return f"{lag_s:.1f} s" if lag_s < math.inf else "unknown"


def table_row(table: "FollowedTable") -> Sequence[str]:
    """Return the row for a followed table."""
    delay = f", delayed by {duration_text(table.delay_s)}" if table.delay_s else ""
    leader = f"{table.leader_revision:,}" if table.leader_revision else "?"
    state = with_connection(table.waits_for) or f"followed{delay}"
    return table.name, f"{table.revision:,}", leader, lag_text(table.lag_s), state


def follower_row(follower: "Follower") -> Sequence[str]:
    """Return the row for a downstream node, indented by its depth."""
    is_named = follower.name not in ("", "default")
    return (
        "  " * (follower.depth - 1) + follower.client,
        follower.name if is_named else follower.cluster,
        f"{follower.table_count:,}",
        lag_text(follower.lag_s),
        follower_state(follower) + f" ({follower.role})" * bool(follower.role),
    )


def follower_state(follower: "Follower") -> str:
    """Return whether a downstream node is following, and what it is configured to leave out."""
    counts = (
        (follower.stopped_count - follower.held_count, "not followed"),
        (follower.held_count, "held"),
        (follower.stalled_count, "stalled"),
    )
    parts = [f"{counted(count, 'table')} {state}" for count, state in counts if count > 0]
    if follower.silent_s:
        parts = [f"silent for {follower.silent_s:.0f} s"]
    notes = [f"delayed by {duration_text(follower.delay_s)}"] if follower.delay_s else []
    return ", ".join(
        [*(parts or ["following"]), *notes, *["selected tables"] * follower.is_partial]
    )
