"""Changes the cluster's stored role, and then that of each table.

The role in the catalogue is the commit point of a switchover on either side. The tables change
afterwards, each in its own log. `settle` does that, and any node can repeat it after a failure.
"""

import asyncio
from collections.abc import Collection, Sequence
from contextlib import suppress

from regatta.base import limits
from regatta.base.errors import Aborted
from regatta.cluster.replica.table_commands import upstream_command
from regatta.pb.members_pb2 import ClusterRole
from regatta.pb.mvcc_pb2 import Command
from regatta.replication.promotion import step_down_table
from regatta.storage.table_meta import Upstream
from regatta.tables.engine import Engine


def identity_of(engine: Engine) -> bytes:
    """Return the ID by which other clusters know this one. Thread-safe."""
    role = engine.tables.role
    return engine.tables.cluster_id if role is None else role.identity


async def mark_replaced(
    engine: Engine, successor: bytes, addresses: Sequence[str], local: Collection[bytes]
) -> None:
    """Record that *successor* was promoted in place of this cluster. Raises RegattaError."""
    tables = engine.tables
    before, role = tables.role_record, tables.role
    replaced = ClusterRole(
        kind=ClusterRole.REPLACED,
        cluster=tables.cluster_id,
        identity=identity_of(engine),
        origin=successor,
        addresses=addresses or before.role.addresses,
        local_tables=sorted({*local, *(role.local_tables if role else ())}),
    )
    with suppress(Aborted):  # another node was faster
        await tables.change_role(before, replaced)


async def settle(engine: Engine) -> bool:
    """Give all tables the cluster's role; return False if another call has. Raises RegattaError."""
    tables = engine.tables
    await tables.refresh()
    record, role = tables.role_record, tables.role
    if role is None or role.is_settled:
        return False
    names = sorted(tables.groups().keys() - set(role.local_tables))
    for first in range(0, len(names), limits.reset_tables_together_max):
        if tables.role is not role:
            return False
        some = names[first : first + limits.reset_tables_together_max]
        await asyncio.gather(*(settle_table(engine, role, name) for name in some))
    settled = ClusterRole(is_settled=True)
    settled.MergeFrom(role)
    with suppress(Aborted):  # another node was faster
        await tables.change_role(record, settled)
    return True


async def settle_table(engine: Engine, role: ClusterRole, name: bytes) -> None:
    """Give a table the cluster's role."""
    replica = engine.tables.intact.get(name) or engine.tables.damaged.get(name)
    if replica is None:
        return
    if role.kind == ClusterRole.LEADER:
        await engine.catch_up(name)
    with engine.snapshot() as snapshot:
        table = snapshot.find(name)
    if table is None:
        return
    upstream = table.meta.upstream
    with suppress(Aborted):  # the table has the role already
        if table.closed_index or (table.meta.is_awaited and role.kind == ClusterRole.LEADER):
            await engine.tables.delete(name, "a switchover")
        elif role.kind == ClusterRole.REPLACED:
            await step_down_table(engine, replica, role.origin)
        elif role.kind == ClusterRole.FOLLOWER:  # even if it seems to follow: this node may lag
            command = upstream_command(Command.HAND_OVER, Upstream(role.origin, 0))
            await engine.change(replica, command)
        elif upstream is not None:
            command = Command(type=Command.TAKE_OVER, previous_revision=upstream.revision)
            await engine.change(replica, command)
    engine.tables.note_origin(name)
