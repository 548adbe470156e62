"""The service regatta.following.v1.Leader, which sends tables to follower clusters."""

from collections.abc import AsyncGenerator, Mapping
from contextlib import aclosing
from typing import ClassVar

from regatta.base import limits
from regatta.base.errors import InvalidArgument, ResourceExhausted, too_long
from regatta.base.printable import client_name
from regatta.pb.following_pb2 import (
    DESCRIPTOR,
    CopyRequest,
    CopyResponse,
    DigestsRequest,
    DigestsResponse,
    FollowRequest,
    FollowResponse,
    ReportRequest,
    ReportResponse,
)
from regatta.replication.chunks import TableSender
from regatta.replication.comparing import digests
from regatta.replication.offers import Offers
from regatta.replication.reports import FollowerReports
from regatta.replication.sending import ChangeStream
from regatta.server.api.call_context import Context
from regatta.server.api.service import Policy
from regatta.tables.engine import Engine, check_fields


def decode_follow(message: bytes) -> FollowRequest:
    """Decode a request, which has a field for each table. Raises ValueError."""
    check_fields(message, more=limits.tables_max)
    return FollowRequest.FromString(message)


class Leader:
    """Handlers of regatta.following.v1.Leader."""

    descriptor = DESCRIPTOR.services_by_name["Leader"]
    policies: ClassVar[Mapping[str, Policy]] = {
        "Follow": Policy(None, decode=decode_follow),
        "Copy": Policy(None, request_bytes_max=limits.short_request_bytes_max),
        "Digests": Policy(limits.read_timeout_s, request_bytes_max=limits.short_request_bytes_max),
        "Report": Policy(limits.read_timeout_s, request_bytes_max=limits.follower_report_bytes_max),
    }

    def __init__(self, engine: Engine, offers: Offers) -> None:
        self._engine, self.offers = engine, offers
        self.stream_count = 0  # one stream per connected follower node
        self.reports = FollowerReports()

    async def follow(
        self, request: FollowRequest, context: Context
    ) -> AsyncGenerator[FollowResponse]:
        """List the tables, and stream log entries for the tables that the caller already has."""
        if self.stream_count >= limits.followers_max:
            raise ResourceExhausted(
                f"the node already serves {self.stream_count} follower nodes: "
                "follow one of those instead"
            )
        if not all(position.revision for position in request.positions):
            raise InvalidArgument("positions: each must have a revision")
        # Only a cluster that can copy every table can be promoted to replace this one.
        is_trusted = context.reads_everything or context.is_administrator
        self.offers.note_origin(request.origin, context.caller_name, is_trusted=is_trusted)
        stream = ChangeStream(self._engine, self.offers, request, context.may_read)
        self.stream_count += 1
        try:
            async with aclosing(stream.responses()) as responses:
                async for response in responses:
                    yield response
        finally:
            self.stream_count -= 1

    async def copy(self, request: CopyRequest, context: Context) -> AsyncGenerator[CopyResponse]:
        """Send a table in chunks."""
        check(request)
        with self.offers.copy_slot(context.subject, may_take_all=context.reads_everything):
            async with aclosing(TableSender(self._engine, self.offers, request).pieces()) as found:
                async for piece in found:
                    yield piece

    async def digests(self, request: DigestsRequest, context: Context) -> DigestsResponse:
        """Return a digest of each of the next records of a table."""
        check(request)
        with self.offers.copy_slot(context.subject, may_take_all=context.reads_everything):
            return await digests(self._engine, self.offers, request)

    async def report(self, request: ReportRequest, context: Context) -> ReportResponse:
        """Record the status that a follower node reports."""
        self.reports.add(client_name(context.peer), request, context.subject)
        return ReportResponse()


def check(request: CopyRequest | DigestsRequest) -> None:
    """Raise InvalidArgument if a Copy or Digests request is malformed."""
    if not request.position.table:
        raise InvalidArgument("position.table must be set")
    if len(request.last_key) > limits.key_bytes_max:
        raise too_long("last_key", len(request.last_key))
