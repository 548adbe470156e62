"""Holds and releases followed tables, for all nodes of a follower cluster."""

import asyncio
from collections.abc import Sequence

from regatta.base import clock, limits
from regatta.base.errors import (
    NO_SWITCHOVERS,
    Aborted,
    FailedPrecondition,
    Outcome,
    Reason,
    Unavailable,
    no_followed_table,
    table_not_found,
)
from regatta.base.printable import table_name
from regatta.pb.members_pb2 import SWITCHOVERS
from regatta.pb.mvcc_pb2 import Command
from regatta.replication.follower_node import Follower
from regatta.replication.rewinding import require_copy
from regatta.storage._expiry_reader import first_expiries
from regatta.storage.table_meta import Upstream
from regatta.tables.engine import Engine, Replica
from regatta.tables.history.revisions import copied_revision
from regatta.tables.staging.staged_table import cancel_any

ttl_tables_max = 100  # named in a response


async def hold(engine: Engine, names: Sequence[bytes]) -> list[bytes]:
    """Hold the named tables, or all; return their names. Raises RegattaError."""
    chosen = await choose(engine, names)
    for name, replica in chosen.items():
        try:
            await engine.change(replica, Command(type=Command.HOLD))
        except Aborted:  # it is already held, or has just begun to accept writes
            check_has_copy(engine, name)
    return list(chosen)


async def release(engine: Engine, names: Sequence[bytes]) -> int:
    """Release the named tables, or all; return how many were held. Raises RegattaError."""
    replicas = (await choose(engine, names)).values()
    return sum([await release_table(engine, replica) for replica in replicas])


async def release_table(engine: Engine, replica: Replica) -> bool:
    """Release a table, and return whether it was held. Raises RegattaError."""
    try:
        await engine.change(replica, Command(type=Command.RELEASE))
    except Aborted:
        return False
    return True


def held_upstream(engine: Engine, replica: Replica) -> Upstream | None:
    """Return the replication state of a table, or None unless the table is held."""
    with engine.snapshot() as snapshot:
        upstream = snapshot.table_meta(replica.id).upstream
    return upstream if upstream is not None and upstream.is_held else None


async def release_net(engine: Engine, follower: Follower, names: Sequence[bytes]) -> int:
    """Like `release`, but replace each table that lags with a new copy, which skips the changes."""
    engine.peers.require(SWITCHOVERS, NO_SWITCHOVERS)
    held = {}
    for name, replica in (await choose(engine, names)).items():
        await engine.catch_up(name)
        if upstream := held_upstream(engine, replica):
            held[name] = replica, upstream
    revisions = await leader_revisions(follower, list(held))
    for name, (replica, upstream) in held.items():
        # A table that has missed nothing keeps its watchers. A rewind needs the operator's consent.
        if revisions[name] == upstream.revision or upstream.has_diverged:
            await engine.change(replica, Command(type=Command.RELEASE))
        else:
            await cancel_any(engine, replica)  # an earlier copy may have the values to skip
            await require_copy(engine, replica, upstream)
    return len(held)


async def leader_revisions(follower: Follower, names: Sequence[bytes]) -> dict[bytes, int]:
    """Return the leader's revisions of tables, once they include all writes acknowledged so far.

    A copy from a leader that lags could have the very value that the hold has kept out.
    """
    asked_s = clock.monotonic()
    revisions = {}
    for name in names:
        while (table := follower.tables.get(name)) is None or (
            follower.leader_as_of(table) < asked_s
        ):
            if clock.monotonic() > asked_s + limits.revision_wait_s_max:
                cause = follower.problem or (table and table.above.problem) or "it lags there"
                raise Unavailable(
                    f"nothing was released, because the leader's table {table_name(name)} may "
                    f"lack the latest writes: {cause}. Release it there first, or retry later",
                    reason=Reason.STALE_FOLLOWER,
                    outcome=Outcome.NOT_APPLIED,
                )
            await follower.wait_for_beat()
        revisions[name] = table.lag.leader_revision
        await asyncio.sleep(0)
    return revisions


async def choose(engine: Engine, names: Sequence[bytes]) -> dict[bytes, Replica]:
    """Return the named tables, or all followed ones. Raises NotFound or FailedPrecondition."""
    await engine.tables.refresh()
    for name in names:
        await engine.catch_up(name)
        if name not in engine.tables:
            raise table_not_found(table_name(name))
        check_has_copy(engine, name)
    intact = engine.tables.intact
    chosen = sorted(set(names) or (name for name in intact if has_copy(engine, name)))
    if not chosen:
        raise no_followed_table()
    return {name: intact[name] for name in chosen if name in intact}


def check_has_copy(engine: Engine, name: bytes) -> None:
    """Raise FailedPrecondition unless `has_copy` holds."""
    if not has_copy(engine, name):
        raise FailedPrecondition(
            f"table {table_name(name)} is not a complete copy of a leader's table",
            reason=Reason.TABLE_NOT_READY,
        )


def has_copy(engine: Engine, name: bytes) -> bool:
    """Return whether a table is followed, and its first copy is complete."""
    if name not in engine.tables.followed:
        return False
    with engine.snapshot() as snapshot:
        return copied_revision(snapshot, name) > 0


def with_ttls(engine: Engine, names: Sequence[bytes]) -> list[bytes]:
    """Return some of the tables that have keys with a TTL, or may have leases."""
    with engine.snapshot() as snapshot:
        groups, tables = first_expiries(snapshot), filter(None, map(snapshot.find, names))
        found = [
            table.name for table in tables if table.group in groups or table.meta.key_space.changed
        ]
    return found[:ttl_tables_max]
