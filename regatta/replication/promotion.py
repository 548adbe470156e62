"""Promotes a follower cluster to accept writes without the consent of its leader."""

import asyncio
from collections.abc import Mapping, Sequence
from contextlib import suppress

from regatta.base import limits
from regatta.base.errors import Aborted, FailedPrecondition, Reason, no_followed_table
from regatta.base.printable import table_name
from regatta.cluster.replica.table_commands import upstream_command
from regatta.pb.members_pb2 import REPLACED_PROMOTIONS, REVISION_FLOORS, ROLE_STATES
from regatta.pb.mvcc_pb2 import Command
from regatta.replication.follower_node import Follower, followed_names
from regatta.replication.handing_over import OVERTAKEN, UNCHANGED
from regatta.replication.roles.events import PromotionRequested
from regatta.replication.roles.keeper import RoleKeeper, newest_origin
from regatta.replication.roles.role import RoleCause
from regatta.replication.roles.settling import floor_of, latest_states, unless_deleted
from regatta.storage import TableState
from regatta.storage.revision_floors import next_block
from regatta.storage.table_meta import Upstream
from regatta.tables.backups.restored_revisions import raise_new_tables
from regatta.tables.engine import Engine
from regatta.tables.history.epochs import next_id, replaces

LEADER_IS_REACHABLE = (
    "the leader cluster has responded within the last 10 s, and may still accept writes: stop it, "
    "or stop its writers and promote with --force"
)
IS_PARTIAL = (
    "this cluster selects its tables with --replication.tables, and its followers would lose all "
    "others: promote another cluster, or use --force"
)
CANNOT_STAY_LOCAL = (
    "is local, and some nodes here run a version that would send it to other clusters: upgrade "
    "all nodes, or use --force"
)
WOULD_GO_BACK = (
    "was written here before another cluster was promoted, and some nodes here run a version in "
    "which it would continue below that cluster's revisions: upgrade all nodes, or use --force"
)
IS_INCOMPLETE = "has no complete copy here: delete it, and promote again"
LOG_IS_LOW = (
    "was copied before an earlier promotion, and some nodes here run a version in which its "
    "revisions would go back: upgrade all nodes, and promote again"
)


async def promote(engine: Engine, follower: Follower, *, force: bool) -> dict[bytes, int]:
    """Make this cluster accept writes; return each table's last revision from the leader.

    Raises FailedPrecondition if nothing was changed. After any other RegattaError, a promotion that
    has begun completes by itself.
    """
    roles = follower.roles
    await engine.tables.refresh()
    await engine.cluster_id()
    if not (roles.role.leads or roles.role.is_settled):
        await roles.complete()
    role, tables = roles.role, await latest_states(engine, followed_names(engine))
    upstreams = {table.name: table.meta.upstream for table in tables if table.meta.upstream}
    if role.cause is RoleCause.FLAGS and not upstreams:
        raise no_followed_table()
    if role.has_taken_lead:
        await roles.complete()
    else:
        for table in tables:
            check_table(engine, table)
        if not force:
            check_cluster(engine, follower, upstreams)
        followed = newest_origin(upstreams.values())
        known = followed if role.leads else role.origin_given(followed)
        origin = follower.origin if replaces(follower.origin, known) else known
        if upstreams and engine.peers.all_have(REVISION_FLOORS):
            copies = [table for table in tables if table.meta.upstream]
            await raise_new_tables_above(engine, roles, copies)
        await begin_epoch(roles, origin)
    return {
        table.name: last_followed_revision(table, upstreams[table.name])
        for table in await latest_states(engine, list(upstreams))
    }


async def prevail(engine: Engine, roles: RoleKeeper) -> None:
    """Make this leader replace all other clusters that accept writes. Raises RegattaError."""
    await begin_epoch(roles, roles.role.identity)
    if engine.peers.all_have(ROLE_STATES):
        await promote_own_tables(engine, roles)
    for replica in list(engine.tables.intact.values()):  # followers learn that the table continues
        await engine.change(replica, Command(type=Command.DUMMY))


async def promote_own_tables(engine: Engine, roles: RoleKeeper) -> None:
    """Make the tables of a leader continue above the revisions of the clusters that it replaced.

    Each table follows for a moment, and is then promoted like any table that lacks the role. Unlike
    a raised revision, that keeps its watches and followers.
    """
    origin, names = roles.role.identity, sorted(engine.tables.groups().keys() - roles.local_names)
    for first in range(0, len(names), limits.reset_tables_together_max):
        some = names[first : first + limits.reset_tables_together_max]
        tables = await latest_states(engine, some)
        await raise_new_tables_above(engine, roles, tables)
        if not (roles.role.leads and roles.role.identity == origin):
            raise Aborted(OVERTAKEN, reason=Reason.ROLE_CHANGED)
        await asyncio.gather(*(stop_writes(engine, table, origin) for table in tables))
        await roles.complete()


async def stop_writes(engine: Engine, table: TableState, origin: bytes) -> None:
    """Make a table follow *origin*, unless it is deleted or its role has changed meanwhile."""
    replica = engine.tables.intact.get(table.name)
    if replica is None or replica.id != table.group:
        return
    command = upstream_command(Command.HAND_OVER, Upstream(origin, 0))
    command.revision_floor = table.local_revision
    with suppress(Aborted), unless_deleted():
        await engine.change(replica, command)
    engine.tables.note_origin(table.name)


async def raise_new_tables_above(
    engine: Engine, roles: RoleKeeper, tables: Sequence[TableState]
) -> None:
    """Let new tables start above the promoted *tables*, since the old leader may have had them."""
    await roles.heard.ask_other_nodes()
    heard = roles.heard.highest
    floors = (floor_of(engine, table, heard) for table in tables)
    await raise_new_tables(engine, max(floors, default=0))


async def begin_epoch(roles: RoleKeeper, replaced: bytes) -> None:
    """Accept writes in place of the origin *replaced*. Raises RegattaError."""
    await roles.handle(PromotionRequested(next_id(replaced), roles.leaders))
    if not roles.role.leads:
        raise Aborted(OVERTAKEN, reason=Reason.ROLE_CHANGED)


def check_table(engine: Engine, table: TableState) -> None:
    """Raise FailedPrecondition if a table cannot be promoted."""
    if (upstream := table.meta.upstream) is None:
        return
    prefix = f"{UNCHANGED}: table {table_name(table.name)}"
    if not upstream.revision:
        raise FailedPrecondition(f"{prefix} {IS_INCOMPLETE}", reason=Reason.TABLE_NOT_READY)
    is_low = not upstream.was_own and table.first_index < next_block(upstream.revision)
    if is_low and not engine.has_table_meta:
        raise FailedPrecondition(f"{prefix} {LOG_IS_LOW}", reason=Reason.UPGRADE_REQUIRED)


def check_cluster(engine: Engine, follower: Follower, upstreams: Mapping[bytes, Upstream]) -> None:
    """Raise FailedPrecondition if a promotion could do harm that the operator may not expect."""
    roles = follower.roles
    if follower.options.selected.patterns and not follower.accepts_writes:
        raise FailedPrecondition(IS_PARTIAL)
    if follower.reaches_origin:
        raise FailedPrecondition(LEADER_IS_REACHABLE, reason=Reason.LEADER_CLUSTER_RESPONDS)
    unlisted = set(filter(roles.is_local, engine.tables.groups())) - roles.flags.listed
    if unlisted:
        engine.peers.require(
            ROLE_STATES, f"{UNCHANGED}: table {table_name(min(unlisted))} {CANNOT_STAY_LOCAL}"
        )
    replaced = [name for name, upstream in upstreams.items() if upstream.was_own]
    if replaced:
        engine.peers.require(
            REPLACED_PROMOTIONS, f"{UNCHANGED}: table {table_name(min(replaced))} {WOULD_GO_BACK}"
        )


def last_followed_revision(table: TableState, before: Upstream) -> int:
    """Return the last revision that a promoted table has from the leader."""
    promotion = table.meta.promotion  # includes entries that were in flight at *before*
    return before.revision if before.was_own or promotion is None else promotion.revision
