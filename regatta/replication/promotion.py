"""Promotes a follower cluster to accept writes, and makes the replaced leader step down."""

import asyncio
import logging
from collections.abc import Collection, Mapping
from contextlib import suppress

from regatta.base import limits
from regatta.base.errors import Aborted, FailedPrecondition
from regatta.base.printable import table_name
from regatta.cluster.replica.format6 import promotion_steps
from regatta.cluster.replica.table_commands import upstream_command
from regatta.pb.members_pb2 import REVISION_FLOORS
from regatta.pb.mvcc_pb2 import Command
from regatta.storage import TableState
from regatta.storage.table_meta import Upstream
from regatta.tables.backups.restored_revisions import raise_new_tables
from regatta.tables.engine import Engine, Replica
from regatta.tables.history.epochs import block_of, epoch_of, log_base, next_id, replaces

log = logging.getLogger("regatta.following")

LEADER_IS_THERE = (
    "the leader cluster has responded within the last 10 s, and may still accept writes: stop it, "
    "or stop its writers and promote with --force"
)
UNKNOWN_REVISION = 1  # as the last revision that a replaced table shares with its successor
IS_INCOMPLETE = "has no complete copy here: delete it, and promote again"
LOG_IS_LOW = (
    "was copied before an earlier promotion, and some nodes here run a version in which its "
    "revisions would go back: upgrade all nodes, and promote again"
)


async def promote(engine: Engine, origin: bytes, *, has_leader: bool) -> dict[bytes, int]:
    """Make this cluster accept writes; return each table's last revision from the leader.

    *origin* is the ID of the cluster that accepts them now, if this node knows of one. Raises
    FailedPrecondition if *has_leader* is set. After any other RegattaError, a second call completes
    the promotion.
    """
    await engine.tables.refresh()
    own, names = await engine.cluster_id(), followed_names(engine)
    if not names and not epoch_of(own) and not (origin and engine.tables.role):
        raise FailedPrecondition("this cluster has no followed table: connect to a follower")
    origins = [await check(engine, name) for name in names]
    replaced = max(filter(None, [*origins, origin]), key=epoch_of, default=b"")
    if has_leader:
        raise FailedPrecondition(LEADER_IS_THERE)
    if replaced and not replaces(own, replaced):
        await engine.tables.change_cluster_id(own, next_id(replaced))  # all nodes stop following
    if names and engine.peers.all_have(REVISION_FLOORS):  # for tables that only the leader had
        with engine.snapshot() as snapshot:
            floors = [floor_of(engine, table) for table in snapshot.groups() if table.meta.upstream]
        await raise_new_tables(engine, max(floors, default=0))
    revisions: list[int] = []
    for first in range(0, len(names), limits.reset_tables_together_max):
        some = names[first : first + limits.reset_tables_together_max]
        revisions += await asyncio.gather(*(promote_table(engine, name) for name in some))
    return dict(zip(names, revisions, strict=True))


async def prevail(engine: Engine, identity: bytes) -> None:
    """Make this promoted cluster, known as *identity*, replace its rivals. Raises RegattaError."""
    await engine.tables.change_cluster_id(engine.tables.cluster_id, next_id(identity))
    for replica in list(engine.tables.intact.values()):  # followers learn that the table continues
        await engine.change(replica, Command(type=Command.DUMMY))


def followed_names(engine: Engine) -> list[bytes]:
    """Return the names of the followed tables."""
    return sorted(filter(engine.tables.is_followed, engine.tables.followed.copy()))


async def check(engine: Engine, name: bytes) -> bytes:
    """Return the ID of a table's origin. Raises FailedPrecondition if it cannot be promoted."""
    await engine.catch_up(name)
    with engine.snapshot() as snapshot:
        table = snapshot.find(name)
    if table is None or (upstream := table.meta.upstream) is None:  # just deleted or promoted
        return b""
    is_low = not upstream.was_own and block_of(table.first_index) <= block_of(upstream.revision)
    if not upstream.revision or (is_low and not engine.has_table_meta):
        problem = LOG_IS_LOW if upstream.revision else IS_INCOMPLETE
        raise FailedPrecondition(f"nothing was changed: table {table_name(name)} {problem}")
    return upstream.cluster


async def promote_table(engine: Engine, name: bytes) -> int:
    """Make a table accept writes; return the last revision that it received from the leader."""
    revision = 0
    while engine.tables.is_followed(name):
        with suppress(Aborted):  # entries from the leader were still in flight
            revision = await end_following(engine, name)
    return revision


async def end_following(engine: Engine, name: bytes) -> int:
    """Promote a table and return its upstream revision. Raises Aborted if that has changed."""
    replica = await engine.tables.for_write(name, adds_data=False)
    with engine.snapshot() as snapshot:
        table = snapshot.find(name)
    if table is None or table.meta.upstream is None:
        return 0
    revision = table.meta.upstream.revision
    if not revision:
        raise FailedPrecondition(f"table {table_name(name)} {IS_INCOMPLETE}")
    if engine.has_table_meta:
        floor = floor_of(engine, table)
        commands = [Command(type=Command.PROMOTE, previous_revision=revision, revision_floor=floor)]
    else:
        commands = promotion_steps(table)
    for command in commands:
        await engine.change(replica, command)
    return revision


def floor_of(engine: Engine, table: TableState) -> int:
    """Return the revision above which a followed table continues once it is promoted."""
    assert table.meta.upstream is not None
    block = max(log_base(table.meta.upstream.revision, 1), log_base(table.first_index, 0))
    # Adding the time separates the revisions of followers that are promoted in succession.
    return block + engine.time_ms()


async def step_down(
    engine: Engine, successor: bytes, parted: Mapping[bytes, int], local: Collection[bytes]
) -> None:
    """Make all tables except the *local* ones reject writes, because *successor* accepts them now.

    *parted* maps each table to the last revision that the successor shares with it, if known.
    """
    tables = engine.tables
    for name, replica in list(tables.intact.items()):
        if name not in local and replica.has_members:
            with engine.snapshot() as snapshot:
                upstream = snapshot.table_meta(replica.id).upstream
            shared = parted.get(name) or UNKNOWN_REVISION
            if upstream is None:
                await step_down_table(engine, replica, successor, shared)
            elif is_unknown(upstream) and shared > UNKNOWN_REVISION:
                await step_down_table(engine, replica, successor, shared, upstream.revision)
            tables.note_origin(name)


def is_unknown(upstream: Upstream) -> bool:
    """Return whether a table has stepped down without learning its last shared revision."""
    return upstream.was_own and upstream.revision == UNKNOWN_REVISION and not upstream.needs_copy


async def step_down_table(
    engine: Engine,
    replica: Replica,
    successor: bytes,
    shared: int = UNKNOWN_REVISION,
    previous: int = 0,
) -> None:
    """Make a table reject writes, or with *previous* correct its last shared revision."""
    upstream = Upstream(successor, shared, has_diverged=True, was_own=True)
    with suppress(Aborted):  # another node was faster, or the table follows
        await engine.change(replica, upstream_command(Command.SET_UPSTREAM, upstream, previous))
        if not previous:
            name = table_name(engine.tables.name_of(replica.id))
            log.error("table %s no longer accepts writes: another cluster was promoted", name)
