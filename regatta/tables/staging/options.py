"""Gives a table that a restore or an undelete creates the retention and the quotas that it had."""

from regatta.cluster.replica.table_commands import quota_command, retention_command
from regatta.pb.members_pb2 import DEFAULT_OPTIONS, QUOTAS
from regatta.pb.mvcc_pb2 import Command
from regatta.storage import TableState
from regatta.storage._history_reads import era_before
from regatta.storage.table_meta import TableOptions
from regatta.tables.engine import Engine
from regatta.tables.staging.staged_table import StagedTable


async def restore_options(staged: StagedTable, saved: TableOptions) -> bool:
    """Set the options that a new table lacks, and return whether all members support them.

    This precedes the swap, so no restored value enters a history that was switched off. Whether the
    table is new follows from its state, since an interrupted restore may have created it.
    """
    engine = staged.engine
    if not engine.peers.all_have(QUOTAS):  # the later of the two features
        return False
    if staged.name in engine.tables.damaged:  # it is not new, and cannot be read
        return True
    with engine.snapshot() as snapshot:
        table = staged.table(snapshot)
    if table is not None and is_new(table):
        own, wanted = table.meta.options, options_for(table, saved)
        if wanted.history_retention_ms != own.history_retention_ms:
            await set_default(staged, retention_command(wanted.history_retention_ms))
        if wanted.quotas != own.quotas:
            await set_default(staged, quota_command(*wanted.quotas))
    return True


async def set_default(staged: StagedTable, command: Command) -> None:
    """Propose an option that yields to the keys or the option that the table gets meanwhile."""
    command.is_default = staged.engine.peers.all_have(DEFAULT_OPTIONS)
    await staged.engine.change(staged.replica, command)


def drops_history(engine: Engine, name: bytes, saved: TableOptions) -> bool:
    """Return whether a new table's history would be off, and so drop a deleted table's."""
    if name in engine.tables.damaged:
        return False
    with engine.snapshot() as snapshot:
        table = snapshot.find(name)
        if (table and not is_new(table)) or not era_before(snapshot, name, or_detached=True):
            return False
    options = options_for(table, saved) if table else saved
    return not engine.history.bounds.retention_ms(options.history_retention_ms)


def options_for(table: TableState, saved: TableOptions) -> TableOptions:
    """Return the *saved* options, except where an operator has set those of the new table."""
    own = TableOptions() if table.meta.is_hidden else table.meta.options
    quotas = own.quotas if any(own.quotas) else saved.quotas
    return TableOptions(own.history_retention_ms or saved.history_retention_ms, *quotas)


def is_new(table: TableState) -> bool:
    """Return whether no key of a table has changed since its creation."""
    if table.key_count:
        return False
    if table.era.changed < table.first_index:
        return True
    # A snapshot, a follower's copy and a compaction restart the history, but keep the last write.
    return table.era.changed <= table.era.floor and not table.last_write.written_ms
