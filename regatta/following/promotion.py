"""Has a follower take the writes in the place of its leader, and that one step down."""

import asyncio
import logging
from collections.abc import Collection, Mapping
from contextlib import suppress

from regatta import limits
from regatta.copies.pieces import CANCEL_RESTORE
from regatta.engine import Engine
from regatta.errors import Aborted
from regatta.errors import FailedPrecondition
from regatta.following.holding import set_hold
from regatta.following.proposals import set_position
from regatta.history.epochs import block_of
from regatta.history.epochs import epoch_of
from regatta.history.epochs import next_id
from regatta.history.epochs import replaces
from regatta.history.origin import TOPIC
from regatta.history.origin import ForeignPart
from regatta.history.origin import Origin
from regatta.history.origin import origin_of
from regatta.history.origin import promotion_of
from regatta.pb.mvcc_pb2 import Command
from regatta.printable import table_name

log = logging.getLogger("regatta.following")

LEADER_IS_THERE = (
    "the leader's cluster has answered within the last 10 s, and may go on taking writes: stop it, "
    "or stop its writers and promote with force"
)
IS_INCOMPLETE = "has no complete copy here: delete it, and promote again"
LOG_IS_LOW = (
    "was copied before an earlier promotion, so that its revisions would go back: back it up and "
    "delete it, promote again, and restore it"
)


async def promote(engine: Engine, *, has_leader: bool) -> dict[bytes, int]:
    """Have the cluster take the writes to all tables; return the last revision of the leader's.

    It is refused if the cluster *has_leader*. After an error, another call does the rest. Raises
    RegattaError.
    """
    await engine.tables.refresh()
    own, names = await engine.cluster_id(), followed_names(engine)
    if not names and not epoch_of(own):
        raise FailedPrecondition("this cluster has no table of another one: call a follower")
    replaced = max([await check(engine, name) for name in names], key=epoch_of, default=b"")
    if has_leader:
        raise FailedPrecondition(LEADER_IS_THERE)
    if replaced and not replaces(own, replaced):
        await engine.tables.change_cluster_id(own, next_id(replaced))  # no node follows any more
    revisions: list[int] = []
    for first in range(0, len(names), limits.reset_tables_together_max):
        some = names[first : first + limits.reset_tables_together_max]
        revisions += await asyncio.gather(*(promote_table(engine, name) for name in some))
    return dict(zip(names, revisions, strict=True))


def followed_names(engine: Engine) -> list[bytes]:
    """Return the names of the tables that take no writes here."""
    return sorted(filter(engine.tables.is_followed, engine.tables.followed.copy()))


async def check(engine: Engine, name: bytes) -> bytes:
    """Return the cluster of a table's origin. Raises FailedPrecondition if it isn't ready."""
    await engine.catch_up(name)
    with engine.snapshot() as snapshot:
        table = snapshot.find(name)
        origin = origin_of(snapshot, table) if table else None
    if table is None or origin is None:  # since a moment ago
        return b""
    is_low = not origin.was_own and block_of(table.first_index) <= block_of(origin.revision)
    if not origin.revision or is_low:
        problem = LOG_IS_LOW if origin.revision else IS_INCOMPLETE
        raise FailedPrecondition(f"nothing was changed: table {table_name(name)} {problem}")
    return origin.cluster


async def promote_table(engine: Engine, name: bytes) -> int:
    """Have a table take writes; return the last revision that it has of the leader."""
    revision = 0
    while engine.tables.is_followed(name):
        with suppress(Aborted):  # entries of the leader were still on their way
            revision = await end_following(engine, name)
    return revision


async def end_following(engine: Engine, name: bytes) -> int:
    """Do that, unless the table changes meanwhile: then raise Aborted."""
    replica = await engine.tables.for_write(name, adds_data=False)
    with engine.snapshot() as snapshot:
        table = snapshot.find(name)
        origin = origin_of(snapshot, table) if table else None
        if table is None or origin is None:
            return 0
        noted = promotion_of(snapshot, table)
    if origin.is_held:
        await set_hold(engine, replica, releases=True)
    await engine.propose(replica, CANCEL_RESTORE, adds_data=False)
    if not origin.was_own:
        part = ForeignPart(origin.revision, table.applied_index)
        await set_position(engine, replica, part.source(noted.revision if noted else 0))
    await set_position(engine, replica, Command.Source(topic=TOPIC, previous=origin.revision))
    return origin.revision


async def step_down(
    engine: Engine, successor: bytes, parted: Mapping[bytes, int], local: Collection[bytes]
) -> None:
    """Have all tables but the *local* ones refuse writes: *successor* takes these now.

    *parted* has for each table the last revision that the successor has of it, if that is known.
    """
    tables = engine.tables
    for name, replica in list(tables.intact.items()):
        if name not in local and name not in tables.followed and replica.has_members:
            origin = Origin(successor, parted.get(name) or 1, has_diverged=True, was_own=True)
            with suppress(Aborted):  # another node was faster
                await set_position(engine, replica, origin.source(0))
                log.error(
                    "table %s takes no more writes: another cluster was promoted", table_name(name)
                )
            tables.note_origin(name)
