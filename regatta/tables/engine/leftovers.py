"""Cleans up after crashed nodes and clients: unused hidden tables, and unfinished deletions."""

import asyncio
import logging
from collections.abc import Callable

from regatta.base import limits
from regatta.base.errors import RegattaError
from regatta.base.printable import table_name
from regatta.storage import ReadSnapshot
from regatta.storage._hidden import has_staged_table
from regatta.tables.engine.local_tables import Tables

log = logging.getLogger("regatta.engine")


async def sweep_leftovers(tables: Tables, open_snapshot: Callable[[], ReadSnapshot]) -> None:
    """Clean up the tables that this node leads. Never ends."""
    unused: set[int] = set()
    checked: dict[int, int] = {}
    while True:
        await asyncio.sleep(limits.leftovers_interval_s)
        unused = await discard_hidden(tables, open_snapshot, unused)
        checked = await finish_deletions(tables, open_snapshot, checked)


async def discard_hidden(
    tables: Tables, open_snapshot: Callable[[], ReadSnapshot], unused_before: set[int]
) -> set[int]:
    """Return the groups of the unused hidden tables, and discard those that were unused before.

    That takes two rounds, since a table's operation may not have staged anything yet.
    """
    unused = set()
    for name, replica in list(tables.hidden.items()):
        await asyncio.sleep(0)
        try:
            with open_snapshot() as snapshot:
                if not (replica.leads and is_unused(snapshot, name)):
                    continue
            unused.add(replica.id)
            if replica.id in unused_before:
                await tables.discard(replica)
        except RegattaError as error:
            log.debug("cannot discard hidden table %s: %s", table_name(name), error)
    return unused


async def finish_deletions(
    tables: Tables, open_snapshot: Callable[[], ReadSnapshot], checked_before: dict[int, int]
) -> dict[int, int]:
    """Delete the tables whose logs are closed. Return the index at which each group was checked."""
    checked = {}
    for name, replica in [item for item in tables.intact.items() if item[1].leads]:
        index = replica.done
        try:
            if index != checked_before.get(replica.id):
                await asyncio.sleep(0)
                with open_snapshot() as snapshot:
                    table = snapshot.find(name)
                is_closed = table and table.group == replica.id and table.closed_index
                if is_closed and tables.intact.get(name) is replica:
                    await tables.delete(name, "an interrupted request")
            checked[replica.id] = index
        except RegattaError as error:
            log.debug("cannot finish the deletion of table %s: %s", table_name(name), error)
    return checked


def is_unused(snapshot: ReadSnapshot, name: bytes) -> bool:
    """Return whether a hidden table has nothing staged, or its deletion has begun."""
    table = snapshot.find(name, hidden=True)
    return bool(table and (table.closed_index or not has_staged_table(snapshot, table.group)))
