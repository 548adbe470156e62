"""What Status and the metrics of the etcd port report about its table."""

from regatta.etcd.key_space import KeySpace
from regatta.server.admin.node_parts import KeySpaceFigures
from regatta.storage import TableState


def figures_of(space: KeySpace) -> KeySpaceFigures:
    """Return the present figures. Thread-safe."""
    with space.engine.snapshot() as snapshot:
        table = snapshot.find(space.name)
    replica = space.engine.status.replica(table.group) if table else None
    return KeySpaceFigures(
        has_leader=space.has_leader,
        is_leader=space.leader == space.engine.node,
        size_bytes=size_of(table) if table else None,
        quota_bytes=(table.meta.options.quota_bytes or None) if table else None,
        leader_changes=replica.leader_change_count if replica else None,
        dropped_proposals=replica.dropped_proposal_count if replica else None,
    )


def size_of(table: TableState) -> int:
    """Return the size of the database. Tools compare it with the quota, which ignores history."""
    if table.meta.options.quota_bytes:
        return table.charged_bytes
    return table.byte_count + table.era.byte_count
