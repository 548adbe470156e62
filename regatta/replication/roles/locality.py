"""Decides which tables become local: they accept writes in any role, and are never replicated.

The catalogue stores that beside the role, so that no node sees one without the other. Only the
creation of another table of the same name clears it.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from regatta.pb.members_pb2 import ClusterRole
from regatta.replication.roles import stored
from regatta.replication.roles.role import ReplicationRole, RoleCause, RoleState
from regatta.storage import TableState


@dataclass(frozen=True, slots=True)
class LocalFlags:
    """The tables that a node's flags name."""

    listed: frozenset[bytes] = frozenset()  # in --replication.local-tables
    topics: frozenset[bytes] = frozenset()  # filled from Kafka
    created: frozenset[bytes] = frozenset()  # in --tables.names, if there is a leader address

    def reserved(self, role: ReplicationRole) -> frozenset[bytes]:
        """Return the names under which a new table is local."""
        if role.leads:
            return self.listed
        if role.state is RoleState.REPLACED:  # --tables.names has the tables that it used to offer
            return self.listed | self.topics
        return self.listed | self.topics | self.created


def kept_in_change(
    before: ReplicationRole,
    role: ReplicationRole,
    flags: LocalFlags,
    groups: dict[bytes, int],
    followed: set[bytes],
) -> set[bytes]:
    """Return the tables that a change of role makes local, unless they are followed."""
    is_first = before.cause is RoleCause.FLAGS
    if before.leads and role.leads:
        # A follower is promoted after its flag was removed. It has offered its newer tables.
        last = max((groups[name] for name in followed), default=0) if is_first else 0
        return {name for name, group in groups.items() if group < last}
    has_led = before.leads or (is_first and role.state is RoleState.REPLACED)
    if has_led or role.cause is RoleCause.FLAGS:  # a wrong leader address must be reversible
        return groups.keys() & flags.listed
    return set(groups)


def local_in_format14(
    record: ClusterRole,
    cluster: bytes,
    role: ReplicationRole,
    flags: LocalFlags,
    tables: Sequence[TableState],
) -> frozenset[bytes]:
    """Return the names that are local in a cluster whose record, if any, has the older form."""
    followed = {table.name for table in tables if table.meta.upstream}
    if stored.applies(record, cluster):
        return frozenset(record.local_tables) - followed
    if role.state is RoleState.REPLACED:
        return (flags.listed | flags.topics | flags.created) - followed
    if role.leads and role.cause is RoleCause.FLAGS and cluster and not followed:
        return flags.listed - {table.name for table in tables}  # followers may depend on the others
    return flags.listed - followed - {table.name for table in tables if table.meta.promotion}
