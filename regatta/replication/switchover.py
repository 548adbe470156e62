"""Moves the writes from the leader cluster to a follower cluster, without losing or copying any.

1. The successor asks the leader to hand over; followers in between pass the request on.
2. The leader checks that it can follow the successor, stores its new role, and makes each table
   follow from its current revision. Writes now wait. See `handing_over`.
3. The successor receives those revisions, stores its new role, and makes each table accept writes.

The successor takes the leader's ID, and continues its revisions. So other followers only see that
their chain has grown. No step is ever undone: after a failure, the remaining ones are repeated.
"""

import asyncio
import logging
from collections.abc import Sequence
from contextlib import suppress
from itertools import filterfalse

from regatta.base import clock, effects, limits
from regatta.base.errors import (
    NO_SWITCHOVERS,
    Aborted,
    FailedPrecondition,
    Outcome,
    Reason,
    RegattaError,
    Unavailable,
    not_a_follower,
)
from regatta.base.printable import printable, table_name
from regatta.pb.following_pb2 import HandOverRequest, HandOverResponse, TablePosition
from regatta.pb.members_pb2 import SWITCHOVERS
from regatta.pb.regatta_pb2 import SwitchoverResponse
from regatta.replication.follower_node import Follower
from regatta.replication.handing_over import (
    NOT_FOLLOWED,
    OVERTAKEN,
    UNCHANGED,
    ask_leader,
    check_addresses,
)
from regatta.replication.health import delay_of, state_of
from regatta.replication.holding import held_upstream, release_table
from regatta.replication.reports import name_characters_max
from regatta.replication.roles.events import CaughtUp, Declined, FollowRequested, Granted
from regatta.replication.roles.machine import RoleAction, is_valid
from regatta.replication.roles.role import Generation, RoleCause
from regatta.replication.roles.settling import unless_deleted
from regatta.tables.backups.restored_revisions import raise_new_tables
from regatta.tables.engine import Engine
from regatta.tables.history.revisions import wait_for_origin

log = logging.getLogger("regatta.following")

UNFINISHED = (
    "the switchover is unfinished, and no cluster accepts writes: run `regatta replication "
    "switchover` at the successor again, or `regatta replication promote` at the former leader"
)
NOT_ARRIVED = "the last writes have not arrived"


class Switchovers:
    """The successor's side of a switchover. Use it only on the event loop's thread."""

    def __init__(self, engine: Engine, follower: Follower) -> None:
        self._engine, self._follower, self._roles = engine, follower, follower.roles
        self._running: asyncio.Task[SwitchoverResponse] | None = None
        self._roles.resume = self._resume

    async def close(self) -> None:
        """Stop. Another node, or this one after its restart, completes a switchover."""
        self._roles.resume = lambda: None
        if self._running is not None:
            self._running.cancel()
            await asyncio.gather(self._running, return_exceptions=True)

    async def take_over(self, addresses: Sequence[str]) -> SwitchoverResponse:
        """Run a switchover to this cluster; it outlasts a cancellation. Raises RegattaError."""
        check_addresses(addresses)
        while self._running is not None and not self._running.done():
            await asyncio.wait([self._running])
        return await asyncio.shield(
            self._start(addresses or self._follower.options.own_addresses())
        )

    async def wait_for_takeover(self, successor: bytes, origin: bytes) -> None:
        """Wait while this cluster is the *successor* of a caller that has handed *origin* over.

        Raises Unavailable after a while, and then resumes the switchover.
        """
        await self._engine.tables.refresh()  # a node that lags has an earlier identity
        end_s = clock.monotonic() + limits.leader_wait_s
        while True:
            event = FollowRequested(successor, origin, self._follower.origin)
            if await self._roles.handle(event) is not RoleAction.RESUME:
                return
            if clock.monotonic() > end_s:
                self._resume()
                raise Unavailable(UNFINISHED, reason=Reason.SWITCHOVER_UNFINISHED)
            await self._follower.wait_for_beat()

    def _resume(self) -> None:
        if self._running is None or self._running.done():
            self._start(())

    def _start(self, addresses: Sequence[str]) -> asyncio.Task[SwitchoverResponse]:
        task = self._running = asyncio.create_task(self._take_over(addresses))
        task.add_done_callback(lambda _: task.cancelled() or task.exception())
        return task

    async def _take_over(self, addresses: Sequence[str]) -> SwitchoverResponse:
        """Resume a switchover. If none has begun, and there are *addresses*, begin one."""
        roles = self._roles
        await roles.complete()
        if roles.role.leads:
            if roles.role.cause is RoleCause.FLAGS:
                raise not_a_follower()
            return SwitchoverResponse()
        self._engine.peers.require(SWITCHOVERS, NO_SWITCHOVERS)
        await self._engine.cluster_id()
        identity = roles.role.identity
        try:
            return await self._take_over_as(identity, addresses)
        except RegattaError:
            await self._engine.tables.refresh(limits.leader_wait_s)
            if not roles.role.leads:
                raise
        await roles.complete()  # another node has done the same
        return SwitchoverResponse()

    async def _take_over_as(self, identity: bytes, addresses: Sequence[str]) -> SwitchoverResponse:
        request = HandOverRequest(cluster=identity, resumes=True)
        handed = await ask_leader(self._follower, request, limits.switchover_wait_s)
        if not handed.origin:
            effects.current().drop_step()
            await self._roles.handle(Declined(identity))
            if not addresses:
                return SwitchoverResponse()
            request.resumes = False
            request.addresses.extend(addresses[: limits.successor_addresses_max])
            handed = await self._ask_when_ready(request)
        begun_s = clock.monotonic()
        ended = Generation(handed.origin, handed.generation or None)
        grant = Granted(identity, ended, range(handed.lost_start, handed.lost_end))
        try:
            async with asyncio.timeout(limits.switchover_wait_s):
                if await self._roles.handle(grant) is RoleAction.CATCH_UP:
                    await self._catch_up(grant, handed)
            await self._roles.handle(CaughtUp(grant, self._engine.time_ms()))
        except (TimeoutError, RegattaError) as error:
            text = f"{str(error) or self._obstacle(handed)}: {UNFINISHED}"
            raise Unavailable(text, reason=Reason.SWITCHOVER_UNFINISHED) from None
        if not self._roles.role.leads:
            raise Aborted(OVERTAKEN, reason=Reason.ROLE_CHANGED, outcome=Outcome.UNKNOWN)
        name = printable(handed.name[:name_characters_max])
        log.warning("this cluster has taken over from cluster %s, and now accepts writes", name)
        paused_ms = handed.paused_ms + round((clock.monotonic() - begun_s) * 1000)
        return SwitchoverResponse(
            former_leader=name, table_count=len(handed.positions), paused_ms=paused_ms
        )

    async def _ask_when_ready(self, request: HandOverRequest) -> HandOverResponse:
        """Ask the leader to hand over. Wait briefly for tables that it has just created."""
        end_s = clock.monotonic() + limits.switchover_lag_s_max
        while True:
            try:
                request.tables[:] = self._ready_tables()
                return await ask_leader(self._follower, request, limits.switchover_wait_s)
            except FailedPrecondition as error:
                may_pass = error.reason == Reason.SUCCESSOR_NOT_READY
                if not may_pass or clock.monotonic() > end_s:
                    raise
            await self._follower.wait_for_beat()

    def _ready_tables(self) -> list[bytes]:
        """Return the followed tables. Raises FailedPrecondition if one could delay the takeover."""
        follower = self._follower
        tables = [
            other for other in follower.tables.values() if other.gone_s is None or other.is_stopped
        ]
        for table in tables:
            lag_s = clock.monotonic() - follower.measured_as_of(table.name)
            reason = state_of(follower, table)
            if table.name in (self._roles.role.lost_deletions or ()):
                reason = "its deletion here was lost: run `regatta replication rewind`"
            elif not reason and delay_of(table):
                reason = "it is delayed by --replication.delay"
            elif not reason and lag_s > limits.switchover_lag_s_max:
                reason = f"it lags by more than {limits.switchover_lag_s_max:g} s"
            if reason:
                raise _not_ready(table.name, reason)
        for name in follower.tables:
            if reason := self._unsaved_writes(name, follower.origin):
                raise _not_ready(name, reason)
        return [table.name for table in tables]

    def _unsaved_writes(self, name: bytes, origin: bytes) -> str:
        """Return why a table may have unsaved writes that *origin* lacks, or an empty string."""
        table = self._follower.tables.get(name)
        is_selected = self._follower.options.selected.selects(name)
        reason = table.unsaved_writes(origin, is_selected=is_selected) if table else ""
        return reason and f"it {reason}"

    async def _catch_up(self, grant: Granted, handed: HandOverResponse) -> None:
        """Wait for the leader's last writes, or until the grant is no longer valid."""
        engine, tables = self._engine, self._engine.tables
        await raise_new_tables(engine, handed.revision_floor)
        for position in handed.positions:
            name = position.table
            while is_valid(self._roles.role, grant) and not self._has(position):
                if (replica := tables.intact.get(name)) is not None:
                    if held_upstream(engine, replica):  # after the check; a leader holds no table
                        await release_table(engine, replica)
                    with suppress(TimeoutError):
                        async with asyncio.timeout(limits.follower_beat_s):
                            await wait_for_origin(engine.data, replica, name, position.revision)
                await asyncio.sleep(0.001)
        for name in tables.followed - {position.table for position in handed.positions}:
            await tables.refresh()
            if is_valid(self._roles.role, grant):  # the leader has deleted it
                if reason := self._unsaved_writes(name, handed.origin):
                    raise FailedPrecondition(f"table {table_name(name)} is kept, because {reason}")
                with suppress(Aborted), unless_deleted():
                    await tables.delete_followed(name, "a switchover")

    def _has(self, position: TablePosition) -> bool:
        """Return whether a table has its final position, and the options that belong to it."""
        engine, sent = self._engine, position.options
        if engine.revision_of(position.table) != (position.revision, position.incarnation):
            return False
        with engine.snapshot() as snapshot:
            own = snapshot.table_meta(engine.tables.intact[position.table].id).options
        wanted = sent.history_retention_ms, sent.quota_bytes, sent.quota_keys
        return own == wanted or not position.HasField("options")

    def _obstacle(self, handed: HandOverResponse) -> str:
        """Return why the leader's last writes are missing."""
        for position in filterfalse(self._has, handed.positions):
            table = self._follower.tables.get(position.table)
            if state := state_of(self._follower, table) if table else f"it {NOT_FOLLOWED}":
                return f"{NOT_ARRIVED} (table {table_name(position.table)}: {state})"
        return NOT_ARRIVED


def _not_ready(name: bytes, reason: str) -> FailedPrecondition:
    """Return the error for a table that keeps a switchover from beginning."""
    text = f"{UNCHANGED}: table {table_name(name)} is not ready: {reason}"
    return FailedPrecondition(text, reason=Reason.SUCCESSOR_NOT_READY)
