"""Converts a role to and from its record in the catalogue.

Up to format 14, the record has no state, and is written only by a switchover or a replacement. A
promotion changes the cluster's ID instead. Clusters keep that form while any member needs it.
"""

from regatta.pb.members_pb2 import ClusterRole
from regatta.replication.roles.role import Generation, ReplicationRole, RoleCause, RoleState
from regatta.tables.history.epochs import epoch_of, replaces


def encode(role: ReplicationRole, cluster: bytes) -> ClusterRole:
    """Return the record of a role in the cluster with the ID *cluster*."""
    record = common_fields(role, cluster)
    record.MergeFrom(
        ClusterRole(
            state=f"STATE_{role.state.name}",
            cause=role.cause.name,
            generation=role.generation.number,
            former_addresses=role.former_addresses,
            lost_deletions=role.lost_deletions,
            awaits_table_list=role.lost_deletions is None,
            lost_start=role.lost_revisions.start,
            lost_end=role.lost_revisions.stop,
        )
    )
    return record


def encode_format14(role: ReplicationRole, cluster: bytes) -> ClusterRole | None:
    """Return the record that older members understand, or None if they have none for the role."""
    record = common_fields(role, cluster)
    if role.state is RoleState.REPLACED:
        record.kind = ClusterRole.REPLACED
    elif role.cause is not RoleCause.SWITCHOVER or role.state is RoleState.TAKING_OVER:
        return None
    elif not role.leads:
        record.kind = ClusterRole.FOLLOWER
    return record


def common_fields(role: ReplicationRole, cluster: bytes) -> ClusterRole:
    """Return a record with the fields that both forms have."""
    return ClusterRole(
        cluster=cluster,
        identity=role.identity,
        origin=role.generation.origin,
        successor=role.successor,
        addresses=role.addresses,
        is_settled=role.is_settled,
    )


def applies(record: ClusterRole, cluster: bytes) -> bool:
    """Return whether a record has the role of the cluster with the ID *cluster*."""
    is_from_flags = record.cause == ClusterRole.FLAGS and record.state in (
        ClusterRole.STATE_LEADER,
        ClusterRole.STATE_FOLLOWER,
    )
    return bool(cluster) and record.cluster == cluster and not is_from_flags


def decode(
    record: ClusterRole, cluster: bytes, followed: bytes, *, has_leader_address: bool
) -> ReplicationRole:
    """Return the role of a cluster whose followed tables, if any, have the origin *followed*."""
    if not applies(record, cluster):
        role = implied_role(cluster, tuple(record.addresses), has_leader_address=has_leader_address)
    else:
        role = ReplicationRole(
            *state_in(record),
            identity=record.identity,
            generation=Generation(record.origin, record.generation or None),
            is_settled=record.is_settled,
            successor=record.successor,
            addresses=tuple(record.addresses),
            former_addresses=tuple(record.former_addresses),
            lost_deletions=None if record.awaits_table_list else tuple(record.lost_deletions),
            lost_revisions=range(record.lost_start, record.lost_end),
        )
    if record.state or role.state is RoleState.REPLACED or not replaces(followed, role.identity):
        return role
    # An older version has stepped down table by table.
    return role._replace(
        state=RoleState.REPLACED,
        cause=RoleCause.PROMOTION,
        generation=Generation(followed),
        is_settled=False,
    )


def state_in(record: ClusterRole) -> tuple[RoleState, RoleCause]:
    """Return the state of a record in either form, and its cause."""
    if record.state:
        state = ClusterRole.State.Name(record.state).removeprefix("STATE_")
        return RoleState[state], RoleCause[ClusterRole.Cause.Name(record.cause)]
    if record.kind == ClusterRole.REPLACED:
        return RoleState.REPLACED, RoleCause.PROMOTION
    if record.kind == ClusterRole.LEADER:
        return RoleState.LEADER, RoleCause.SWITCHOVER
    return RoleState.HANDING_OVER if record.successor else RoleState.FOLLOWER, RoleCause.SWITCHOVER


def implied_role(
    cluster: bytes, addresses: tuple[str, ...], *, has_leader_address: bool
) -> ReplicationRole:
    """Return the role of a cluster that has not stored one."""
    role = ReplicationRole(RoleState.LEADER, RoleCause.FLAGS, cluster, Generation(cluster, 1))
    if epoch_of(cluster):
        return role._replace(
            cause=RoleCause.PROMOTION, addresses=addresses, former_addresses=addresses
        )
    if has_leader_address:
        return role._replace(state=RoleState.FOLLOWER, generation=Generation())
    return role
