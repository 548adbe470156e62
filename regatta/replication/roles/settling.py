"""Gives each table the role of its cluster, with an entry in the table's own log.

Any node may do this at any time, however slow it is. It reads a table, confirms that the role is
still current, and proposes a command that has no effect if a later role has changed the table.
"""

import asyncio
import logging
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager

from regatta.base import limits
from regatta.base.errors import Aborted, DataLoss, Reason, RegattaError
from regatta.base.printable import table_name
from regatta.cluster.replica.format6 import promotion_steps
from regatta.cluster.replica.table_commands import upstream_command
from regatta.pb.members_pb2 import REPLACED_PROMOTIONS, ROLE_STATES, SHORT_REVISIONS
from regatta.pb.mvcc_pb2 import Command
from regatta.replication.roles.heard_revisions import HeardRevisions
from regatta.replication.roles.role import ReplicationRole, RoleCause, RoleState
from regatta.storage import TableState
from regatta.storage.revision_floors import next_block, promoted_floor
from regatta.storage.table_meta import Upstream
from regatta.tables.engine import Engine
from regatta.tables.history.epochs import replaces
from regatta.tables.history.revisions import newest_revision

log = logging.getLogger("regatta.following")

DELETED = Reason.TABLE_NOT_FOUND, Reason.TABLE_GONE
UNKNOWN_REVISION = 1  # as the last revision that a replaced table shares with its successor


async def settle_tables(
    engine: Engine,
    role: ReplicationRole,
    names: Sequence[bytes],
    is_current: Callable[[], bool],
    heard: HeardRevisions,
) -> bool:
    """Give tables a role. Return False if it has ended meanwhile. Raises RegattaError.

    A promoted table continues above the revision in *heard*.
    """
    for first in range(0, len(names), limits.reset_tables_together_max):
        pending = names[first : first + limits.reset_tables_together_max]
        while pending:
            tables = await latest_states(engine, pending)
            await engine.tables.refresh()
            if not is_current():
                return False
            done = await asyncio.gather(
                *(settle_table(engine, role, table, heard.of(table.name)) for table in tables)
            )
            pending = [table.name for table, ok in zip(tables, done, strict=True) if not ok]
    return True


@contextmanager
def unless_deleted() -> Iterator[None]:
    """Skip the rest of a block if another request has deleted its table."""
    try:
        yield
    except RegattaError as error:
        if error.reason not in DELETED:
            raise


async def latest_states(engine: Engine, names: Sequence[bytes]) -> list[TableState]:
    """Return those of the tables that exist, with all acknowledged changes. Raises RegattaError."""

    async def catch_up(name: bytes) -> None:
        with unless_deleted():
            await engine.catch_up(name)

    for first in range(0, len(names), limits.reset_tables_together_max):
        some = names[first : first + limits.reset_tables_together_max]
        await asyncio.gather(*map(catch_up, some))
    with engine.snapshot() as snapshot:
        try:
            return list(filter(None, map(snapshot.find, names)))
        except DataLoss:  # the metadata of a damaged table is intact
            wanted = set(names)
            return [table for table in snapshot.groups() if table.name in wanted]


async def settle_table(
    engine: Engine, role: ReplicationRole, table: TableState, heard_revision: int
) -> bool:
    """Give a table a role. Return False if the table must be read again for that."""
    tables, name = engine.tables, table.name
    replica = tables.intact.get(name) or tables.damaged.get(name)
    if replica is None or replica.id != table.group:
        return True
    try:
        if table.closed_index or (table.meta.is_awaited and role.leads):
            delete = tables.delete if table.closed_index else tables.delete_followed
            await delete(name, "a change of the cluster's role")
            return True
        if command := end_own_revisions(engine, role, table):
            await engine.change(replica, command)
            return False
        for command in commands_for(engine, role, table, heard_revision):
            await engine.change(replica, command)
    except RegattaError as error:
        if isinstance(error, Aborted) or error.reason in DELETED:
            return False
        raise
    if role.state is RoleState.REPLACED and table.meta.upstream is None:
        name_text = table_name(name)
        log.error("table %s no longer accepts writes: another cluster was promoted", name_text)
    tables.note_origin(name)
    return True


def end_own_revisions(engine: Engine, role: ReplicationRole, table: TableState) -> Command | None:
    """Return the command that lets a table that has stepped down be promoted like a copy.

    Its revisions then jump above those of the cluster that had replaced this one.
    """
    was_own = table.meta.upstream is not None and table.meta.upstream.was_own
    if not (role.leads and was_own and engine.peers.all_have(REPLACED_PROMOTIONS)):
        return None
    command = upstream_command(Command.HAND_OVER, Upstream(role.generation.origin, 0, was_own=True))
    command.revision_floor = table.local_revision
    return command


def commands_for(
    engine: Engine, role: ReplicationRole, table: TableState, heard_revision: int
) -> list[Command]:
    """Return the commands that give a table a role."""
    upstream, origin = table.meta.upstream, role.generation.origin
    if role.leads:
        return start_writes(engine, role, table, upstream, heard_revision) if upstream else []
    if upstream is None:
        if role.state is RoleState.REPLACED:
            command = upstream_command(Command.SET_UPSTREAM, replaced_by(origin, UNKNOWN_REVISION))
        else:
            command = upstream_command(Command.HAND_OVER, Upstream(origin, 0))
        if engine.peers.all_have(ROLE_STATES):
            command.revision_floor = table.local_revision
        return [command]
    is_foreign = upstream.cluster != origin and not replaces(origin, upstream.cluster)
    if role.cause is RoleCause.ADOPTION and upstream.revision and is_foreign:
        diverged = Upstream(origin, upstream.revision, has_diverged=True, was_own=upstream.was_own)
        return [upstream_command(Command.SET_UPSTREAM, diverged, upstream.revision)]
    return []


def start_writes(
    engine: Engine,
    role: ReplicationRole,
    table: TableState,
    upstream: Upstream,
    heard_revision: int,
) -> list[Command]:
    """Return the commands that make a followed table accept writes."""
    if role.cause is RoleCause.SWITCHOVER:
        command = Command(type=Command.TAKE_OVER)
    elif engine.has_table_meta:
        command = Command(
            type=Command.PROMOTE, revision_floor=floor_of(engine, table, heard_revision)
        )
    else:
        return promotion_steps(table)
    command.previous_revision = upstream.revision
    # Another cluster may have read only part of the topic again, and left older values behind.
    command.drops_positions = has_changed_elsewhere(table) and engine.peers.all_have(ROLE_STATES)
    return [command]


def has_changed_elsewhere(table: TableState) -> bool:
    """Return whether a table was handed over, and has received a change since."""
    upstream, hand_over = table.meta.upstream, table.meta.promotion
    if upstream is None or upstream.was_own or hand_over is None:
        return False
    return table.era.changed > hand_over.revision


def floor_of(engine: Engine, table: TableState, heard_revision: int) -> int:
    """Return the revision above which a followed table continues once it is promoted.

    The leader's *heard_revision* may be far ahead, after a restore or a promotion.
    """
    highest = max(newest_revision(table), heard_revision)
    if (log_block := next_block(table.first_index, 0)) > highest:
        return log_block + engine.time_ms()
    needs_block = not engine.peers.all_have(SHORT_REVISIONS)
    return promoted_floor(highest, engine.time_ms(), needs_block=needs_block)


def replaced_by(origin: bytes, shared: int) -> Upstream:
    """Return the position of a table that has stepped down, with its last shared revision."""
    return Upstream(origin, shared, has_diverged=True, was_own=True)
