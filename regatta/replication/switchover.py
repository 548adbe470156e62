"""Moves the writes from the leader cluster to a follower cluster, without losing or copying any.

1. The successor asks the leader to hand over; followers in between pass the request on.
2. The leader checks that it can follow the successor, stores its new role, and makes each table
   follow from its current revision. Writes now wait.
3. The successor receives those revisions, stores its new role, and makes each table accept writes.

The successor takes the leader's ID, and continues its revisions. So other followers only see that
their chain has grown. No step is ever undone: after a failure, the remaining ones are repeated.
"""

import asyncio
import logging
from collections.abc import Sequence
from contextlib import suppress

from regatta.base import clock, limits
from regatta.base.errors import (
    NO_SWITCHOVERS,
    Aborted,
    FailedPrecondition,
    InvalidArgument,
    PermissionDenied,
    RegattaError,
    Unauthenticated,
    Unavailable,
    Unimplemented,
)
from regatta.base.printable import printable, table_name
from regatta.pb.following_pb2 import HandOverRequest, HandOverResponse, TablePosition
from regatta.pb.members_pb2 import SWITCHOVERS, ClusterRole
from regatta.pb.regatta_pb2 import SwitchoverResponse
from regatta.replication.follower_node import Follower
from regatta.replication.forwarding import denied_at_leader
from regatta.replication.health import delay_of, state_of
from regatta.replication.reports import name_characters_max
from regatta.replication.roles import settle
from regatta.tables.backups.restored_revisions import raise_new_tables
from regatta.tables.engine import Engine
from regatta.tables.history.epochs import first_id
from regatta.tables.history.revisions import wait_for_origin

log = logging.getLogger("regatta.following")

UNCHANGED = "nothing was changed"
UNFINISHED = (
    "the switchover is unfinished, and no cluster accepts writes: run `regatta replication "
    "switchover` at the successor again, or `regatta replication promote` at the former leader"
)
NOT_READY = "is not ready"
NOT_FOLLOWED = "is not followed by the successor: check its --replication.tables and permissions"
OVERTAKEN = "another switchover or a promotion has come first"
LEADER_TOO_OLD = "the leader cluster, or one in between, cannot switch over: upgrade it"
drain_s = 0.02  # for the other nodes to learn the new role, and to propose their last writes
settle_poll_s = 1.0


class Switchovers:
    """Both sides of a switchover on one node. Use it only on the event loop's thread."""

    def __init__(self, engine: Engine, follower: Follower) -> None:
        self._engine, self._follower = engine, follower
        self._running: asyncio.Task[SwitchoverResponse] | None = None
        self._settling = asyncio.create_task(self._settle_abandoned())

    async def close(self) -> None:
        """Stop. Another node, or this one after its restart, completes a switchover."""
        tasks = [task for task in (self._settling, self._running) if task is not None]
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    async def _settle_abandoned(self) -> None:
        """Complete a change of role that has made no progress since the last check."""
        tables = self._engine.tables
        while True:
            role = tables.role
            await asyncio.sleep(settle_poll_s)
            if role and role is tables.role and not role.is_settled and tables.catalogue.leads:
                try:
                    await settle(self._engine)
                except RegattaError as error:
                    log.warning("the change of the cluster's role will be retried: %s", error)

    # At the successor.

    async def take_over(self, addresses: Sequence[str]) -> SwitchoverResponse:
        """Run a switchover to this cluster; it outlasts a cancellation. Raises RegattaError."""
        check_addresses(addresses)
        while self._running is not None and not self._running.done():
            await asyncio.wait([self._running])
        return await asyncio.shield(
            self._start(addresses or self._follower.options.own_addresses())
        )

    async def wait_for_takeover(self, successor: bytes) -> None:
        """Wait while this cluster is the *successor* of a caller that has handed over.

        Raises Unavailable after a while, and then resumes the switchover.
        """
        end_s = clock.monotonic() + limits.leader_wait_s
        while successor and successor == self._follower.identity:
            if clock.monotonic() > end_s:
                if self._running is None or self._running.done():
                    self._start(())
                raise Unavailable(UNFINISHED)
            await self._follower.wait_for_beat()

    def _start(self, addresses: Sequence[str]) -> asyncio.Task[SwitchoverResponse]:
        task = self._running = asyncio.create_task(self._take_over(addresses))
        task.add_done_callback(lambda _: task.cancelled() or task.exception())
        return task

    async def _take_over(self, addresses: Sequence[str]) -> SwitchoverResponse:
        """Resume a switchover. If none has begun, and there are *addresses*, begin one."""
        engine, follower = self._engine, self._follower
        await engine.tables.refresh()
        if follower.accepts_writes:
            if not follower.is_promoted:
                raise FailedPrecondition("this cluster follows no other: connect to a follower")
            await settle(engine)
            return SwitchoverResponse()
        if not engine.peers.all_have(SWITCHOVERS):
            raise FailedPrecondition(NO_SWITCHOVERS)
        await settle(engine)
        before = engine.tables.role_record
        request = HandOverRequest(cluster=follower.identity, resumes=True)
        handed = await self._ask_leader(request, limits.switchover_wait_s)
        if not handed.origin:
            if not addresses:
                return SwitchoverResponse()
            request.resumes = False
            request.addresses.extend(addresses[: limits.successor_addresses_max])
            handed = await self._ask_when_ready(request)
        begun_s = clock.monotonic()
        try:
            async with asyncio.timeout(limits.switchover_wait_s):
                role = await self._catch_up(handed)
            await engine.tables.change_role(before, role)
        except (TimeoutError, RegattaError) as error:
            await engine.tables.refresh(limits.leader_wait_s)
            if not follower.accepts_writes:  # else another node has done the same
                cause = str(error) or "the last writes have not arrived"
                raise Unavailable(f"{cause}: {UNFINISHED}") from None
        await settle(engine)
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
                return await self._ask_leader(request, limits.switchover_wait_s)
            except FailedPrecondition as error:
                may_pass = NOT_READY in str(error) or NOT_FOLLOWED in str(error)
                if not may_pass or clock.monotonic() > end_s:
                    raise
            await self._follower.wait_for_beat()

    def _ready_tables(self) -> list[bytes]:
        """Return the followed tables. Raises FailedPrecondition if one could delay the takeover."""
        follower = self._follower
        tables = [one for one in follower.tables.values() if one.gone_s is None or one.is_stopped]
        for table in tables:
            lag_s = clock.monotonic() - follower.measured_as_of(table.name)
            reason = state_of(follower, table)
            if not reason and delay_of(table):
                reason = "it is delayed by --replication.delay"
            elif not reason and lag_s > limits.switchover_lag_s_max:
                reason = f"it lags by more than {limits.switchover_lag_s_max:g} s"
            if reason:
                name = table_name(table.name)
                raise FailedPrecondition(f"{UNCHANGED}: table {name} {NOT_READY}: {reason}")
        return [table.name for table in tables]

    async def _ask_leader(self, request: HandOverRequest, timeout_s: float) -> HandOverResponse:
        follower = self._follower
        with suppress(TimeoutError):
            async with asyncio.timeout(limits.leader_wait_s):
                await follower.connected.wait()
        if follower.problem:
            raise Unavailable(f"{follower.name} is not following its leader: {follower.problem}")
        try:
            return await follower.link.hand_over(request, timeout_s)
        except Unimplemented:
            raise FailedPrecondition(f"{UNCHANGED}: {LEADER_TOO_OLD}") from None
        except (PermissionDenied, Unauthenticated) as error:
            raise PermissionDenied(denied_at_leader(follower, str(error))) from None

    async def _catch_up(self, handed: HandOverResponse) -> ClusterRole:
        """Wait for the leader's last writes, and return this cluster's next role."""
        engine, tables = self._engine, self._engine.tables
        await raise_new_tables(engine, handed.revision_floor)
        for position in handed.positions:
            name = position.table
            while engine.revision_of(name) != (position.revision, position.incarnation):
                if (replica := tables.intact.get(name)) is not None:
                    await wait_for_origin(engine.data, replica, name, position.revision)
                if self._follower.accepts_writes:
                    raise Aborted("another node has completed the switchover")
                await asyncio.sleep(0.001)
        moved = {position.table for position in handed.positions}
        for name in tables.followed - moved:  # the leader has deleted them
            await tables.delete(name, "a switchover")
        return ClusterRole(
            kind=ClusterRole.LEADER,
            cluster=tables.cluster_id,
            identity=handed.origin,
            origin=handed.origin,
            addresses=tables.role_record.role.addresses,
            local_tables=sorted({*self._follower.options.local_tables, *tables.groups()} - moved),
        )

    # At the leader.

    async def hand_over(self, request: HandOverRequest, left_s: float) -> HandOverResponse:
        """Make this cluster follow the successor, or pass the request on. Raises RegattaError."""
        engine, tables = self._engine, self._engine.tables
        check_addresses(request.addresses)
        await tables.refresh()
        role, begun_s = tables.role, clock.monotonic()
        if role is None or not role.successor or role.successor != request.cluster:
            if not self._follower.accepts_writes:
                return await self._ask_leader(request, 0.9 * left_s)
            if request.resumes:
                return HandOverResponse()
            await settle(engine)
            before, role = tables.role_record, await self._next_role(request)
            begun_s = clock.monotonic()
            try:
                await tables.change_role(before, role)
            except Aborted:
                raise Aborted(OVERTAKEN) from None
            log.warning("handing the writes over to the cluster at %s", role.addresses[0])
            await asyncio.sleep(0 if engine.peers.is_alone else drain_s)
        if not await settle(engine):  # another node has, so this one may lag
            for name in tables.groups():
                await engine.catch_up(name)
        return self._final_positions(role, begun_s)

    async def _next_role(self, request: HandOverRequest) -> ClusterRole:
        """Return this cluster's role after a hand-over. Raises FailedPrecondition."""
        engine, follower = self._engine, self._follower
        if not engine.peers.all_have(SWITCHOVERS):
            raise FailedPrecondition(f"{UNCHANGED}: in cluster {follower.name}, {NO_SWITCHOVERS}")
        role, origin, own = engine.tables.role, follower.identity, engine.tables.cluster_id
        kept = follower.options.private_tables.union(role.local_tables if role else ())
        addresses = await self._reachable(request)
        with engine.snapshot() as snapshot:
            tables = [one for one in snapshot.groups() if one.name and one.name not in kept]
        await engine.tables.refresh()
        if not follower.accepts_writes:
            raise Aborted(OVERTAKEN)
        followed = set(request.tables)
        if lost := followed & kept:
            raise FailedPrecondition(
                f"{UNCHANGED}: the followers would lose table {table_name(min(lost))}, which "
                f"stays in cluster {follower.name}: remove it from --replication.local-tables "
                "there, or keep the successor from following it"
            )
        for table in tables:
            problem = ""
            if table.name in follower.options.topic_tables:
                problem = "is filled from Kafka: restart the leader's nodes without its topic first"
            elif table.name in engine.tables.damaged:
                problem = "is damaged in the leader cluster"
            elif table.meta.upstream is not None:
                problem = "does not accept writes in the leader cluster: promote that cluster again"
            elif table.name not in followed and not table.closed_index:
                problem = NOT_FOLLOWED
            if problem:
                raise FailedPrecondition(f"{UNCHANGED}: table {table_name(table.name)} {problem}")
        return ClusterRole(
            kind=ClusterRole.FOLLOWER,
            cluster=own,
            identity=first_id(),
            origin=origin,
            successor=request.cluster,
            addresses=addresses,
            local_tables=sorted(kept),
        )

    async def _reachable(self, request: HandOverRequest) -> list[str]:
        """Return the successor's addresses, one that responds first. Raises FailedPrecondition."""
        problem = "the successor has no address"
        for address in request.addresses:
            problem = await self._probe(address, request.cluster)
            if not problem:
                return sorted(request.addresses, key=lambda one: one != address)
        raise FailedPrecondition(
            f"{UNCHANGED}: cluster {self._follower.name} could not follow its successor: "
            f"{problem}. Check its --replication.* credentials, and the successor's "
            "--api.advertise-address"
        )

    async def _probe(self, address: str, successor: bytes) -> str:
        """Return why this node cannot follow the successor at an address, or an empty string."""
        try:
            link = self._follower.link.to(address)
            try:
                found = await link.identify()
            finally:
                await link.close()
        except RegattaError as error:
            return f"{printable(address)}: {error}"
        if found.cluster != successor:
            return f"{printable(address)} belongs to another cluster"
        if not (found.may_read and found.may_write):
            return "its subject there needs read and write permission on all tables"
        return ""

    def _final_positions(self, role: ClusterRole, begun_s: float) -> HandOverResponse:
        response = HandOverResponse(origin=role.origin, name=self._follower.name)
        with self._engine.snapshot() as snapshot:
            response.revision_floor = snapshot.counters()[1]
            response.positions.extend(
                TablePosition(table=one.name, incarnation=one.incarnation, revision=found.revision)
                for one in snapshot.groups()
                if (found := one.meta.upstream) is not None
            )
        response.paused_ms = round((clock.monotonic() - begun_s) * 1000)
        return response


def check_addresses(addresses: Sequence[str]) -> None:
    """Raise InvalidArgument for too many addresses, or for one that is too long."""
    if len(addresses) > limits.successor_addresses_max:
        raise InvalidArgument(f"addresses: at most {limits.successor_addresses_max} are allowed")
    if any(len(one) > limits.address_characters_max for one in addresses):
        raise InvalidArgument(
            f"addresses: each may have {limits.address_characters_max} characters"
        )
