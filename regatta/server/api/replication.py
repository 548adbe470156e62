"""The service regatta.v1.Replication: reports a node's leader cluster and follower clusters."""

import asyncio
from collections.abc import Mapping
from typing import TYPE_CHECKING, ClassVar

from regatta.base import clock, limits
from regatta.pb.regatta_pb2 import DESCRIPTOR, ReplicationStatusRequest, ReplicationStatusResponse
from regatta.replication.offers import Offers
from regatta.server.api import response_sizes
from regatta.server.api.call_context import Context
from regatta.server.api.leader_cluster import Leader
from regatta.server.api.service import Policy
from regatta.tables.engine import Engine

if TYPE_CHECKING:  # only follower clusters load the gRPC client
    from regatta.replication.follower_node import Follower


class Replication:
    """Handlers of regatta.v1.Replication."""

    descriptor = DESCRIPTOR.services_by_name["Replication"]
    policies: ClassVar[Mapping[str, Policy]] = {
        "Status": Policy(
            limits.read_timeout_s,
            response_sizes.of_tables,
            request_bytes_max=limits.short_request_bytes_max,
        ),
    }

    def __init__(self, engine: Engine, follower: "Follower | None", bytes_per_s: int) -> None:
        """*follower* is None unless a leader cluster is set; see Offers for *bytes_per_s*."""
        self.follower = follower
        self.leader = Leader(engine, Offers(engine, follower, bytes_per_s))

    @property
    def following(self) -> "Follower | None":
        """The follower, or None once this cluster is promoted. Safe to read from any thread."""
        return None if self.follower is None or self.follower.is_promoted else self.follower

    @property
    def notice(self) -> str:
        """A warning about replication between clusters, or "". Safe to read from any thread."""
        follower = self.following
        return follower.notice if follower else self.leader.offers.notice

    async def status(
        self, request: ReplicationStatusRequest, context: Context
    ) -> ReplicationStatusResponse:
        """Return this node's leader cluster, its lag, and the nodes that follow it."""
        response = ReplicationStatusResponse()
        if context.is_administrator:
            response.followers.extend(self.leader.reports.lines())
        if (follower := self.following) is not None:
            await add_tables(response, follower, context)
        else:
            response.problem = self.leader.offers.notice
            response.is_promoted = self.leader.offers.was_promoted
        return response


async def add_tables(
    response: ReplicationStatusResponse, follower: "Follower", context: Context
) -> None:
    """Add the leader cluster, and the tables that the caller may see, to *response*."""
    now_s = clock.monotonic()
    response.leader, response.problem = follower.link.address, follower.problem
    response.lag_ms = int((now_s - follower.heard_s) * 1000)
    for count, (name, table) in enumerate(sorted(follower.tables.items()), 1):
        if context.may_see(name):
            origin, _ = table.origin()
            waits_for = table.waits_for(origin, is_connected=not follower.problem)
            if not (follower.problem or table.is_stopped):
                waits_for = follower.poller.problem_of(name) or waits_for
            if table.difference and not context.may_read(name):  # the difference names a key
                waits_for = waits_for.replace(table.difference, "see the node's log for details")
            response.tables.add(
                name=name.decode(errors="backslashreplace"),
                revision=origin.revision if origin else 0,
                leader_revision=table.lag.leader_revision,
                lag_ms=max(int((now_s - follower.as_of(table)) * 1000), 0),
                waits_for=waits_for,
            )
        if count % limits.follower_slice_tables == 0:
            await asyncio.sleep(0)
