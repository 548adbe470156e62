"""Delays a resumed watch until this node has its position, so that it never goes back in time."""

import asyncio
from contextlib import suppress
from typing import TYPE_CHECKING

from regatta.base import clock, limits
from regatta.base.errors import Reason, Unavailable
from regatta.base.waiting import Backoff
from regatta.pb.regatta_pb2 import WatchRequest
from regatta.tables.engine import Engine, WatchPosition, patience_s, swaps_of

if TYPE_CHECKING:
    from regatta.replication.follower_node import Follower

first_pause_s, pause_s_max = 0.005, 0.2  # between checks; the pause doubles each time
IF_PROMOTED_CLUSTER_IS_LOST = (
    ". That revision is from a promoted cluster; if its writes are lost, raise the table's "
    "revision above it in the cluster that accepts writes"
)


class Resuming:
    """Distinguishes a lagging node from a position that is not in the table's history."""

    def __init__(self, engine: Engine, follower: "Follower | None") -> None:
        self._engine, self._follower = engine, follower

    async def wait_for(
        self, request: WatchRequest, position: WatchPosition, deadline_s: float | None
    ) -> None:
        """Return once this node has *position*, or knows that the table's history lacks it.

        Raises Unavailable if that takes too long. *deadline_s* is on the event loop's clock.
        """
        asked_s, backoff = clock.monotonic(), Backoff(first_pause_s, pause_s_max)
        try:
            async with asyncio.timeout(min(limits.watch_resume_wait_s, patience_s(deadline_s))):
                while self._lack(request.table, position):
                    if await self._is_current(request, position, asked_s):
                        break
                    await asyncio.sleep(backoff.next_s())
                if request.linearizable:
                    await self._engine.catch_up(request.table)
        except TimeoutError:
            problem = self._lack(request.table, position) or "the table's leader did not respond"
            remedy = "retry, or resume the watch at another node"
            if self._is_superseded(request.table, position):
                remedy += IF_PROMOTED_CLUSTER_IS_LOST
            raise Unavailable(f"{problem}: {remedy}", reason=Reason.STALE_NODE) from None

    def _lack(self, name: bytes, position: WatchPosition) -> str:
        """Return why this node does not have a position, or "" if it does."""
        revision, incarnation = self._engine.revision_of(name)
        if not revision:
            return "this node does not have the table yet"
        if position.incarnation not in (b"", incarnation) and not self._had(name, position):
            return "this node has a different incarnation of the table and may be behind"
        if revision < position.revision:
            return (
                f"this node has revision {revision} of the table, but {position.revision} was "
                "requested"
            )
        return ""

    def _had(self, name: bytes, position: WatchPosition) -> bool:
        """Return whether the table is known to have had a position's incarnation before a swap."""
        with self._engine.snapshot() as snapshot:
            table = snapshot.find(name)
            swaps = swaps_of(snapshot, table) if table else ()
            return any(swap.old_incarnation == position.incarnation for swap in swaps)

    def _is_superseded(self, name: bytes, position: WatchPosition) -> bool:
        """Return whether a position comes from a cluster that was promoted to replace this one."""
        revision, incarnation = self._engine.revision_of(name)
        is_far_ahead = position.revision > revision + limits.lost_writes_max
        return is_far_ahead and revision > 0 and position.incarnation == incarnation

    async def _is_current(
        self, request: WatchRequest, position: WatchPosition, asked_s: float
    ) -> bool:
        """Return whether this node has every write that the table's origin had at *asked_s*."""
        engine, follower, name = self._engine, self._follower, request.table
        if name in engine.tables and not (position.incarnation or request.linearizable):
            return False  # a bare revision need not come from a response: it may be a future one
        if self._is_superseded(name, position):
            return False
        if follower is not None and not follower.is_local(name):
            table = follower.tables.get(name)
            # The copy of a deleted table receives nothing more, but may be newer than the position.
            is_final = follower.is_gone(name) and position.revision < engine.revision_of(name)[0]
            if table is None or (is_final and not table.is_stopped):
                return follower.heard_s >= asked_s
            return not table.is_stopped and follower.measured_as_of(name) >= asked_s
        if engine.tables.is_followed(name):
            return False  # this node was started without the address of its leader cluster
        with suppress(Unavailable, TimeoutError):
            async with asyncio.timeout(limits.watch_progress_wait_s):
                await engine.tables.refresh()  # the table may have been deleted and created again
                await engine.catch_up(name)
                return True
        return False
