"""What the pages show of a follower cluster: whom it follows, and the state of each table."""

from collections import Counter

from regatta.pb.regatta_pb2 import ReplicationStatusResponse
from regatta.server.admin import NodeParts
from regatta.server.api.call_context import Context
from regatta.server.api.replication import Replication
from regatta.server.console.fields import Json, encoded
from regatta.tables.engine import lag_ms_since


def describe_follower(node: NodeParts, context: Context) -> Json | None:
    """Return whom a node follows, or None if its cluster accepts writes. Thread-safe."""
    follower, health = node.replication.following, node.replication.health
    if follower is None or health is None:
        return None
    missing = (name for name in follower.roles.reserved_names if name not in node.engine.tables)
    return {
        "leader": follower.link.address,
        "ancestors": list(follower.names),
        "problem": follower.problem,
        "reaches_origin": follower.reaches_origin,
        "lag_ms": lag_ms_since(health.as_of_s),
        "delay_ms": round(health.delay_s * 1000),
        "missing_local_tables": [
            encoded(name) for name in sorted(missing) if context.may_see(name)
        ],
    }


def describe_table(replication: Replication, name: bytes) -> Json | None:
    """Return how a table is replicated to this node, or None if its cluster accepts writes."""
    if (follower := replication.following) is None:
        return None
    if follower.is_local(name):
        return {"is_local": True}
    lag_ms = lag_ms_since(follower.measured_as_of(name))  # also refreshes the table's state
    table = follower.tables.get(name)
    state, obstacle = state_of(replication, name)
    return {
        "is_local": False,
        "state": state,
        "obstacle": obstacle,
        "revision": table.revision if table else 0,
        "lag_ms": lag_ms,
        "delay_ms": round(follower.shortfall(name).delay_s * 1000),
    }


def state_of(replication: Replication, name: bytes) -> tuple[str, str]:
    """Return a word for the state of a followed table, and why it cannot be written here.

    Either may be empty. A write that would be forwarded, but not come back in time, counts as
    impossible too.
    """
    follower = replication.follower
    table = follower.tables.get(name)
    if table is None or (upstream := table.upstream) is None:
        state = "stopped" if table and table.is_stopped else "copying"
        return state, "the table is not followed yet"
    if upstream.has_diverged or upstream.was_own:
        state, obstacle = "diverged", "the table has diverged from the leader cluster"
    elif upstream.is_held:
        state, obstacle = "held", "the table is held"
    elif table.is_stopped or table.gone_s is not None:
        state, obstacle = "stopped", "the table is no longer followed"
    elif not upstream.revision or upstream.needs_copy:
        state, obstacle = "stalled" if table.is_stalled else "copying", "the table is being copied"
    elif follower.problem:
        state, obstacle = "", "this node is not connected to the leader cluster"
    elif not follower.reaches_origin:
        state, obstacle = "stalled", "no updates arrive from the cluster that accepts writes"
    elif table.is_stalled or table.above.problem:
        state, obstacle = "stalled", table.above.problem or "the table makes no progress"
    else:
        state = "differs" if table.difference else ""
        obstacle = "the table is delayed" if follower.shortfall(name).delay_s else ""
    return state, obstacle


def states_of(replication: Replication, status: ReplicationStatusResponse) -> dict[str, str]:
    """Return the state of each table of a status that is not being followed."""
    return {
        table.name: state_of(replication, table.name.encode())[0] or "waiting"
        for table in status.tables
        if table.waits_for
    }


def count_states(states: dict[str, str]) -> Json:
    """Return the numbers of tables in *states*, as a follower's report has them."""
    counts = Counter(states.values())
    return {
        "held_count": counts["held"],
        "stopped_count": sum(counts[state] for state in ("held", "diverged", "stopped", "differs")),
        "stalled_count": counts["stalled"],
        "waiting_count": counts["copying"] + counts["waiting"],
    }
