"""The service regatta.v1.Replication: reports a node's leader cluster and follower clusters."""

import asyncio
import logging
from collections.abc import Mapping
from typing import ClassVar

from regatta.base import limits
from regatta.pb.regatta_pb2 import DESCRIPTOR, ReplicationStatusRequest, ReplicationStatusResponse
from regatta.replication.announcing import Announcer
from regatta.replication.follower_node import Follower
from regatta.replication.health import FollowerHealth, delay_of, health_of, state_of
from regatta.replication.offers import Offers
from regatta.replication.reports import Line, label_of, merged
from regatta.replication.role_problems import (
    RoleProblems,
    missing_writer,
    second_writer,
    unfollowed_tables,
)
from regatta.replication.roles.role import RoleState
from regatta.replication.successors import STEPPED_DOWN, Successors
from regatta.replication.switchover import Switchovers
from regatta.server.api import response_sizes
from regatta.server.api.call_context import Context
from regatta.server.api.leader_cluster import Leader
from regatta.server.api.service import Policy
from regatta.tables.engine import Engine, lag_ms_since

log = logging.getLogger("regatta.following")


class Replication:
    """Handlers of regatta.v1.Replication, and the parts of a node that replicate."""

    descriptor = DESCRIPTOR.services_by_name["Replication"]
    policies: ClassVar[Mapping[str, Policy]] = {
        "Status": Policy(
            limits.read_timeout_s,
            response_sizes.of_tables,
            request_bytes_max=limits.short_request_bytes_max,
        ),
    }

    def __init__(self, engine: Engine, follower: Follower, bytes_per_s: int, token: str) -> None:
        """See Offers for *bytes_per_s*, and Leader for *token*."""
        self._engine, self.follower = engine, follower
        self.successors = Successors(engine, follower)
        self.announcer = Announcer(follower, self.successors)
        self.switchovers = Switchovers(engine, follower)
        offers = Offers(engine, follower, bytes_per_s)
        self.leader = Leader(engine, follower, offers, self.successors, self.switchovers, token)
        engine.peers.reports = self._encoded_reports
        if follower.accepts_writes and (problem := self.problems.unfollowed):
            log.error("%s", problem)

    async def close(self) -> None:
        """Stop the background tasks."""
        await self.switchovers.close()
        await self.announcer.close()

    def _own_lines(self) -> list[Line]:
        return self.leader.reports.lines(self.follower.origin)

    def _encoded_reports(self) -> bytes:
        return ReplicationStatusResponse(followers=self._own_lines()).SerializeToString()

    @property
    def following(self) -> Follower | None:
        """The follower, or None while this cluster accepts writes. Thread-safe."""
        return None if self.follower.accepts_writes else self.follower

    @property
    def cluster_label(self) -> str:
        """How other clusters call this one if it has no name; empty until it has an ID."""
        cluster_id = self._engine.tables.cluster_id
        return label_of(cluster_id) if cluster_id else ""

    @property
    def health(self) -> FollowerHealth | None:
        """The state of the followed tables; None while this cluster accepts writes. Thread-safe."""
        return None if (follower := self.following) is None else health_of(follower)

    @property
    def replacement(self) -> str:
        """What to do if another cluster was promoted in place of this one; else "". Thread-safe."""
        if (health := self.health) is None:
            return self.successors.notice
        role = self.follower.roles.role
        is_stepping_down = role.state is RoleState.REPLACED and not role.is_settled
        needs_rewind = is_stepping_down or health.replaced_count or role.lost_deletions
        return STEPPED_DOWN if needs_rewind else ""

    @property
    def may_prevail(self) -> bool:
        """Whether this cluster and another accept writes, and neither epoch is the later one."""
        return self.successors.has_rival or self.announcer.has_twin

    @property
    def problems(self) -> RoleProblems:
        """What keeps the tables from having exactly one cluster that writes. Thread-safe."""
        return RoleProblems(
            missing_writer(self.follower),
            second_writer(self.follower, self.successors, self.announcer),
            *unfollowed_tables(self._engine, self.follower),
        )

    def errors(self) -> list[str]:
        """Return why the whole cluster is unhealthy. Thread-safe."""
        return list(filter(None, dict.fromkeys([self.replacement, *self.problems.texts])))

    @property
    def notice(self) -> str:
        """A warning about replication between clusters, or "". Thread-safe."""
        notices = [self.replacement]
        if (follower := self.following) is None:
            notices = self.errors()
        elif follower.problem:
            notices.append(f"not following the leader cluster: {follower.problem}")
        elif not notices[0]:
            notices.append(health_of(follower).notice())
        return "; ".join(filter(None, notices))

    async def status(
        self, request: ReplicationStatusRequest, context: Context
    ) -> ReplicationStatusResponse:
        """Return this node's leader cluster, its lag, and the nodes that follow its cluster."""
        response = ReplicationStatusResponse(name=self.follower.name)
        if context.is_administrator:
            await self._add_followers(response)
        role = self.follower.roles.role
        response.role = role.state.value
        response.role_cause = role.cause.value
        response.is_partial = bool(self.follower.options.selected.patterns)
        response.is_replaced = bool(self.replacement)
        response.errors.extend(self.errors())
        self._add_local_tables(response, context)
        if (follower := self.following) is not None:
            await add_tables(response, follower, context)
        else:
            response.problem = self.replacement or self.problems.unfollowed
            response.is_promoted = role.has_taken_lead
        return response

    def _add_local_tables(self, response: ReplicationStatusResponse, context: Context) -> None:
        follower = self.follower
        local = {*filter(follower.roles.is_local, self._engine.tables.groups()), *follower.hidden}
        for name in sorted(filter(context.may_see, local)):
            response.local_tables.append(text := name.decode(errors="backslashreplace"))
            if name in follower.hidden or (name in follower.tables and not follower.is_gone(name)):
                response.hiding_tables.append(text)

    async def _add_followers(self, response: ReplicationStatusResponse) -> None:
        lists = []
        for node, encoded in sorted((await self._engine.peers.reports_of_others()).items()):
            if encoded is None:
                response.unreachable_nodes.append(node)
            else:
                lists.append(list(ReplicationStatusResponse.FromString(encoded).followers))
        own = label_of(self._engine.tables.cluster_id)
        response.followers.extend(merged([self._own_lines(), *lists], own))


async def add_tables(
    response: ReplicationStatusResponse, follower: Follower, context: Context
) -> None:
    """Add the leader cluster, and the tables that the caller may see, to *response*."""
    response.leader, response.problem = follower.link.address or "unknown", follower.problem
    response.lag_ms = lag_ms_since(follower.heard_s)
    response.delay_ms = round(follower.options.delay_s * 1000)
    response.ancestors.extend(follower.names)
    for count, (name, table) in enumerate(sorted(follower.tables.items()), 1):
        if context.may_see(name):
            lag_ms = lag_ms_since(follower.measured_as_of(name))
            waits_for = state_of(follower, table)
            if table.difference and not context.may_read(name):  # the difference names a key
                waits_for = waits_for.replace(table.difference, "see the node's log for details")
            response.tables.add(
                name=name.decode(errors="backslashreplace"),
                revision=table.revision,
                leader_revision=table.lag.leader_revision,
                lag_ms=lag_ms,
                waits_for=waits_for,
                is_held=bool(table.upstream and table.upstream.is_held),
                has_diverged=bool(table.upstream and table.upstream.has_diverged),
                delay_ms=round(delay_of(table) * 1000),
            )
        if count % limits.follower_slice_tables == 0:
            await asyncio.sleep(0)
