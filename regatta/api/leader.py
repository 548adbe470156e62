"""The service regatta.following.v1.Leader, which sends tables to clusters that follow."""

from collections.abc import AsyncGenerator, Mapping
from contextlib import aclosing
from typing import ClassVar

from regatta import limits
from regatta.api.context import Context
from regatta.api.service import Policy
from regatta.engine import Engine
from regatta.engine import check_fields
from regatta.errors import InvalidArgument
from regatta.errors import ResourceExhausted
from regatta.errors import too_long
from regatta.following.offers import Offers
from regatta.following.pieces import TableSender
from regatta.following.sending import ChangeStream
from regatta.pb.following_pb2 import DESCRIPTOR
from regatta.pb.following_pb2 import CopyRequest
from regatta.pb.following_pb2 import CopyResponse
from regatta.pb.following_pb2 import FollowRequest
from regatta.pb.following_pb2 import FollowResponse
from regatta.printable import client_name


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
    }

    def __init__(self, engine: Engine, offers: Offers) -> None:
        self._engine, self.offers = engine, offers
        self.streams: dict[ChangeStream, str] = {}  # with the names of their clients

    async def follow(
        self, request: FollowRequest, context: Context
    ) -> AsyncGenerator[FollowResponse]:
        """List the tables, and send the entries of those that the caller has."""
        if len(self.streams) >= limits.followers_max:
            raise ResourceExhausted(f"{len(self.streams)} nodes follow it: follow one of those")
        if not all(position.revision for position in request.positions):
            raise InvalidArgument("positions: each must have a revision")
        stream = ChangeStream(self._engine, self.offers, request, context.may_read)
        self.streams[stream] = client_name(context.peer)
        try:
            async with aclosing(stream.responses()) as responses:
                async for response in responses:
                    yield response
        finally:
            del self.streams[stream]

    async def copy(self, request: CopyRequest, context: Context) -> AsyncGenerator[CopyResponse]:
        """Send a table in pieces."""
        if not request.position.table:
            raise InvalidArgument("position.table must be set")
        if len(request.last_key) > limits.key_bytes_max:
            raise too_long("last_key", len(request.last_key))
        with self.offers.copy_slot():
            async with aclosing(TableSender(self._engine, self.offers, request).pieces()) as found:
                async for piece in found:
                    yield piece
