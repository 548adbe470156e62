"""Discards the hidden tables that a crashed node or client has left without a staged table."""

import asyncio
import logging
from collections.abc import Callable

from regatta.base.errors import RegattaError
from regatta.base.printable import table_name
from regatta.storage import ReadSnapshot
from regatta.storage._hidden import has_staged_table
from regatta.tables.engine.local_tables import Tables

log = logging.getLogger("regatta.engine")

sweep_interval_s = 60.0


async def sweep_hidden(tables: Tables, open_snapshot: Callable[[], ReadSnapshot]) -> None:
    """Discard the unused hidden tables that this node leads. Never ends.

    A table must be unused in two rounds, since its operation may not have staged anything yet.
    """
    unused: set[int] = set()
    while True:
        await asyncio.sleep(sweep_interval_s)
        before, unused = unused, set()
        for name, replica in list(tables.hidden.items()):
            await asyncio.sleep(0)
            try:
                with open_snapshot() as snapshot:
                    if not (replica.leads and is_unused(snapshot, name)):
                        continue
                unused.add(replica.id)
                if replica.id in before:
                    await tables.discard(replica)
            except RegattaError as error:
                log.debug("cannot discard hidden table %s: %s", table_name(name), error)


def is_unused(snapshot: ReadSnapshot, name: bytes) -> bool:
    """Return whether a hidden table has nothing staged, or its deletion has begun."""
    table = snapshot.find(name, hidden=True)
    return bool(table and (table.closed_index or not has_staged_table(snapshot, table.group)))
