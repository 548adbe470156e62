"""Replaces followed tables with full copies, a limited number at a time."""

import asyncio
import logging

from regatta.base import clock, limits
from regatta.base.errors import OutOfRange
from regatta.base.printable import table_name
from regatta.replication.follower_node import Follower
from regatta.replication.initial_copy import HistoryMismatch, TableCopy
from regatta.replication.rewinding import rewind_from_history, rewind_position, shared_position
from regatta.replication.throttle import Throttle
from regatta.tables.engine import Engine, Replica

log = logging.getLogger("regatta.following")


class Copier:
    """Makes the copies of one node. Use it only on the event loop's thread."""

    def __init__(self, engine: Engine, follower: Follower) -> None:
        self._engine, self._follower = engine, follower
        self._copies = asyncio.Semaphore(follower.options.copies_max)
        self._throttle = Throttle(follower.options.copy_bytes_per_s)
        self._restarted: set[bytes] = set()  # tables whose copy the leader could not continue

    async def copy(self, replica: Replica, name: bytes) -> None:
        """Replace a table with a full copy. Raises RegattaError."""
        follower = self._follower
        async with self._copies:
            await follower.connected.wait()
            received = follower.tables[name].copied_write
            if not follower.follows_go_regatta and await self._rewind(replica, name):
                log.warning("rewound table %s with its history", table_name(name))
                return
            is_verified = not follower.follows_go_regatta and await self._verify(name)
            source = follower.poller.copy if follower.follows_go_regatta else follower.link.copy
            copy = TableCopy(self._engine, replica, name, follower.path[0], received)
            stops_at_swap = name not in self._restarted  # the leader's history may fail again
            try:
                last = await copy.stage(
                    source, self._throttle, stops_at_swap=stops_at_swap, is_verified=is_verified
                )
            except OutOfRange:
                self._restarted.add(name)
                raise
            self._restarted.discard(name)
        await self._check_not_behind(name, last.position.revision)
        await asyncio.sleep(follower.delay_of(name) - last.unchanged_ms / 1000)
        await copy.finish(last)
        log.info(
            "copied table %s from %s, which sent %d bytes",
            *(table_name(name), follower.link.address, copy.byte_count),
        )

    async def _check_not_behind(self, name: bytes, copied: int) -> None:
        """Raise HistoryMismatch if a copy is older than the table, and its sender does not lag."""
        follower = self._follower
        table, asked_s = follower.tables[name], clock.monotonic()
        upstream = table.origin()[0]
        if upstream is None or upstream.has_diverged or copied >= upstream.revision:
            return
        await asyncio.sleep(limits.leader_wait_s)
        is_current = follower.leader_as_of(table) > asked_s
        if is_current and 0 < table.lag.leader_revision < upstream.revision:
            raise HistoryMismatch(f"the leader has only revision {table.lag.leader_revision}")

    async def _rewind(self, replica: Replica, name: bytes) -> bool:
        """Return True if a table has diverged, and could be rewound without a copy."""
        follower = self._follower
        upstream = follower.tables[name].origin()[0]
        if upstream is None or not upstream.revision or not upstream.has_diverged:
            return False
        shared = await rewind_position(self._engine, follower.link, name)
        return shared.is_proven and await rewind_from_history(
            self._engine, replica, follower.path[0], shared.position
        )

    async def _verify(self, name: bytes) -> bool:
        """Return whether the leader is known to have received all writes of a table.

        Raises HistoryMismatch if a copy would overwrite writes that nobody has saved.
        """
        upstream = self._follower.tables[name].origin()[0]
        if upstream is None or not upstream.revision or upstream.has_diverged:
            return False
        shared = (await shared_position(self._engine, self._follower.link, name)).position
        if 0 < shared.revision < upstream.revision:
            raise HistoryMismatch(f"the leader has lost the writes after {shared.revision}")
        return bool(shared.revision)
