"""The service regatta.following.v1.Leader, which sends tables to follower clusters."""

import hmac
from collections.abc import AsyncGenerator, Mapping
from contextlib import aclosing, suppress
from typing import ClassVar

from regatta.base import limits
from regatta.base.errors import (
    InvalidArgument,
    OutOfRange,
    PermissionDenied,
    Reason,
    ResourceExhausted,
    Unimplemented,
    table_not_found,
    too_long,
)
from regatta.base.printable import client_name
from regatta.pb.following_pb2 import (
    DESCRIPTOR,
    CopyRequest,
    CopyResponse,
    DigestsRequest,
    DigestsResponse,
    FollowRequest,
    FollowResponse,
    HandOverRequest,
    HandOverResponse,
    IdentifyRequest,
    IdentifyResponse,
    ReportRequest,
    ReportResponse,
    Successor,
    TablePosition,
)
from regatta.replication.chunks import TableSender
from regatta.replication.comparing import digests
from regatta.replication.follower_node import Follower
from regatta.replication.handing_over import HandOvers, check_addresses
from regatta.replication.offers import Offers
from regatta.replication.reports import FollowerReports
from regatta.replication.rewinding import line_for, position_up_to
from regatta.replication.sending import ChangeStream
from regatta.replication.successors import Successors
from regatta.replication.switchover import Switchovers
from regatta.server.api.call_context import Context
from regatta.server.api.service import Policy
from regatta.tables.engine import Engine, check_fields


def decode_follow(message: bytes) -> FollowRequest:
    """Decode a request, which has a field for each table. Raises ValueError."""
    check_fields(message, more=limits.tables_max)
    return FollowRequest.FromString(message)


def decode_hand_over(message: bytes) -> HandOverRequest:
    """Decode a request, which has a field for each table. Raises ValueError."""
    check_fields(message, more=limits.tables_max)
    return HandOverRequest.FromString(message)


class Leader:
    """Handlers of regatta.following.v1.Leader."""

    descriptor = DESCRIPTOR.services_by_name["Leader"]
    policies: ClassVar[Mapping[str, Policy]] = {
        "Follow": Policy(None, decode=decode_follow, is_open_ended=True),
        "Copy": Policy(None, request_bytes_max=limits.short_request_bytes_max),
        "Digests": Policy(limits.read_timeout_s, request_bytes_max=limits.short_request_bytes_max),
        "Report": Policy(limits.read_timeout_s, request_bytes_max=limits.follower_report_bytes_max),
        "Locate": Policy(limits.read_timeout_s, request_bytes_max=limits.short_request_bytes_max),
        "Identify": Policy(limits.read_timeout_s, request_bytes_max=limits.short_request_bytes_max),
        "HandOver": Policy(limits.write_timeout_s, decode=decode_hand_over),
    }

    def __init__(
        self,
        engine: Engine,
        follower: Follower,
        offers: Offers,
        successors: Successors,
        switchovers: Switchovers,
        token: str,
    ) -> None:
        """If the maintenance *token* is set, only callers that have it can stop the writes."""
        self._engine, self._follower, self.offers = engine, follower, offers
        self._successors, self._switchovers, self._token = successors, switchovers, token
        self._hand_overs = HandOvers(engine, follower)
        self.stream_count = 0  # one stream per connected follower node
        self.reports = FollowerReports()

    async def follow(
        self, request: FollowRequest, context: Context
    ) -> AsyncGenerator[FollowResponse]:
        """List the tables, and stream log entries for the tables that the caller already has."""
        if self.stream_count >= limits.followers_max:
            raise ResourceExhausted(
                f"the node already serves {self.stream_count} follower nodes: "
                "follow one of those instead",
                reason=Reason.OVERLOADED,
            )
        if not all(position.revision for position in request.positions):
            raise InvalidArgument("positions: each must have a revision")
        check_options(request)
        claim = Successor(cluster=request.origin, addresses=request.addresses, is_trusted=True)
        claim.generation = request.generation
        await self._note(claim, context)
        if request.successor:
            await self._switchovers.wait_for_takeover(request.successor, request.origin)
        stream = ChangeStream(
            self._engine, self.offers, request, context.may_read, context.clearance
        )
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
            clearance = context.clearance(request.position.table)
            sender = TableSender(self._engine, self.offers, request, clearance)
            async with aclosing(sender.chunks()) as found:
                async for chunk in found:
                    yield chunk

    async def digests(self, request: DigestsRequest, context: Context) -> DigestsResponse:
        """Return a digest of each of the next records of a table."""
        check(request)
        with self.offers.copy_slot(context.subject, may_take_all=context.reads_everything):
            return await digests(self._engine, self.offers, request)

    async def report(self, request: ReportRequest, context: Context) -> ReportResponse:
        """Record the status that a follower node reports."""
        time_ms = self.offers.origin_time_ms()
        self.reports.add(client_name(context.peer), request, context.subject, time_ms)
        if request.HasField("successor"):
            await self._note(request.successor, context)
        return ReportResponse()

    async def _note(self, claim: Successor, context: Context) -> None:
        """Handle the caller's claim that its origin was promoted, which is true of few origins."""
        check_addresses(claim.addresses)
        claim.is_trusted &= self._may_fail_over(context)
        # Only a cluster that can copy every table can be promoted to replace this one.
        is_plausible = context.reads_everything or context.is_administrator or context.may_fail_over
        await self._successors.note(claim, context.caller_name, is_plausible=is_plausible)

    def _may_fail_over(self, context: Context) -> bool:
        """Return whether the caller may make this cluster stop accepting writes."""
        if context.permissions is not None or not self._token:
            return context.may_fail_over
        sent = (context.metadata("authorization") or "").partition(" ")[2]
        return hmac.compare_digest(sent.encode("latin-1"), self._token.encode())

    async def locate(self, request: TablePosition, context: Context) -> TablePosition:
        """Return the last position of a table's history up to a revision; 0 if that is unknown."""
        engine, offers, name = self._engine, self.offers, request.table
        await engine.tables.look_up(name)
        is_listed = name in engine.tables and offers.is_listed(name)
        if not (is_listed or await self._is_expected(name, context)):
            raise table_not_found()
        if not request.revision:
            return TablePosition()
        if is_origin := offers.is_origin(name):
            await engine.catch_up(name)
        with suppress(OutOfRange), engine.snapshot() as snapshot:
            offer = offers.find(snapshot, name)
            if offer and (line := line_for(snapshot, offer.table, request, is_origin=is_origin)):
                return position_up_to(snapshot, offer.replica, line, request.revision)
            if offer and offers.loss_at(snapshot, offer, request):
                return TablePosition(is_lost=True)
        if is_origin or self._follower.accepts_writes:
            return TablePosition()
        return await self._follower.link.locate(request, relay_timeout_s(context))

    async def _is_expected(self, name: bytes, context: Context) -> bool:
        """Return whether a table that is not offered yet will arrive from this cluster's leader."""
        follower = self._follower
        if name in follower.tables and not follower.is_gone(name):
            return True
        if follower.is_local(name) or follower.follows_go_regatta:
            return False
        with suppress(Unimplemented):
            return await follower.will_follow(name, relay_timeout_s(context))
        return False

    async def identify(self, request: IdentifyRequest, context: Context) -> IdentifyResponse:
        """Return the ID and role of this cluster, and the caller's permissions."""
        await self._engine.tables.refresh()
        role = self._follower.roles.role
        return IdentifyResponse(
            cluster=role.identity,
            accepts_writes=role.leads,
            generation=role.generation.number,
            may_read=context.reads_everything,
            may_write=context.writes_everything,
        )

    async def hand_over(self, request: HandOverRequest, context: Context) -> HandOverResponse:
        """Make the cluster that accepts writes follow the caller's cluster."""
        if not self._may_fail_over(context):
            raise PermissionDenied("a switchover needs the leader's --maintenance.token")
        if not request.cluster:
            raise InvalidArgument("cluster must be set")
        context.proposed = not request.resumes
        return await self._hand_overs.hand_over(request, context.left_s(limits.write_timeout_s))


def relay_timeout_s(context: Context) -> float:
    """Return how long a request may wait for this cluster's own leader."""
    return 0.9 * context.left_s(limits.read_timeout_s)


def check_options(request: FollowRequest) -> None:
    """Raise InvalidArgument if the patterns or the delay of a request exceed their limits."""
    for field in "tables", "undelayed_tables":
        patterns = getattr(request, field)
        if len(patterns) > limits.follower_patterns_max:
            raise InvalidArgument(f"{field}: at most {limits.follower_patterns_max} are allowed")
        if any(len(pattern) > limits.table_name_bytes_max for pattern in patterns):
            raise InvalidArgument(f"{field}: each may have {limits.table_name_bytes_max} bytes")
    if request.delay_ms > 1000 * limits.follower_delay_s_max:
        raise InvalidArgument(f"delay_ms must be at most {1000 * limits.follower_delay_s_max:.0f}")


def check(request: CopyRequest | DigestsRequest) -> None:
    """Raise InvalidArgument if a Copy or Digests request is malformed."""
    if not request.position.table:
        raise InvalidArgument("position.table must be set")
    if len(request.last_key) > limits.key_bytes_max:
        raise too_long("last_key", len(request.last_key))
