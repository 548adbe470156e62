"""The replication.v1 services, which serve follower clusters that run Go Regatta."""

from collections.abc import AsyncGenerator, Mapping
from contextlib import aclosing, suppress
from typing import ClassVar

from regatta.base import limits
from regatta.base.errors import InvalidArgument, Reason, Unavailable
from regatta.pb.replication_pb2 import (
    DESCRIPTOR,
    MetadataRequest,
    MetadataResponse,
    ReplicateRequest,
    ReplicateResponse,
    SnapshotChunk,
    SnapshotRequest,
)
from regatta.replication.go_regatta import OWN_FOLLOWER
from regatta.replication.go_regatta.serving import TableServer
from regatta.replication.offers import Offers
from regatta.server.api import response_sizes
from regatta.server.api.call_context import Context
from regatta.server.api.service import Policy, Service
from regatta.tables.engine import Engine

STREAM = Policy(
    None,
    lambda request: limits.follower_chunk_bytes,
    request_bytes_max=limits.short_request_bytes_max,
    idle_s_max=limits.go_regatta_reading_s_max,
)


class Handlers:
    """The base class of the three services."""

    def __init__(self, engine: Engine, offers: Offers) -> None:
        self._engine, self._offers = engine, offers


def check_caller(context: Context) -> None:
    """Raise Unavailable if one of our own follower clusters has fallen back to this protocol."""
    if context.metadata(OWN_FOLLOWER):
        raise Unavailable(
            "some nodes of the leader cluster are too old to serve follower clusters: upgrade them",
            reason=Reason.UPGRADE_REQUIRED,
        )


class Metadata(Handlers):
    """Handlers of replication.v1.Metadata."""

    descriptor = DESCRIPTOR.services_by_name["Metadata"]
    policies: ClassVar[Mapping[str, Policy]] = {
        "Get": Policy(
            limits.read_timeout_s,
            response_sizes.of_tables,
            request_bytes_max=limits.short_request_bytes_max,
        )
    }

    async def get(self, request: MetadataRequest, context: Context) -> MetadataResponse:
        """List the tables. Fail if the list may be incomplete: callers delete unlisted tables."""
        check_caller(context)
        if lack := self._offers.lack:
            raise Unavailable(lack, reason=Reason.TABLE_NOT_READY)
        tables, response = self._engine.tables, MetadataResponse()
        await tables.look_up_all()
        for name in sorted(tables.intact.keys() | tables.damaged.keys()):
            if self._offers.is_listed(name) and context.may_read(name):
                with suppress(UnicodeDecodeError):
                    response.tables.add(name=name.decode())
        if not response.tables:
            raise Unavailable(
                "the caller may not read any table; no list is sent, so that it keeps its tables"
            )
        return response


class SnapshotService(Handlers):
    """Handlers of replication.v1.Snapshot."""

    descriptor = DESCRIPTOR.services_by_name["Snapshot"]
    policies: ClassVar[Mapping[str, Policy]] = {"Stream": STREAM}

    async def stream(
        self, request: SnapshotRequest, context: Context
    ) -> AsyncGenerator[SnapshotChunk]:
        """Send all keys and values of a table."""
        check_caller(context)
        server = TableServer(self._engine, self._offers, request.table)
        with self._offers.copy_slot(context.subject, may_take_all=context.reads_everything):
            async with aclosing(server.snapshot()) as chunks:
                async for chunk in chunks:
                    yield chunk


class LogService(Handlers):
    """Handlers of replication.v1.Log."""

    descriptor = DESCRIPTOR.services_by_name["Log"]
    policies: ClassVar[Mapping[str, Policy]] = {"Replicate": STREAM}

    def replicate(
        self, request: ReplicateRequest, context: Context
    ) -> AsyncGenerator[ReplicateResponse]:
        """Send the log entries of a table, starting at an index."""
        check_caller(context)
        if not request.leader_index:
            raise InvalidArgument("invalid leaderIndex: leaderIndex must be greater than 0")
        server = TableServer(self._engine, self._offers, request.table)
        return server.entries(request.leader_index - 1, context.clearance(request.table))


def go_regatta_services(engine: Engine, offers: Offers) -> list[Service]:
    """Return the three services."""
    return [Metadata(engine, offers), SnapshotService(engine, offers), LogService(engine, offers)]
