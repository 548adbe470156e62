"""Cancels the replacements and large rollbacks whose client or node has stopped.

Until then, their hidden tables take disk space, and writes may be applied twice.
"""

import asyncio
import logging

from regatta.base import clock, limits
from regatta.base.errors import RegattaError
from regatta.base.printable import table_name
from regatta.pb.mvcc_pb2 import Command
from regatta.storage._history_reads import restoring_groups
from regatta.storage.replacement_ids import is_replacement, is_restore
from regatta.tables.engine import Engine
from regatta.tables.replacement.hidden_table import cancel_command

log = logging.getLogger("regatta.history")

Progress = tuple[bytes, bytes, int]  # a table's name, and the id and position of its hidden table


async def cancel_abandoned(engine: Engine) -> None:
    """Discard the idle hidden tables of the tables that this node leads. Never ends."""
    seen_s: dict[Progress, float] = {}
    while True:
        await asyncio.sleep(limits.rollback_idle_s_max)
        now_s = clock.monotonic()
        try:
            before_s, seen_s = seen_s, {one: seen_s.get(one, now_s) for one in unfinished(engine)}
            for (name, staged_id, _), since_s in seen_s.items() & before_s.items():
                if not is_replacement(staged_id):
                    cancel(engine, name, "rollback", Command(type=Command.CANCEL_RESTORE))
                elif now_s - since_s >= limits.replacement_idle_s_max:
                    cancel(engine, name, "replacement", cancel_command(staged_id))
        except RegattaError as error:
            log.debug("cannot look for abandoned replacements and rollbacks: %s", error)


def unfinished(engine: Engine) -> list[Progress]:
    """Return the progress of all replacements and rollbacks. Restores are kept, to be resumed."""
    found = []
    with engine.snapshot() as snapshot:
        for group in restoring_groups(snapshot):
            name, state = engine.tables.name_of(group), snapshot.restoring(group)
            table = snapshot.find(name) if name in engine.tables.intact else None
            if state and table and not is_restore(table, state):
                found.append((name, state.id, state.position))
    return found


def cancel(engine: Engine, name: bytes, what: str, command: Command) -> None:
    """Propose *command* if this node leads the table. Does not wait."""
    replica = engine.tables.intact.get(name)
    if replica is not None and replica.leads:
        log.warning("cancelling an abandoned %s of table %s", what, table_name(name))
        cancelled = engine.change(replica, command)
        cancelled.add_done_callback(lambda done: done.cancelled() or done.exception())
