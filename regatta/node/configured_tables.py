"""Creates and deletes the tables listed in the settings when a node starts."""

import asyncio
import logging
from collections.abc import Awaitable, Callable
from functools import partial

from regatta.base.errors import (
    InvalidArgument,
    NotFound,
    RegattaError,
    ResourceExhausted,
    StartError,
    Unavailable,
)
from regatta.config.settings import TablesSettings
from regatta.tables.engine import Engine, check_table_name

logger = logging.getLogger("regatta.tables")

quick_s = 1.0  # how long startup waits for this: usually enough for clients to find the tables
retry_s = 0.5


async def begin(engine: Engine, tables: TablesSettings) -> asyncio.Task[None]:
    """Start creating and deleting tables; the task keeps retrying until there is a leader.

    Raises StartError for an invalid table name.
    """
    for flag, names in (("tables.names", tables.names), ("tables.delete", tables.delete)):
        for name in names:
            try:
                check_table_name(name.encode())
            except InvalidArgument as error:
                raise StartError(f"{flag}: {error}", "Choose another name.", usage=True) from None
    task = asyncio.create_task(arrange(engine, tables))
    await asyncio.wait([task], timeout=quick_s)
    return task


async def arrange(engine: Engine, tables: TablesSettings) -> None:
    """Delete tables, then create the others, one at a time."""
    for name in tables.delete:
        await retry(partial(engine.tables.delete, name.encode(), "tables.delete"))
    for name in tables.names:
        make = partial(
            engine.tables.for_write, name.encode(), is_explicit=True, client="tables.names"
        )
        await retry(make)


async def retry(change: Callable[[], Awaitable[object]]) -> None:
    """Retry *change*: there may be no leader yet, or too many new tables at once."""
    logged = ""
    while True:
        try:
            await change()
            return
        except NotFound:
            return  # the table was already deleted
        except Unavailable:
            pass
        except ResourceExhausted as error:
            if str(error) != logged:
                logged = str(error)
                logger.warning(
                    "cannot apply tables.names and tables.delete yet, retrying: %s", logged
                )
        except RegattaError as error:
            logger.error("cannot apply tables.names or tables.delete to a table: %s", error)
            return
        await asyncio.sleep(retry_s)
