"""Creates and deletes the tables that the settings name when a node starts."""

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

quick_s = 1.0  # that the start waits for it: usually enough, so that clients find the tables
retry_s = 0.5


async def begin(engine: Engine, tables: TablesSettings) -> asyncio.Task[None]:
    """Start to create and delete tables; the task continues until there is a leader.

    Raises StartError for a name that no table can have.
    """
    for flag, names in (("tables.names", tables.names), ("tables.delete", tables.delete)):
        for name in names:
            try:
                check_table_name(name.encode())
            except InvalidArgument as error:
                raise StartError(f"{flag}: {error}", "Name another one.", usage=True) from None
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
            return  # it was deleted before
        except Unavailable:
            pass
        except ResourceExhausted as error:
            if str(error) != logged:
                logged = str(error)
                logger.warning(
                    "what tables.names and tables.delete want has yet to wait: %s", logged
                )
        except RegattaError as error:
            logger.error("a table is not as tables.names and tables.delete want it: %s", error)
            return
        await asyncio.sleep(retry_s)
