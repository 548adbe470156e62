"""The service regatta.v1.Cluster: members, and the state of each table on this node."""

import asyncio
from collections.abc import Callable, Mapping
from typing import ClassVar

from regatta import __version__
from regatta.base import limits
from regatta.base.errors import DataLoss, FailedPrecondition, ResourceExhausted, Unavailable
from regatta.pb import members_pb2
from regatta.pb.regatta_pb2 import (
    DESCRIPTOR,
    Member,
    MemberListRequest,
    MemberListResponse,
    StatusRequest,
    StatusResponse,
    TableStatus,
    TopicProblem,
)
from regatta.server.api.call_context import Context
from regatta.server.api.service import Policy
from regatta.tables.engine import Engine, TableFigures


class ClusterService:
    """Handlers of regatta.v1.Cluster."""

    descriptor = DESCRIPTOR.services_by_name["Cluster"]
    policies: ClassVar[Mapping[str, Policy]] = {
        "MemberList": Policy(
            limits.read_timeout_s, request_bytes_max=limits.short_request_bytes_max
        ),
        "Status": Policy(
            limits.read_timeout_s,
            lambda request: limits.page_bytes_max,
            request_bytes_max=limits.short_request_bytes_max,
        ),
    }

    def __init__(
        self,
        engine: Engine,
        own: members_pb2.Member,
        settings: Mapping[str, str],
        cluster_name: str = "default",
        problems: Callable[[], list[str]] = list,
        topic_problems: Callable[[], list[TopicProblem]] = list,
    ) -> None:
        """*own* describes this node; *settings* holds its flags as text, without secrets.

        *problems* returns why the whole cluster is unhealthy, and *topic_problems* the problems of
        this node's Kafka topics.
        """
        self._engine, self._problems = engine, problems
        self._topic_problems = topic_problems
        self._own = own
        self._settings = settings
        self._cluster_name = cluster_name

    async def member_list(self, request: MemberListRequest, context: Context) -> MemberListResponse:
        """Return all members."""
        reconciler = self._engine.peers.reconciler
        members = reconciler.members if reconciler is not None else [self._own]
        return MemberListResponse(cluster=self._cluster_name, members=map(member_response, members))

    async def status(self, request: StatusRequest, context: Context) -> StatusResponse:
        """Return this node's state of the tables that the caller may see.

        Clients expect only two errors: UNAVAILABLE, which they retry, and FAILED_PRECONDITION.
        """
        try:
            figures = await asyncio.to_thread(self._engine.status.tables)
            visible = visible_tables(figures, context)
            response = await asyncio.to_thread(status_response, visible)
        except ResourceExhausted as error:
            raise Unavailable(str(error), reason=error.reason) from None
        except DataLoss as error:
            raise FailedPrecondition(str(error), reason=error.reason) from None
        response.id, response.version = str(self._engine.node), __version__
        response.errors.extend(self._problems())
        response.topic_problems.extend(
            problem for problem in self._topic_problems() if context.may_see(problem.table.encode())
        )
        if request.config and context.is_administrator:
            response.config.update(self._settings)
        return response


def member_response(member: members_pb2.Member) -> Member:
    """Convert a member to the etcd-like format that Go Regatta uses."""
    return Member(
        id=str(member.id),
        name=member.name or f"node-{member.id}",
        peerURLs=[member.address] if member.address else [],
        clientURLs=[member.client_url] if member.client_url else [],
    )


def visible_tables(tables: list[TableFigures], context: Context) -> list[TableFigures]:
    """Return the tables that the caller may see, with 0 for sizes that it may not read."""
    return [
        table
        if context.may_measure(table.name)
        else table._replace(log_bytes=0, data_bytes=0, key_count=0, logical_bytes=0, stored_bytes=0)
        for table in tables
        if context.may_see(table.name)
    ]


def status_response(tables: list[TableFigures]) -> StatusResponse:
    """Build the response for *tables*. Runs in a thread, since it is slow with many tables."""
    response = StatusResponse()
    for table in tables:
        name = table.name.decode(errors="backslashreplace")
        response.tables[name].CopyFrom(
            TableStatus(
                logSize=table.log_bytes,
                dbSize=table.data_bytes,
                leader=str(table.leader),
                raftIndex=table.committed,
                raftTerm=table.term,
                raftAppliedIndex=table.applied,
            )
        )
        if table.failure:
            response.table_errors.append(f"table {name}: {table.failure}")
    response.errors.extend(response.table_errors)
    return response
