"""Gives a table that a restore creates the retention and the quotas in its backup."""

from regatta.cluster.replica.table_commands import quota_command, retention_command
from regatta.pb.maintenance_pb2 import RestoreInfo
from regatta.pb.members_pb2 import QUOTAS
from regatta.storage import TableState
from regatta.tables.engine import Engine, Replica


async def restore_options(engine: Engine, replica: Replica, info: RestoreInfo) -> bool:
    """Set the options that a new table lacks, and return whether all members support them.

    This precedes the swap, so no restored value enters a history that was switched off. Whether the
    table is new follows from its state, since an interrupted restore may have created it.
    """
    if not engine.peers.all_have(QUOTAS):  # the later of the two features
        return False
    if info.table in engine.tables.damaged:  # it is not new, and cannot be read
        return True
    with engine.snapshot() as snapshot:
        table = snapshot.find(info.table)
    if table is not None and is_new(table):
        own, saved = table.meta.options, info.options
        if saved.history_retention_ms and not own.history_retention_ms:
            await engine.change(replica, retention_command(saved.history_retention_ms))
        if (saved.quota_bytes or saved.quota_keys) and not any(own.quotas):
            await engine.change(replica, quota_command(saved.quota_bytes, saved.quota_keys))
    return True


def is_new(table: TableState) -> bool:
    """Return whether no key of a table has changed since its creation."""
    return not table.key_count and table.era.changed < table.first_index
