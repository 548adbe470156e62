"""Status information about nodes, tables and replication."""

import math
from collections.abc import Mapping, Sequence
from types import MappingProxyType
from typing import Any, NamedTuple

UNKNOWN_LAG_MS = 10**12


class Quota(NamedTuple):
    """The limits of a table, 0 for none, and its use of them."""

    name: str
    max_bytes: int
    max_keys: int
    used_bytes: int  # both are 0 unless the caller may read or administer the whole table
    used_keys: int


def to_quota(message: Any) -> Quota:
    """Convert a TableQuota message."""
    return Quota(message.name, message.max_bytes, message.max_keys, message.bytes, message.keys)


class TableInfo(NamedTuple):
    """The name of a table and the ID of its Raft group."""

    name: str
    id: str


class TableSize(NamedTuple):
    """The size of a table on one node, without its history."""

    key_count: int
    logical_bytes: int  # what a quota counts; the same on all nodes
    stored_bytes: int  # after the node's compression


class Refilled(NamedTuple):
    """The result of reading a table's Kafka topic again."""

    previous_key_count: int
    key_count: int
    skipped_count: int  # records that cannot be decoded or stored


class Repaired(NamedTuple):
    """The result of repairing a node's replica of a table."""

    is_replaced: bool  # otherwise it was healthy, and nothing was changed
    equal_to: tuple[int, ...]  # the other nodes whose replicas were found equal to it


class TableStatus(NamedTuple):
    """The status of one node's replica of a table."""

    log_bytes: int
    data_bytes: int
    leader: str  # node ID of the Raft leader, "0" if unknown
    term: int
    committed_index: int
    applied_index: int


class TopicProblem(NamedTuple):
    """Why a table lacks records of its Kafka topic, or needs attention."""

    topic: str
    table: str
    reason: str  # as in the metric regatta_kafka_blocked, or "outdated" if it needs a refill
    message: str  # what has happened, and what to do
    is_blocked: bool  # it has stopped, or waits for anything but an upgrade or a leader cluster


class StatusFields(NamedTuple):
    """The tuple fields of a Status."""

    id: str
    version: str
    tables: dict[str, TableStatus]
    errors: list[str]  # one line for each problem of a table, or of the cluster's role


class Status(StatusFields):
    """The status of one node."""

    topic_problems: Sequence[TopicProblem] = ()  # of the Kafka topics that it consumes
    table_errors: Sequence[str] = ()  # the errors about a failed or differing replica on this node


class Member(NamedTuple):
    """A node of the cluster."""

    id: str
    name: str
    peer_urls: list[str]
    client_urls: list[str]


class MemberStatus(NamedTuple):
    """A cluster member, and the progress of its membership change across the tables."""

    id: int
    address: str  # its Raft address
    client_url: str
    name: str
    version: str
    role: str  # "voter", "learner" or "leaving"
    replaces: int  # ID of the member that it replaces, 0 for none
    is_there: bool  # it is up: it was heard from recently
    table_count: int
    # Tables, including the catalogue, that have not yet added or removed this member.
    unfinished_count: int
    unfinished: list[str]  # the names of some of them
    waits_for: str
    led_count: int  # tables that it leads
    # Snapshot transfers to this member: the bytes received so far, and the total.
    copied_bytes: int
    copying_bytes: int
    # Set only for the node that responded.
    problem: str  # why it is not ready
    disk_free_bytes: int
    disk_bytes: int
    is_drained: bool  # it leads no table until the drain is undone


class FollowedTableFields(NamedTuple):
    """The tuple fields of a FollowedTable."""

    name: str
    revision: int
    leader_revision: int  # 0 if unknown
    lag_s: float  # it has every write that was acknowledged this long ago; inf if unknown
    waits_for: str  # why replication has stopped; empty while it runs


class FollowedTable(FollowedTableFields):
    """A table that is replicated from the leader cluster."""

    is_held: bool = False
    has_diverged: bool = False  # it has writes that the leader cluster lacks
    delay_s: float = 0.0  # the intended part of its lag


class FollowerFields(NamedTuple):
    """The tuple fields of a Follower."""

    client: str  # its remote address, and the name in its certificate
    table_count: int  # tables that it replicates
    cluster: str  # the same for all nodes of one cluster
    depth: int  # 1 for a direct follower, 2 for a follower of the preceding entry with 1, and so on
    lag_s: float  # of the table that is furthest behind; inf if unknown
    stopped_count: int  # tables that need operator intervention
    silent_s: float  # time since its last report; 0 while it reports


class Follower(FollowerFields):
    """A node of another cluster that follows this cluster, directly or indirectly."""

    name: str = ""  # of its cluster; nodes of earlier versions report none of these attributes
    node: int = 0
    role: str = ""  # "relay" if other clusters follow its cluster, otherwise "edge"
    delay_s: float = 0.0  # the longest delay of its tables
    held_count: int = 0  # the stopped tables that are held
    stalled_count: int = 0  # other tables that make no progress
    is_partial: bool = False  # it selects tables by name or pattern


class ReplicationStatusFields(NamedTuple):
    """The tuple fields of a ReplicationStatus."""

    leader: str  # empty unless the node is in a follower cluster
    problem: str  # why it is disconnected from the leader, or that it was replaced; else empty
    lag_s: float  # of tables that have all changes that the node knows of; inf if unknown
    tables: list[FollowedTable]
    followers: list[Follower]
    is_promoted: bool  # it accepts writes in place of the cluster that it used to follow


class ReplicationStatus(ReplicationStatusFields):
    """A node's leader cluster, and the followers of its cluster."""

    name: str = ""  # of the node's cluster
    ancestors: tuple[str, ...] = ()  # the clusters above it, from the one that accepts writes
    is_replaced: bool = False  # another cluster was promoted in its place, and it is not rewound
    unreachable_nodes: tuple[int, ...] = ()  # of this cluster; their followers may be missing
    delay_s: float = 0.0  # the node's --replication.delay
    # Nodes of version 0.8 or older report none of the following.
    role: str = ""  # "leader", "handing over", "follower", "taking over" or "replaced"
    role_cause: str = ""  # "flags", "switchover", "promotion" or "adoption"
    errors: tuple[str, ...] = ()  # no cluster accepts writes, two do, or tables follow nobody
    local_tables: tuple[str, ...] = ()  # are replicated in neither direction
    hiding_tables: tuple[str, ...] = ()  # local tables whose names the leader cluster has, too
    is_partial: bool = False  # the node has --replication.tables


class HeldCount(int):
    """The number of tables that are held."""

    # The first 100 of them that have keys with a TTL. Those keys neither expire nor can be renewed.
    ttl_tables: tuple[str, ...] = ()


class Switchover(NamedTuple):
    """The result of a switchover."""

    former_leader: str  # its cluster name; empty if this cluster had already taken over
    table_count: int
    paused_s: float  # how long no cluster accepted writes


class DivergedTableFields(NamedTuple):
    """The tuple fields of a DivergedTable."""

    name: str
    revision: int
    shared_revision: int  # the last revision that the leader cluster has too; 0 if unknown
    is_missing: bool  # the leader cluster does not have the table, so a rewind deletes it


class DivergedTable(DivergedTableFields):
    """A table that has writes which the leader cluster lacks."""

    was_deleted: bool = False  # it was deleted here, but the leader cluster still has it
    # Those of history_retention_ms, quota_bytes and quota_keys that differ from the leader's.
    lost_options: Mapping[str, int] = MappingProxyType({})


class Adoption(NamedTuple):
    """A rebuilt leader cluster, and the tables that following it replaces or deletes."""

    leader_id: bytes
    leader_address: str
    tables: list[DivergedTable]


def to_lag_s(lag_ms: int) -> float:
    """Convert a lag to seconds. An unknown lag is infinite."""
    return lag_ms / 1000 if lag_ms < UNKNOWN_LAG_MS else math.inf


def to_replication(message: Any) -> ReplicationStatus:
    """Convert a ReplicationStatusResponse message."""
    status = ReplicationStatus(
        *(message.leader, message.problem, to_lag_s(message.lag_ms)),
        list(map(to_followed_table, message.tables)),
        list(map(to_follower, message.followers)),
        message.is_promoted,
    )
    status.name, status.ancestors = message.name, tuple(message.ancestors)
    status.is_replaced, status.delay_s = message.is_replaced, message.delay_ms / 1000
    status.role, status.role_cause = message.role, message.role_cause
    status.is_partial = message.is_partial
    for name in ("unreachable_nodes", "errors", "local_tables", "hiding_tables"):
        setattr(status, name, tuple(getattr(message, name)))
    return status


def to_followed_table(message: Any) -> FollowedTable:
    """Convert a ReplicationStatusResponse.Table message."""
    table = FollowedTable(
        *(message.name, message.revision, message.leader_revision),
        *(to_lag_s(message.lag_ms), message.waits_for),
    )
    table.is_held, table.has_diverged = message.is_held, message.has_diverged
    table.delay_s = message.delay_ms / 1000
    return table


def to_follower(message: Any) -> Follower:
    """Convert a ReplicationStatusResponse.Follower message."""
    follower = Follower(
        *(message.client, message.table_count, message.cluster, message.depth),
        *(to_lag_s(message.lag_ms), message.stopped_count, message.silent_ms / 1000),
    )
    for name in ("name", "node", "role", "held_count", "stalled_count", "is_partial"):
        setattr(follower, name, getattr(message, name))
    follower.delay_s = message.delay_ms / 1000
    return follower


def to_diverged_table(message: Any) -> DivergedTable:
    """Convert a DivergedTable message."""
    name = message.name.decode(errors="surrogateescape")
    table = DivergedTable(name, message.revision, message.shared_revision, message.is_missing)
    table.was_deleted, table.lost_options = message.was_deleted, dict(message.lost_options)
    return table


def to_status(message: Any) -> Status:
    """Convert a StatusResponse message."""
    tables = {
        name: TableStatus(
            *(table.logSize, table.dbSize, table.leader),
            *(table.raftTerm, table.raftIndex, table.raftAppliedIndex),
        )
        for name, table in message.tables.items()
    }
    status = Status(message.id, message.version, tables, list(message.errors))
    status.table_errors = list(message.table_errors)
    status.topic_problems = [
        TopicProblem(
            problem.topic, problem.table, problem.reason, problem.message, problem.is_blocked
        )
        for problem in message.topic_problems
    ]
    return status


def to_member(message: Any) -> Member:
    """Convert a Member message."""
    return Member(message.id, message.name, list(message.peerURLs), list(message.clientURLs))


def to_member_status(message: Any) -> MemberStatus:
    """Convert a MemberStatus message."""
    fields = {name: getattr(message, name) for name in MemberStatus._fields}
    return MemberStatus(**fields)._replace(unfinished=list(message.unfinished))
