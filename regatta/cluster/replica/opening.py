"""Opens replicas with their stored applied state and log."""

import functools
import logging
import random
from collections.abc import Callable

from regatta.base import limits
from regatta.base.errors import StartError
from regatta.base.printable import listed
from regatta.cluster.replica.cluster_config import ClusterConfig
from regatta.cluster.replica.replica import Replica
from regatta.raft import (
    Backing,
    Config,
    ConfState,
    Core,
    DamagedLog,
    Snapshot,
    SnapshotTemporarilyUnavailable,
    StableLog,
    decode_conf_state,
)
from regatta.storage import GroupState, TableState

logger = logging.getLogger("regatta.raft")

one_moment = "Restore both directories from the same point in time."


def open_replica(table: TableState, backing: Backing, node: int, cluster: ClusterConfig) -> Replica:
    """Return a replica with its stored state; it has no leader yet.

    Raises StartError if the log is damaged or does not match that state.
    """
    members = members_of(table, cluster)
    opened: list[Replica] = []
    try:
        stable = StableLog(
            backing,
            members,
            table.applied_index,
            table.applied_term,
            recent_bytes_max=limits.log_recent_bytes_max,
            take_snapshot=lambda: offer(opened[0]),
        )
    except DamagedLog as error:
        raise StartError(f"the log of group {table.group} {error}", one_moment) from None
    core = Core(config_of(node, table.applied_index, cluster), stable, core_log(table.group))
    opened.append(Replica(table.group, node, core, stable, table.applied_index))
    return opened[0]


def members_of(table: TableState, cluster: ClusterConfig) -> ConfState:
    """Return a group's members as of its applied state; empty if it still needs a snapshot."""
    return _decoded(table.membership) if table.membership else first_members(cluster)


def offer(replica: Replica) -> Snapshot:
    """Return a snapshot offer for a lagging member, which then requests the chunks."""
    index = replica.core.applied
    if index == 0:
        raise SnapshotTemporarilyUnavailable
    return Snapshot(index, replica.log.term(index), replica.core.conf_state)


def check_members(members: ConfState, node: int, cluster: ClusterConfig) -> None:
    """Raise StartError if the catalogue's *members* differ from those in this node's flags.

    Applies only to a cluster whose membership has never changed.
    """
    stored = nodes_in(members)
    if stored == set(cluster.nodes) or not stored:
        return
    if node not in stored:
        raise StartError(
            f"these directories do not belong to node {node}: "
            f"their cluster's members are {listed(sorted(stored))}",
            "Start the node with its original id.",
        )
    if len(stored) == 1:
        raise StartError(
            f"node {node} has been standalone and cannot join nodes {listed(cluster.nodes)}",
            f"Start all nodes with only node {node} in --raft.initial-members, then add the others "
            "with `regatta members add ID HOST:PORT`.",
        )
    stored_nodes = f"nodes {listed(cluster.nodes)}" if len(cluster.nodes) > 1 else "none"
    raise StartError(
        f"node {node} belongs to a cluster of nodes {listed(sorted(stored))}, but its flags list "
        f"{stored_nodes}",
        "Start the node with its original --raft.initial-members.",
    )


def log_before(table: TableState) -> GroupState:
    """Return the state of the empty log of a new table."""
    before = table.first_index - 1
    term = min(before, 1)
    return GroupState(term, commit=before, compacted_index=before, compacted_term=term)


@functools.lru_cache(maxsize=16)
def _decoded(membership: bytes) -> ConfState:
    """Return a stored membership, an empty one if it has no voters."""
    members = decode_conf_state(membership)
    return members if members.voters else ConfState()


def first_members(cluster: ClusterConfig) -> ConfState:
    """Return the initial membership of groups; empty if this node joins an existing cluster."""
    return ConfState() if cluster.joins else ConfState(voters=cluster.nodes)


def config_of(node: int, applied: int, cluster: ClusterConfig) -> Config:
    """Return the Raft configuration for this node's replicas."""
    return Config(
        node=node,
        election_ticks=cluster.election_ticks,
        heartbeat_ticks=cluster.heartbeat_ticks,
        message_bytes_max=limits.peer_frame_bytes,
        inflight_bytes_max=limits.peer_inflight_bytes_max,
        forwards_proposals=False,
        draw_timeout=random.randint,
        applied=applied,
        async_storage_writes=True,
        committed_bytes_max=limits.commit_batch_bytes_max,
        check_quorum=True,
        pre_vote=True,
        steps_down_on_removal=True,
    )


def core_log(group_id: int) -> Callable[[int, str], None] | None:
    """Return a core's log function, or None if debug logging is off: formatting lines is slow."""
    if not logger.isEnabledFor(logging.DEBUG):
        return None

    def write(level: int, text: str) -> None:
        logger.log(level if level > logging.INFO else logging.DEBUG, "group %d: %s", group_id, text)

    return write


def nodes_in(members: ConfState) -> set[int]:
    """Return all nodes that belong to a group, whether they vote or not."""
    return {*members.voters, *members.voters_outgoing, *members.learners}
