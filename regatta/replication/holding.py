"""Holds and releases followed tables, for all nodes of a follower cluster."""

from collections.abc import Sequence
from contextlib import suppress

from regatta.base.errors import TABLE_NOT_FOUND, Aborted, FailedPrecondition, NotFound
from regatta.base.printable import table_name
from regatta.pb.mvcc_pb2 import Command
from regatta.tables.engine import Engine
from regatta.tables.history.revisions import copied_revision


async def hold(engine: Engine, names: Sequence[bytes], *, releases: bool) -> int:
    """Hold or release the named tables, or all; return their number. Raises RegattaError."""
    await engine.tables.refresh()
    for name in names:
        await engine.catch_up(name)
        check(engine, name)
    chosen = sorted(set(names) or (one for one in engine.tables.intact if has_copy(engine, one)))
    if not chosen:
        raise FailedPrecondition("this cluster has no followed table: connect to a follower")
    command = Command(type=Command.RELEASE if releases else Command.HOLD)
    for name in chosen:
        with suppress(Aborted):  # already held or released
            if replica := engine.tables.intact.get(name):
                await engine.change(replica, command)
    return len(chosen)


def check(engine: Engine, name: bytes) -> None:
    """Raise NotFound or FailedPrecondition unless a table can be held."""
    if name not in engine.tables:
        raise NotFound(f"{TABLE_NOT_FOUND}: {table_name(name)}")
    if not has_copy(engine, name):
        raise FailedPrecondition(
            f"table {table_name(name)} is not a complete copy of a leader's table"
        )


def has_copy(engine: Engine, name: bytes) -> bool:
    """Return whether a table is followed, and its first copy is complete."""
    if name not in engine.tables.followed:
        return False
    with engine.snapshot() as snapshot:
        return copied_revision(snapshot, name) > 0
