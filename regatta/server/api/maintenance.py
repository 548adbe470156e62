"""The service regatta.v1.Maintenance."""

import logging
from collections.abc import Mapping
from typing import ClassVar

from regatta.base import limits
from regatta.base.errors import (
    FailedPrecondition,
    InvalidArgument,
    NotFound,
    Reason,
    RegattaError,
    not_a_follower,
    table_not_found,
)
from regatta.base.printable import client_name, table_name
from regatta.pb.regatta_pb2 import (
    DESCRIPTOR,
    AdoptRequest,
    AdoptResponse,
    DivergenceRequest,
    DivergenceResponse,
    HashRequest,
    HashResponse,
    HoldRequest,
    HoldResponse,
    PromoteRequest,
    PromoteResponse,
    ResetRequest,
    ResetResponse,
    ResponseHeader,
    RewindRequest,
    RewindResponse,
    SwitchoverRequest,
    SwitchoverResponse,
)
from regatta.replication import adoption, divergence, holding
from regatta.replication.follower_node import Follower
from regatta.replication.health import wait_until_compared
from regatta.replication.promotion import prevail, promote
from regatta.server.api import response_sizes
from regatta.server.api.call_context import Context
from regatta.server.api.replication import Replication
from regatta.server.api.service import Policy
from regatta.tables.engine import META_GROUP, Engine
from regatta.tables.engine.undo_protection import WHOLE_TABLE, protect_undo

log = logging.getLogger("regatta.following")


class Maintenance:
    """Handlers of regatta.v1.Maintenance."""

    descriptor = DESCRIPTOR.services_by_name["Maintenance"]
    # A hash reads all data, so it has the long timeout of a write.
    policies: ClassVar[Mapping[str, Policy]] = {
        "Hash": Policy(limits.write_timeout_s, request_bytes_max=limits.short_request_bytes_max),
        **dict.fromkeys(
            ("Hold", "ReleaseNet", "Rewind", "Switchover"),
            Policy(limits.write_timeout_s, request_bytes_max=limits.slice_bytes_max),
        ),
        "Divergence": Policy(
            limits.write_timeout_s,
            response_sizes.of_tables,
            request_bytes_max=limits.slice_bytes_max,
        ),
        **dict.fromkeys(
            ("Promote", "Adopt"),
            Policy(
                limits.write_timeout_s,
                response_sizes.of_tables,
                request_bytes_max=limits.short_request_bytes_max,
            ),
        ),
        "Reset": Policy(limits.write_timeout_s, request_bytes_max=limits.short_request_bytes_max),
    }

    def __init__(self, engine: Engine, replication: Replication | None = None) -> None:
        self._engine, self._replication = engine, replication

    @property
    def _follower(self) -> Follower:
        """The node's follower. Raises FailedPrecondition if its cluster accepts writes."""
        if self._replication is None or self._replication.following is None:
            raise not_a_follower()
        return self._replication.follower

    async def hash(self, request: HashRequest, context: Context) -> HashResponse:
        """Return a hash of all tables, keys and values, or of one table."""
        if request.table and request.table not in self._engine.tables:
            raise table_not_found()
        value = await self._engine.hash(request.table)
        return HashResponse(header=self._header(), hash=value)

    async def reset(self, request: ResetRequest, context: Context) -> ResetResponse:
        """Empty one or all tables on all nodes; with NODE, copy them again from other nodes."""
        if request.operation not in ResetRequest.Operation.values():
            raise InvalidArgument(f"unknown operation {request.operation}")
        if request.member_id not in (0, self._engine.node):
            raise NotFound(
                f"member_id {request.member_id} is not in this cluster",
                reason=Reason.MEMBER_NOT_FOUND,
            )
        if request.HasField("table") and not request.table:
            raise InvalidArgument("table must not be empty: omit it to reset all tables")
        if request.table:
            await self._engine.tables.look_up(request.table)
            if request.table not in self._engine.tables:
                raise table_not_found()
        if request.operation == ResetRequest.NODE and not self._engine.peers.is_alone:
            await self._engine.peers.fetch_snapshots(context.peer, request.table)
        else:
            context.proposed = True
            if request.table:
                await self._protect(request.table, context)
                await self._engine.empty_table(request.table, context.peer, context.author())
            else:
                await self._engine.empty_all_tables(context.peer, context.author())
        return ResetResponse(header=self._header())

    async def _protect(self, name: bytes, context: Context) -> None:
        """Keep a table that is about to be reset in the history, if that is possible."""
        try:
            await protect_undo(self._engine, context.client, name, WHOLE_TABLE)
        except RegattaError as error:
            problem = error.metadata.get("problem", error)
            log.info("the reset of table %s may be irreversible: %s", table_name(name), problem)

    async def hold(self, request: HoldRequest, context: Context) -> HoldResponse:
        """Pause or resume the replication of tables on a follower cluster."""
        context.proposed = True
        if request.release:
            count = await holding.release(self._engine, request.tables)
            log.info("%s released tables: %d", client_name(context.peer), count)
            return HoldResponse(table_count=count)
        names = await holding.hold(self._engine, request.tables)
        log.info("%s held tables: %d", client_name(context.peer), len(names))
        with_ttls = holding.with_ttls(self._engine, names)
        texts = [name.decode(errors="backslashreplace") for name in with_ttls]
        return HoldResponse(table_count=len(names), ttl_tables=texts)

    async def release_net(self, request: HoldRequest, context: Context) -> HoldResponse:
        """Release held tables, and replace each with the leader's current contents in one step."""
        count = await holding.release_net(self._engine, self._follower, request.tables)
        log.info("%s released tables by their net difference: %d", client_name(context.peer), count)
        return HoldResponse(table_count=count)

    async def switchover(self, request: SwitchoverRequest, context: Context) -> SwitchoverResponse:
        """Move the writes from the leader cluster to this one."""
        assert self._replication is not None
        context.proposed = True
        log.info("%s requested a switchover to this cluster", client_name(context.peer))
        return await self._replication.switchovers.take_over(request.addresses)

    async def divergence(self, request: DivergenceRequest, context: Context) -> DivergenceResponse:
        """Return the tables that have writes which the leader cluster lacks."""
        follower, response = self._connected_follower(), DivergenceResponse()
        pending = await wait_until_compared(follower, request.tables)
        response.tables.extend(await divergence.find(self._engine, follower, request.tables))
        if pending and not response.tables:
            raise FailedPrecondition(pending)
        return response

    async def rewind(self, request: RewindRequest, context: Context) -> RewindResponse:
        """Begin to discard the writes that the leader cluster lacks, in the named tables."""
        if not request.tables:
            raise InvalidArgument("tables must be set")
        follower = self._connected_follower()
        context.proposed = True
        await divergence.rewind(self._engine, follower, request.tables, context.peer)
        return RewindResponse()

    async def adopt(self, request: AdoptRequest, context: Context) -> AdoptResponse:
        """Follow a leader cluster that was rebuilt, and begin to copy all tables from it."""
        follower = self._follower
        plan = await adoption.plan(self._engine, follower, request.leader_id)
        if not request.dry_run:
            context.proposed = True
            await adoption.adopt(self._engine, follower, plan, context.peer)
        return plan

    def _connected_follower(self) -> Follower:
        if (follower := self._follower).problem:
            raise FailedPrecondition(
                f"not following the leader cluster: {follower.problem}",
                reason=Reason.LEADER_CLUSTER_UNREACHABLE,
            )
        return follower

    async def promote(self, request: PromoteRequest, context: Context) -> PromoteResponse:
        """Promote this follower cluster, so that it accepts writes instead of its leader."""
        context.proposed = True
        replication = self._replication
        assert replication is not None
        if request.force and replication.may_prevail:
            await prevail(self._engine, replication.follower.roles)
        revisions = await promote(self._engine, replication.follower, force=request.force)
        log.warning("%s promoted this cluster: it now accepts writes", client_name(context.peer))
        response = PromoteResponse()
        for name, revision in revisions.items():
            response.tables.add(name=name.decode(errors="backslashreplace"), revision=revision)
        return response

    def _header(self) -> ResponseHeader:
        term, leader = self._engine.leaders.get(META_GROUP)
        return ResponseHeader(
            shard_id=META_GROUP,
            replica_id=self._engine.node,
            raft_term=term,
            raft_leader_id=leader,
        )
