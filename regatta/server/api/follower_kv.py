"""regatta.v1.KV for a cluster that may follow: forwards writes to the leader, reads locally."""

from collections.abc import Awaitable, Callable
from typing import TypeVar

from regatta.base import limits
from regatta.base.errors import FailedPrecondition, InvalidArgument, Reason, Unimplemented
from regatta.pb.regatta_pb2 import (
    DeleteRangeRequest,
    IncrementRequest,
    IncrementResponse,
    PutRequest,
    PutResponse,
    TouchRequest,
    TouchResponse,
)
from regatta.replication.follower_node import Follower
from regatta.replication.forwarding import UpstreamWriter, route_write
from regatta.server.api import response_sizes
from regatta.server.api.call_context import Context
from regatta.server.api.kv import KV, SingleRequest, ttl_field
from regatta.tables.engine import Engine, TxnBytes

Request = TypeVar("Request", bound=SingleRequest | TxnBytes)
Response = TypeVar("Response")
Handler = Callable[[Request, Context], Awaitable[Response]]


class FollowerKV(KV):
    """Handlers of regatta.v1.KV that forward writes, except those to local tables."""

    def __init__(
        self, engine: Engine, follower: Follower, read_only: frozenset[bytes], age_s_max: float
    ) -> None:
        super().__init__(engine, read_only, age_s_max, follower)
        self._forwarder = UpstreamWriter(engine, follower)

    async def put(self, request: PutRequest, context: Context) -> PutResponse:
        """Store a key and its value."""
        return await self._route(super().put, self._forward_put, request, context)

    async def delete_range(self, request: DeleteRangeRequest, context: Context) -> bytes:
        """Delete a key or a range of keys."""
        return await self._route(super().delete_range, self._forward_delete, request, context)

    async def touch(self, request: TouchRequest, context: Context) -> TouchResponse:
        """Extend or add the TTL of a key or a range of keys."""
        return await self._route(super().touch, self._forward_touch, request, context)

    async def increment(self, request: IncrementRequest, context: Context) -> IncrementResponse:
        """Add to the integer stored in a key."""
        return await self._route(super().increment, self._forward_increment, request, context)

    async def txn(self, request: TxnBytes, context: Context) -> bytes:
        """Run comparisons, and then one of two lists of operations, atomically."""
        if request.reads_only:
            return await super().txn(request, context)
        return await self._route(super().txn, self._forward_txn, request, context)

    def _route(
        self,
        local: Handler[Request, Response],
        forward: Handler[Request, Response],
        request: Request,
        context: Context,
    ) -> Awaitable[Response]:
        return route_write(
            self._forwarder,
            request.table,
            lambda: local(request, context),
            lambda _: forward(request, context),
        )

    async def _forward_put(self, request: PutRequest, context: Context) -> PutResponse:
        self._check_new_name(request.table, context)
        return PutResponse.FromString(await self._forward("Put", request, context))

    async def _forward_delete(self, request: DeleteRangeRequest, context: Context) -> bytes:
        return await self._forward("DeleteRange", request, context)

    async def _forward_touch(self, request: TouchRequest, context: Context) -> TouchResponse:
        try:
            return TouchResponse.FromString(await self._forward("Touch", request, context))
        except InvalidArgument as error:
            if request.add_ttl_ms and error.reason == Reason.TTL_REQUIRED:
                raise leader_too_old(request) from None
            raise

    async def _forward_increment(
        self, request: IncrementRequest, context: Context
    ) -> IncrementResponse:
        method = "IncrementWithTtl" if request.ttl_ms else "Increment"
        try:
            return IncrementResponse.FromString(await self._forward(method, request, context))
        except Unimplemented:
            if request.ttl_ms:
                raise leader_too_old(request) from None
            raise

    async def _forward_txn(self, request: TxnBytes, context: Context) -> bytes:
        if request.adds_data:
            self._check_new_name(request.table, context)
        return await self._forward("Txn", request, context)

    async def _forward(
        self, method: str, request: SingleRequest | TxnBytes, context: Context
    ) -> bytes:
        encoded = request.message if isinstance(request, TxnBytes) else request.SerializeToString()
        left_s = context.left_s(limits.write_timeout_s)
        metadata = [response_sizes.forwarded_limit(context)] if method == "Txn" else []
        context.proposed = True
        path = f"/{self.descriptor.full_name}/{method}"
        author = context.author(request)
        return await self._forwarder.write(path, request.table, encoded, left_s, metadata, author)


def leader_too_old(request: SingleRequest) -> FailedPrecondition:
    """Return the error for a write that adds a TTL if the leader cluster is too old for that."""
    return FailedPrecondition(
        f"{ttl_field(request)}: the leader cluster runs a version that cannot add a TTL to a key, "
        "and nothing was written: upgrade the leader cluster",
        reason=Reason.UPGRADE_REQUIRED,
    )
