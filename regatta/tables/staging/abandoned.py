"""Discards the staged tables whose client or node has stopped.

Until then, they take disk space, and writes may be applied twice.
"""

import asyncio
import logging
from typing import NamedTuple

from regatta.base import clock, limits
from regatta.base.errors import RegattaError
from regatta.base.printable import table_name
from regatta.storage._history_reads import restoring_groups
from regatta.tables.engine import Engine
from regatta.tables.staging.policy import POLICIES, Purpose
from regatta.tables.staging.staged_table import StagedTable

log = logging.getLogger("regatta.history")


class StagingProgress(NamedTuple):
    """Changes with each step of a staged table."""

    group: int
    id: bytes
    position: int


async def cancel_abandoned(engine: Engine) -> None:
    """Discard the staged tables that have been idle for too long. Never ends."""
    seen_s: dict[StagingProgress, float] = {}
    while True:
        await asyncio.sleep(limits.rollback_idle_s_max)
        now_s = clock.monotonic()
        try:
            seen_s = {progress: seen_s.get(progress, now_s) for progress in unfinished(engine)}
            for progress, since_s in seen_s.items():
                cancel_if_idle(engine, progress, now_s - since_s)
        except RegattaError as error:
            log.debug("cannot look for abandoned staged tables: %s", error)


def unfinished(engine: Engine) -> list[StagingProgress]:
    """Return the progress of all staged tables."""
    with engine.snapshot() as snapshot:
        return [
            StagingProgress(group, record.id, record.position)
            for group, slot in restoring_groups(snapshot)
            if (record := snapshot.restoring(group, slot))
        ]


def cancel_if_idle(engine: Engine, progress: StagingProgress, idle_s: float) -> None:
    """Discard a staged table if its purpose allows no more idle time. Does not wait."""
    name = engine.tables.name_of(progress.group)
    replica = engine.tables.intact.get(name) or engine.tables.hidden.get(name)
    if replica is None:
        return
    staged = StagedTable(engine, replica, Purpose.RESTORE, progress.id)
    # A snapshot leaves out dry runs, so the leader may not know of them.
    if staged.attach() and (replica.leads or staged.purpose == Purpose.DRY_RUN):
        policy = POLICIES[staged.purpose]
        if policy.idle_s_max is not None and round(idle_s) >= policy.idle_s_max:
            log.warning("cancelling an abandoned %s of table %s", policy.noun, table_name(name))
            staged.abandon()
