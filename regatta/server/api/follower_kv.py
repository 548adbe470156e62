"""regatta.v1.KV on a follower cluster: forwards writes to the leader cluster, reads locally."""

from typing import TYPE_CHECKING

from regatta.base import limits
from regatta.base.errors import FailedPrecondition, InvalidArgument, Unimplemented
from regatta.pb.regatta_pb2 import (
    DeleteRangeRequest,
    IncrementRequest,
    IncrementResponse,
    PutRequest,
    PutResponse,
    TouchRequest,
    TouchResponse,
)
from regatta.replication.forwarding import UpstreamWriter
from regatta.server.api import response_sizes
from regatta.server.api.call_context import Context
from regatta.server.api.kv import KV, SingleRequest, ttl_field
from regatta.tables.engine import Engine, TxnBytes

if TYPE_CHECKING:  # only follower clusters load the gRPC client
    from regatta.replication.follower_node import Follower


class FollowerKV(KV):
    """Handlers of regatta.v1.KV that forward writes, except those to local tables."""

    def __init__(
        self, engine: Engine, follower: "Follower", read_only: frozenset[bytes], age_s_max: float
    ) -> None:
        super().__init__(engine, read_only, age_s_max)
        self._follower, self._forwarder = follower, UpstreamWriter(engine, follower)

    async def put(self, request: PutRequest, context: Context) -> PutResponse:
        """Store a key and its value."""
        if self._is_local(request.table):
            return await super().put(request, context)
        self._check_new_name(request.table, context)
        return PutResponse.FromString(await self._forward("Put", request, context))

    async def delete_range(self, request: DeleteRangeRequest, context: Context) -> bytes:
        """Delete a key or a range of keys."""
        if self._is_local(request.table):
            return await super().delete_range(request, context)
        return await self._forward("DeleteRange", request, context)

    async def touch(self, request: TouchRequest, context: Context) -> TouchResponse:
        """Extend or add the TTL of a key or a range of keys."""
        if self._is_local(request.table):
            return await super().touch(request, context)
        try:
            return TouchResponse.FromString(await self._forward("Touch", request, context))
        except InvalidArgument as error:
            if request.add_ttl_ms and "ttl_ms must be set" in str(error):
                raise leader_too_old(request) from None
            raise

    async def increment(self, request: IncrementRequest, context: Context) -> IncrementResponse:
        """Add to the integer stored in a key."""
        if self._is_local(request.table):
            return await super().increment(request, context)
        method = "IncrementWithTtl" if request.ttl_ms else "Increment"
        try:
            return IncrementResponse.FromString(await self._forward(method, request, context))
        except Unimplemented:
            if request.ttl_ms:
                raise leader_too_old(request) from None
            raise

    async def txn(self, request: TxnBytes, context: Context) -> bytes:
        """Run comparisons, and then one of two lists of operations, atomically."""
        if request.reads_only or self._is_local(request.table):
            return await super().txn(request, context)
        if request.adds_data:
            self._check_new_name(request.table, context)
        return await self._forward("Txn", request, context)

    def _is_local(self, table: bytes) -> bool:
        """Return whether to handle a write locally; one without a table is rejected locally."""
        return not table or self._follower.is_local(table)

    async def _forward(
        self, method: str, request: SingleRequest | TxnBytes, context: Context
    ) -> bytes:
        await self._forwarder.check(request.table)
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
        "and nothing was written: upgrade the leader cluster"
    )
