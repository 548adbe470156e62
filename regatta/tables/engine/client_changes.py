"""Finds the last change that a client has made to some keys."""

from collections.abc import Hashable

from regatta.storage import ReadSnapshot
from regatta.tables.engine.engine import Engine
from regatta.tables.history.change_pages import ChangeCursor, ChangePage, KeySelection
from regatta.tables.history.timeline import Timeline


async def newest_change(
    engine: Engine, client: Hashable, name: bytes, keys: KeySelection, since: int
) -> int:
    """Return the last revision after *since* that has changed one of the keys, or 0.

    Raises OutOfRange if the history does not reach back that far.
    """
    cursor: ChangeCursor | None = None

    def start(snapshot: ReadSnapshot) -> tuple[None, ChangePage]:
        timeline = Timeline(snapshot, name)
        timeline.check_known_since(since)
        first = cursor or ChangeCursor(timeline.newest)
        return None, ChangePage(timeline, keys._replace(keys_only=True), first, since, 1)

    while True:
        async with engine.reading(client) as reading:
            _, page = await reading.begin(start)
        if page.changes:
            return page.changes[0].revision
        if (cursor := page.rest) is None:
            return 0
