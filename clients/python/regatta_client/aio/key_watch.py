"""Waits until one key is created, deleted or replaced."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import TYPE_CHECKING

from regatta_client import clock
from regatta_client.aio.table import AsyncTable
from regatta_client.errors import CLOSED, Cancelled, NotFound, RegattaError
from regatta_client.values import Pair

if TYPE_CHECKING:  # these modules load protobuf
    from regatta_client.aio.watch import AsyncWatch
    from regatta_client.changes import Update

PAUSE_S = 0.1  # before a retry, if no node has responded or the table is missing


class AsyncKeyWatch:
    """Follows a key, also through a restore of its table and while the table is missing."""

    def __init__(self, table: AsyncTable, key: bytes) -> None:
        self.pair: Pair | None = None
        self.revision = 0  # the revision at which `pair` is current; 0 if the table is missing
        self._table, self._key = table, key
        self._watch: AsyncWatch | None = None
        self._is_known = self._is_closed = False

    async def wait_for(self, holds: Callable[[int], bool], timeout_s: float) -> bool:
        """Return true once *holds* accepts the key's create_revision, or false after *timeout_s*.

        A missing key has create_revision 0. Raises RegattaError; the call may then be repeated.
        """
        until_s = clock.monotonic() + timeout_s
        while not (self._is_known and holds(self.pair.create_revision if self.pair else 0)):
            left_s = until_s - clock.monotonic()
            if left_s <= 0:
                return False
            await self._advance(left_s)
        return True

    async def _advance(self, left_s: float) -> None:
        if self._watch is None:
            if self._is_known:  # the table was missing
                await asyncio.sleep(min(PAUSE_S, left_s))
            self._watch = self._table.watch(self._key, state=True, linearizable=True)._without_log()
        watch = self._watch
        try:
            if self._is_closed:
                raise Cancelled(CLOSED)
            update = await watch.next_update(left_s)
        except RegattaError as error:
            watch.close()
            self._watch, self.pair, self.revision = None, None, 0
            self._is_known = isinstance(error, NotFound)
            if not self._is_known:
                raise
        else:
            if update is not None:
                self._apply(update)

    def _apply(self, update: Update) -> None:
        if update.kind == "state-begin":
            self.pair, self._is_known = None, False
        for change in update.changes:
            self.pair = change.pair
        self._is_known |= update.kind == "state-end"
        self.revision = update.position.revision

    def close(self) -> None:
        """End the watch, from any thread; wait_for() then raises Cancelled."""
        self._is_closed = True
        if (watch := self._watch) is not None:
            watch.close()
