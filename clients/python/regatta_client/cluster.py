"""Status information about nodes, tables and replication."""

from typing import Any, NamedTuple


class TableInfo(NamedTuple):
    """The name of a table and the ID of its Raft group."""

    name: str
    id: str


class TableStatus(NamedTuple):
    """The status of one node's replica of a table."""

    log_bytes: int
    data_bytes: int
    leader: str  # node ID of the Raft leader, "0" if unknown
    term: int
    committed_index: int
    applied_index: int


class Status(NamedTuple):
    """The status of one node."""

    id: str
    version: str
    tables: dict[str, TableStatus]
    errors: list[str]  # one line for each table that has a problem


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


class FollowedTable(NamedTuple):
    """A table that is replicated from the leader cluster."""

    name: str
    revision: int
    leader_revision: int  # 0 if unknown
    lag_s: float  # it has every write that the leader cluster acknowledged this long ago
    waits_for: str  # why replication has stopped; empty while it runs


class Follower(NamedTuple):
    """A node of another cluster that follows this cluster, directly or indirectly."""

    client: str  # its remote address, and the name in its certificate
    table_count: int  # tables that it replicates
    cluster: str  # the same for all nodes of one cluster
    depth: int  # 1 for a direct follower, 2 for a follower of the preceding entry with 1, and so on
    lag_s: float  # of the table that is furthest behind
    stopped_count: int  # tables that need operator intervention
    silent_s: float  # time since its last report; 0 while it reports


class ReplicationStatus(NamedTuple):
    """A node's leader cluster, and its followers."""

    leader: str  # empty unless the node is in a follower cluster
    problem: str  # why it is disconnected from the leader, or that it was replaced; else empty
    lag_s: float  # of tables that have all changes that the node knows of
    tables: list[FollowedTable]
    followers: list[Follower]
    is_promoted: bool  # it accepts writes in place of the cluster that it used to follow


def to_replication(message: Any) -> ReplicationStatus:
    """Convert a ReplicationStatusResponse message."""
    tables = [
        FollowedTable(one.name, one.revision, one.leader_revision, one.lag_ms / 1000, one.waits_for)
        for one in message.tables
    ]
    followers = [
        Follower(
            *(one.client, one.table_count, one.cluster, one.depth),
            *(one.lag_ms / 1000, one.stopped_count, one.silent_ms / 1000),
        )
        for one in message.followers
    ]
    head = message.leader, message.problem, message.lag_ms / 1000
    return ReplicationStatus(*head, tables, followers, message.is_promoted)


def to_status(message: Any) -> Status:
    """Convert a StatusResponse message."""
    tables = {
        name: TableStatus(
            *(table.logSize, table.dbSize, table.leader),
            *(table.raftTerm, table.raftIndex, table.raftAppliedIndex),
        )
        for name, table in message.tables.items()
    }
    return Status(message.id, message.version, tables, list(message.errors))


def to_member(message: Any) -> Member:
    """Convert a Member message."""
    return Member(message.id, message.name, list(message.peerURLs), list(message.clientURLs))


def to_member_status(message: Any) -> MemberStatus:
    """Convert a MemberStatus message."""
    fields = {name: getattr(message, name) for name in MemberStatus._fields}
    return MemberStatus(**fields)._replace(unfinished=list(message.unfinished))
