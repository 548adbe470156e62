"""Keeps the revisions of running scans readable, within the history's byte budget."""

import asyncio
import secrets
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager

from regatta.base import clock, limits
from regatta.storage import ReadSnapshot, StateMachine, TableState
from regatta.storage._env import Environment

NO_HOLD = 2**64 - 1
poll_s = 0.002
wait_s_max = 1.0  # for the data thread; without it, a scan only fails if its table is written


class Hold:
    """The revision that one scan reads; 0 keeps all revisions until it is known."""

    __slots__ = ("revision", "timer")

    def __init__(self, revision: int = 0) -> None:
        self.revision = revision
        self.timer: asyncio.TimerHandle | None = None  # ends a lease


class TableHolds:
    """The holds on one table name."""

    def __init__(self) -> None:
        self.all: set[Hold] = set()
        self.leases: dict[int, Hold] = {}  # those of paged reads, by revision
        # The table for which the data thread was told to record history, and the token it stores.
        self.group = self.token = 0


class Holds:
    """The holds on all tables. Use it only on the event loop's thread."""

    def __init__(
        self,
        data: Environment,
        machine: StateMachine,
        is_off: Callable[[TableState], bool],
        on_release: Callable[[bytes], None],
    ) -> None:
        self._data, self._machine = data, machine
        self._is_off, self._on_release = is_off, on_release
        self._tables: dict[bytes, TableHolds] = {}

    def oldest(self, name: bytes) -> int:
        """Return the oldest revision of a table that is held, or NO_HOLD."""
        holds = self._tables.get(name)
        return min(hold.revision for hold in holds.all) if holds else NO_HOLD

    @asynccontextmanager
    async def hold(self, name: bytes) -> AsyncIterator[Hold]:
        """Keep a table's revisions from now on readable during the block."""
        hold, holds = Hold(), self._tables.setdefault(name, TableHolds())
        holds.all.add(hold)
        try:
            await self._record(name, holds)
            yield hold
        finally:
            self._release(name, hold)

    def lease(self, name: bytes, revision: int) -> None:
        """Keep a revision readable for `history_hold_s`. Call it within `hold`."""
        holds = self._tables[name]
        if revision not in holds.leases and len(holds.leases) >= limits.history_holds_max:
            revision = min(revision, *holds.leases)  # an older revision keeps the later ones
            if revision not in holds.leases:
                self._release(name, holds.leases[max(holds.leases)])
        hold = holds.leases.setdefault(revision, Hold(revision))
        holds.all.add(hold)
        if hold.timer is not None:
            hold.timer.cancel()
        loop = asyncio.get_running_loop()
        hold.timer = loop.call_later(limits.history_hold_s, self._release, name, hold)

    def clear_stale(self, table: TableState) -> None:
        """Stop recording for the scans of an earlier run of the node."""
        if table.hold and table.name not in self._tables:
            self._store(table.group, 0)

    def close(self) -> None:
        """End all leases, without telling the data thread."""
        for holds in self._tables.values():
            holds.group = 0
            for hold in holds.leases.values():
                if hold.timer is not None:
                    hold.timer.cancel()

    async def _record(self, name: bytes, holds: TableHolds) -> None:
        """Wait until the data thread records a table's changes, even if its history is off."""
        deadline_s = clock.monotonic() + wait_s_max
        while clock.monotonic() < deadline_s:
            with ReadSnapshot(self._data) as snapshot:
                table = snapshot.find(name)
            if table is None or not self._is_off(table) or 0 < holds.token == table.hold:
                return
            if holds.group != table.group:
                # A token tells this hold from an earlier one, whose release may be queued.
                holds.group, holds.token = table.group, 1 + secrets.randbits(62)
                self._store(table.group, holds.token)
            await asyncio.sleep(poll_s)

    def _release(self, name: bytes, hold: Hold) -> None:
        holds = self._tables[name]
        holds.all.remove(hold)
        if hold.timer is not None:
            hold.timer.cancel()
            del holds.leases[hold.revision]
        if not holds.all:
            del self._tables[name]
            if holds.group:
                self._store(holds.group, 0)
        self._on_release(name)

    def _store(self, group: int, token: int) -> None:
        self._machine.hold_history(group, token)
        self._machine.flush()
