"""Cancels staged rollbacks whose node has stopped.

Until then, the copy of the table takes disk space, and every write is applied twice.
"""

import asyncio
import logging

from regatta.base import limits
from regatta.base.errors import RegattaError
from regatta.base.printable import table_name
from regatta.pb.mvcc_pb2 import Command
from regatta.storage._history_reads import staging_groups
from regatta.tables.engine import Engine

log = logging.getLogger("regatta.history")

Progress = tuple[bytes, bytes, int]  # a table's name, and the id and position of its rollback


async def cancel_abandoned_rollbacks(engine: Engine) -> None:
    """Cancel each rollback that makes no progress in a table that this node leads. Never ends."""
    seen: set[Progress] = set()
    while True:
        await asyncio.sleep(limits.rollback_idle_s_max)
        try:
            before, seen = seen, staged_rollbacks(engine)
            for name, _, _ in seen & before:
                cancel(engine, name)
        except RegattaError as error:
            log.debug("cannot look for abandoned rollbacks: %s", error)


def staged_rollbacks(engine: Engine) -> set[Progress]:
    """Return the progress of all unfinished rollbacks."""
    with engine.snapshot() as snapshot:
        return {
            (engine.tables.name_of(group), state.id, state.position)
            for group in staging_groups(snapshot)
            if (state := snapshot.restoring(group))
        }


def cancel(engine: Engine, name: bytes) -> None:
    """Propose to delete a table's copy if this node leads the table. Does not wait."""
    replica = engine.tables.intact.get(name)
    if replica is not None and replica.leads:
        log.warning("cancelling an abandoned rollback of table %s", table_name(name))
        cancelled = engine.change(replica, Command(type=Command.CANCEL_RESTORE))
        cancelled.add_done_callback(lambda done: done.cancelled() or done.exception())
