"""The service regatta.v1.Maintenance."""

import logging
from collections.abc import Mapping
from typing import TYPE_CHECKING, ClassVar

from regatta.base import limits
from regatta.base.errors import TABLE_NOT_FOUND, InvalidArgument, NotFound
from regatta.base.printable import client_name
from regatta.pb.regatta_pb2 import (
    DESCRIPTOR,
    HashRequest,
    HashResponse,
    HoldRequest,
    HoldResponse,
    PromoteRequest,
    PromoteResponse,
    ResetRequest,
    ResetResponse,
    ResponseHeader,
)
from regatta.replication.holding import hold
from regatta.replication.promotion import promote
from regatta.server.api import response_sizes
from regatta.server.api.call_context import Context
from regatta.server.api.service import Policy
from regatta.tables.engine import META_GROUP, Engine

if TYPE_CHECKING:  # only follower clusters load the gRPC client
    from regatta.replication.follower_node import Follower

log = logging.getLogger("regatta.following")


class Maintenance:
    """Handlers of regatta.v1.Maintenance."""

    descriptor = DESCRIPTOR.services_by_name["Maintenance"]
    # A hash reads all data, so it has the long timeout of a write.
    policies: ClassVar[Mapping[str, Policy]] = {
        "Hash": Policy(limits.write_timeout_s, request_bytes_max=limits.short_request_bytes_max),
        "Hold": Policy(limits.write_timeout_s, request_bytes_max=limits.slice_bytes_max),
        "Promote": Policy(
            limits.write_timeout_s,
            response_sizes.of_tables,
            request_bytes_max=limits.short_request_bytes_max,
        ),
        "Reset": Policy(limits.write_timeout_s, request_bytes_max=limits.short_request_bytes_max),
    }

    def __init__(self, engine: Engine, follower: "Follower | None" = None) -> None:
        self._engine, self._follower = engine, follower

    async def hash(self, request: HashRequest, context: Context) -> HashResponse:
        """Return a hash of all tables, keys and values, or of one table."""
        if request.table and request.table not in self._engine.tables:
            raise NotFound(TABLE_NOT_FOUND)
        value = await self._engine.hash(request.table)
        return HashResponse(header=self._header(), hash=value)

    async def reset(self, request: ResetRequest, context: Context) -> ResetResponse:
        """Empty one or all tables on all nodes; with NODE, copy them again from other nodes."""
        if request.operation not in ResetRequest.Operation.values():
            raise InvalidArgument(f"unknown operation {request.operation}")
        if request.member_id not in (0, self._engine.node):
            raise NotFound(f"member_id {request.member_id} is not in this cluster")
        if request.HasField("table") and not request.table:
            raise InvalidArgument("table must not be empty: omit it to reset all tables")
        if request.table:
            await self._engine.tables.refresh()
            if request.table not in self._engine.tables:
                raise NotFound(TABLE_NOT_FOUND)
        if request.operation == ResetRequest.NODE and not self._engine.peers.is_alone:
            await self._engine.peers.copy_tables(context.peer, request.table)
        else:
            context.proposed = True
            if request.table:
                await self._engine.empty_table(request.table, context.peer, context.author())
            else:
                await self._engine.empty_all_tables(context.peer, context.author())
        return ResetResponse(header=self._header())

    async def hold(self, request: HoldRequest, context: Context) -> HoldResponse:
        """Pause or resume the replication of tables on a follower cluster."""
        context.proposed = True
        count = await hold(self._engine, request.tables, releases=request.release)
        done = "released" if request.release else "held"
        log.info("%s %s tables: %d", client_name(context.peer), done, count)
        return HoldResponse(table_count=count)

    async def promote(self, request: PromoteRequest, context: Context) -> PromoteResponse:
        """Promote this follower cluster, so that it accepts writes instead of its leader."""
        context.proposed = True
        has_leader = self._follower is not None and self._follower.reaches_origin
        revisions = await promote(self._engine, has_leader=has_leader and not request.force)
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
