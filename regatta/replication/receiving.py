"""Keeps a stream open to the leader cluster, and passes its entries to the followed tables.

Every node of a follower cluster has a stream, and so knows the leader's tables and the lag. It
requests the entries of the tables whose Raft groups it leads, and reconnects when that set changes.
"""

import asyncio
import logging
import math
from collections.abc import AsyncGenerator
from contextlib import aclosing, suppress

from regatta.base import clock, limits
from regatta.base.errors import FailedPrecondition, RegattaError, Unimplemented
from regatta.base.waiting import DOWN_TO_HALF, Backoff
from regatta.pb.following_pb2 import FollowRequest, FollowResponse
from regatta.pb.members_pb2 import ADDED_TTLS, KEY_SPACES, SWITCHOVERS
from regatta.replication.admission import admit
from regatta.replication.copier import Copier
from regatta.replication.followed_table import INTERNAL_ERROR, FollowedTable
from regatta.replication.follower_node import NO_RESPONSE, Follower
from regatta.replication.lag import UNKNOWN
from regatta.replication.leader_connection import NO_ADDRESS
from regatta.replication.listing import note_beat, note_stream, undo_points_in
from regatta.replication.offers import write_time_ms
from regatta.replication.proposals import Proposals
from regatta.replication.roles.role import ReplicationRole, RoleCause, RoleState
from regatta.storage.revision_floors import next_block
from regatta.tables.engine import Engine

log = logging.getLogger("regatta.following")

IS_LEADER = "this cluster accepts the writes"
first_retry_s = 0.05  # after a stream has failed; doubles with each failure
call_gap_s, call_gap_table_s = 0.02, 0.0002  # pause between two streams: fixed, and per table
call_s_max = 600.0  # lag is measured from the start of the stream, by two clocks that drift apart


class Receiver:
    """Follows the leader cluster, unless this one leads. Use it only on the event loop's thread."""

    def __init__(self, engine: Engine, follower: Follower) -> None:
        self._engine, self._follower = engine, follower
        self._proposals, self._copier = Proposals(engine), Copier(engine, follower)
        self._logged: dict[str, str] = {}  # the last problem of each address, while disconnected
        self._task = self._start(None)
        follower.roles.listeners.append(self._on_role)

    async def close(self) -> None:
        """Stop following."""
        self._follower.roles.listeners.remove(self._on_role)
        self._task.cancel()
        await asyncio.gather(self._task, return_exceptions=True)
        for table in self._follower.tables.values():
            table.stop()
        await self._follower.link.close()

    def _on_role(self, before: ReplicationRole) -> None:
        """Start over if the cluster has begun or ceased to lead, or has another leader."""
        follower, role = self._follower, self._follower.roles.role
        if role.source != before.source:
            if role.leads and not before.leads and role.cause is RoleCause.SWITCHOVER:
                follower.note_takeover()
            follower.heard_s, follower.origin_offset_s = UNKNOWN, None
            if before.leads and role.state is RoleState.HANDING_OVER:
                # It has all writes so far, and its clock stands in until the successor responds.
                follower.heard_s = follower.own_as_of()
                if time_ms := write_time_ms(self._engine):
                    follower.origin_offset_s = time_ms / 1000 - clock.monotonic()
            follower.version += 1
            follower.load_tables()
        elif role.addresses == before.addresses:
            follower.measure_changed()
            return
        self._task.cancel()
        self._task = self._start(self._task)
        follower.notify_waiters()

    def _start(self, previous: asyncio.Task[None] | None) -> asyncio.Task[None]:
        follower = self._follower
        follower.problem = IS_LEADER if follower.accepts_writes else NO_RESPONSE
        follower.has_lost_leader = follower.has_unrelated_leader = False
        follower.connected.clear()
        if not follower.accepts_writes:
            follower.link.prefer(follower.roles.role.addresses)
        return asyncio.create_task(self._run(previous))

    async def _run(self, previous: asyncio.Task[None] | None) -> None:
        link = self._follower.link
        if previous is not None:
            await asyncio.gather(previous, return_exceptions=True)
        if self._follower.accepts_writes:
            return
        if not link.address:
            self._note_problem(NO_ADDRESS)
        backoff = Backoff(first_retry_s, limits.follower_retry_s, jitter=DOWN_TO_HALF)
        backoff.grow()  # the shortest pause is for a stream that has lasted
        while link.address:
            begun_s, is_refused = clock.monotonic(), False
            is_handing_over = self._follower.roles.role.state is RoleState.HANDING_OVER
            try:
                await self._engine.cluster_id()
                await self._follow()
                continue
            except RegattaError as error:
                is_refused = isinstance(error, FailedPrecondition)
                self._note_problem(f"{link.address}: {error}", is_handing_over=is_handing_over)
            except Exception:
                log.exception("replication failed and will be restarted")
                self._note_problem(INTERNAL_ERROR)
            if clock.monotonic() - begun_s > limits.follower_retry_s:
                backoff.reset()
            await link.move_on(ends_calls=not is_refused)
            await asyncio.sleep(backoff.next_s())

    def _note_problem(self, problem: str, *, is_handing_over: bool = False) -> None:
        follower = self._follower
        if self._logged.get(follower.link.address) != problem:
            self._logged[follower.link.address] = problem
            log.warning("not following the leader cluster: %s", problem)
        follower.problem = problem
        follower.has_lost_leader = follower.has_unrelated_leader or not is_handing_over
        follower.connected.clear()
        follower.measure_changed()
        for table in follower.tables.values():
            table.on_reconnect()

    def _request(self) -> FollowRequest:
        """Return the request for a stream, without the positions."""
        options, role = self._follower.options, self._follower.roles.role
        return FollowRequest(
            cluster=role.identity,
            origin=self._follower.known_origin(),
            successor=role.successor,
            knows_added_ttls=self._engine.peers.all_have(ADDED_TTLS),
            knows_key_spaces=self._engine.peers.all_have(KEY_SPACES),
            tables=options.selected.patterns,
            delay_ms=math.ceil(options.delay_s * 1000),
            undelayed_tables=options.undelayed.patterns,
        )

    async def _follow(self) -> None:
        """Run one stream, and return when a new one is needed. Raises RegattaError."""
        follower = self._follower
        asked = [
            (table, table.position)
            for table in follower.tables.values()
            if table.position is not None
        ]
        request = self._request()
        request.positions.extend(table.identify(position) for table, position in asked)
        follower.unverified = {
            position.table for position in request.positions if not position.last_write.written_ms
        }
        begun_s = clock.monotonic()
        call = asyncio.create_task(self._receive(request, begun_s))
        call.add_done_callback(lambda _: self._follower.has_work.set())
        try:
            while not call.done():
                await self._wait()
                if follower.connected.is_set():
                    self._advance()
                wanted = [
                    (other, other.position) for other in follower.tables.values() if other.position
                ]
                is_same = len(wanted) == len(asked) and all(
                    new[1] is old[1] for new, old in zip(wanted, asked, strict=True)
                )
                if not is_same or clock.monotonic() > begun_s + call_s_max:
                    break
            gap_s = call_gap_s + call_gap_table_s * len(follower.tables)
            await asyncio.sleep(begun_s + gap_s - clock.monotonic())
            if call.done():
                call.result()
        finally:
            call.cancel()
            await asyncio.gather(call, return_exceptions=True)

    async def _wait(self) -> None:
        """Wait until woken, or for the poll interval: changes of Raft leaders are not signalled."""
        if self._follower.has_work.is_set():
            await asyncio.sleep(0)  # the work may depend on what the event loop has yet to learn
        with suppress(TimeoutError):
            async with asyncio.timeout(limits.follower_look_s):
                await self._follower.has_work.wait()
        self._follower.has_work.clear()

    def _advance(self) -> None:
        """Let each table start or stop its work, and forget deleted tables."""
        follower = self._follower
        follower.measure_changed()
        follower.has_work.clear()  # the work that this has found is done below
        may_delete = follower.is_current and any(
            other.gone_s is None for other in follower.tables.values()
        )
        # Without revision offsets, the indexes of a promoted log must be above the revisions.
        has_offsets = self._engine.peers.all_have(SWITCHOVERS)
        # Each level has its own block, so that it can still be promoted after a level above it was.
        base = 0 if has_offsets else next_block(follower.roles.heard.highest, len(follower.path))
        for table in list(follower.tables.values()):
            table.advance(self._copier.copy, may_delete=may_delete, log_base=base)
            if table.gone_s is not None and table.name not in self._engine.tables.followed:
                follower.lagging.discard(follower.tables.pop(table.name))
                follower.roles.heard.forget(table.name)

    # Responses.

    async def _receive(self, request: FollowRequest, begun_s: float) -> None:
        follower = self._follower
        try:
            await self._take(request, follower.link.follow(request), begun_s)
        except Unimplemented:
            await self._take(request, follower.poller.follow(request, begun_s), begun_s)

    async def _take(
        self, request: FollowRequest, responses: AsyncGenerator[FollowResponse], begun_s: float
    ) -> None:
        follower, owner = self._follower, self._task
        async with aclosing(responses):
            async for response in responses:
                if response.path:
                    await admit(self._engine, follower, request, response, begun_s)
                if owner is not self._task:  # the role has changed; its cancellation comes later
                    return
                if response.path:
                    note_stream(follower, response)
                    self._logged.clear()
                for batch in response.batches:
                    if table := follower.tables.get(batch.table):
                        table.apply(batch, self._cluster_of(table, batch), self._proposals)
                if response.HasField("as_of_ms"):
                    note_beat(follower, response, begun_s)
                if response.undo_points:
                    self._engine.history.hear_points(undo_points_in(follower, response))
                for end in response.ends:
                    if table := follower.tables.get(end.table):
                        table.end(end, self._proposals)
                        follower.lagging.add(table)
                await self._proposals.wait()

    def _cluster_of(self, table: FollowedTable, batch: FollowResponse.Batch) -> bytes:
        """Return the ID of the cluster that a table's next batch is known to come from.

        After a promotion, a relay may still send writes that only the replaced leader had.
        """
        origin = self._follower.path[0]
        is_confirmed = batch.origin == origin or self._follower.leader_as_of(table) > UNKNOWN
        if table.upstream is None or is_confirmed:
            return origin
        return table.upstream.cluster
