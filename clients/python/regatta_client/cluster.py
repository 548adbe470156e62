"""What nodes say of themselves and of their tables."""

from typing import Any, NamedTuple


class TableInfo(NamedTuple):
    """A table by its name and the id of its Raft group."""

    name: str
    id: str


class TableStatus(NamedTuple):
    """A table as one node has it."""

    log_bytes: int
    data_bytes: int
    leader: str  # id of the node that leads it, "0" if none is known
    term: int
    committed_index: int
    applied_index: int


class Status(NamedTuple):
    """How one node is."""

    id: str
    version: str
    tables: dict[str, TableStatus]
    errors: list[str]  # what is wrong with a table, a line for each


class Member(NamedTuple):
    """A node of the cluster."""

    id: str
    name: str
    peer_urls: list[str]
    client_urls: list[str]


class MemberStatus(NamedTuple):
    """A node of a cluster whose members change, and how far the tables have followed."""

    id: int
    address: str  # where other nodes call it
    client_url: str
    name: str
    version: str
    role: str  # "voter", "learner" or "leaving"
    replaces: int  # id of the member whose place it takes, 0 for none
    is_there: bool  # it was heard of lately
    table_count: int
    # Tables, and the catalogue, that are still to take it in, or to let go of it.
    unfinished_count: int
    unfinished: list[str]  # names of some of these
    waits_for: str
    led_count: int  # tables that it leads
    # Of the tables that are being copied to it: how much is there, and how much they have.
    copied_bytes: int
    copying_bytes: int
    # Only what the node that is asked says of itself.
    problem: str  # why it is not ready
    disk_free_bytes: int
    disk_bytes: int
    is_drained: bool  # it leads no table until it is taken back


class FollowedTable(NamedTuple):
    """A table that follows one of another cluster."""

    name: str
    revision: int
    leader_revision: int  # 0 if it isn't known
    lag_s: float  # it has all that the leader had acknowledged so long ago
    waits_for: str  # why it is not followed now; empty if it is


class Follower(NamedTuple):
    """A node of another cluster that follows this one, or one below it."""

    client: str  # where it calls from, and the name in its certificate
    table_count: int  # whose changes it gets
    cluster: str  # the same for all nodes of one cluster
    depth: int  # 1 if it follows this node, 2 if it follows the last one with 1, and so on
    lag_s: float  # of the table that is furthest behind
    stopped_count: int  # of tables that wait for a person
    silent_s: float  # for how long it has not reported; 0 if it does


class ReplicationStatus(NamedTuple):
    """Whom a node follows, and who follows it."""

    leader: str  # empty if it is no follower
    problem: str  # why it is not connected to the leader, or that it was replaced; else empty
    lag_s: float  # of tables that lack nothing that the node knows of
    tables: list[FollowedTable]
    followers: list[Follower]
    is_promoted: bool  # it takes the writes in the place of a cluster that it has followed


def to_replication(message: Any) -> ReplicationStatus:
    """Return what a message of type ReplicationStatusResponse has."""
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
    """Return what a message of type StatusResponse has."""
    tables = {
        name: TableStatus(
            *(table.logSize, table.dbSize, table.leader),
            *(table.raftTerm, table.raftIndex, table.raftAppliedIndex),
        )
        for name, table in message.tables.items()
    }
    return Status(message.id, message.version, tables, list(message.errors))


def to_member(message: Any) -> Member:
    """Return what a message of type Member has."""
    return Member(message.id, message.name, list(message.peerURLs), list(message.clientURLs))


def to_member_status(message: Any) -> MemberStatus:
    """Return what a message of type MemberStatus has."""
    fields = {name: getattr(message, name) for name in MemberStatus._fields}
    return MemberStatus(**fields)._replace(unfinished=list(message.unfinished))
