"""The service etcdserverpb.KV. The native handler serves most requests before they get here."""

from collections.abc import AsyncGenerator
from contextlib import aclosing
from functools import partial

from regatta.base.errors import InvalidArgument, OutOfRange, Reason, Unimplemented
from regatta.etcd import errors
from regatta.etcd._requests import has_few_operations
from regatta.etcd.callers import WRITE, Caller
from regatta.etcd.key_space import KeySpace
from regatta.etcd.pb.rpc_pb2 import (
    CompactionRequest,
    CompactionResponse,
    DeleteRangeRequest,
    DeleteRangeResponse,
    PutRequest,
    PutResponse,
    RangeRequest,
    RangeResponse,
    RangeStreamResponse,
    RequestOp,
    TxnRequest,
    TxnResponse,
)
from regatta.etcd.ranges import LongResponse, Ranges, has_filters
from regatta.etcd.request_limits import RequestLimits
from regatta.etcd.transactions import Transactions
from regatta.etcd.validation import NO_END, check_request, make_storable
from regatta.pb.mvcc_pb2 import Command


class EtcdKV:
    """Handlers of etcdserverpb.KV."""

    def __init__(self, space: KeySpace) -> None:
        self._space, self._ranges = space, Ranges(space)
        self._transactions = Transactions(space, self._ranges)

    async def range(self, request: RangeRequest, caller: Caller) -> bytes | LongResponse:
        """Return the keys of a range."""
        await self._prepare(request, caller)
        return await self._ranges.response(request, caller)

    async def read(self, request: RangeRequest, caller: Caller) -> RangeResponse:
        """Return the keys of a small range as a message, for other services."""
        await self._prepare(request, caller)
        return await self._ranges.whole(request, caller)

    async def range_stream(
        self, request: RangeRequest, caller: Caller
    ) -> AsyncGenerator[RangeStreamResponse]:
        """Return the keys of a range in chunks; only the last one has the other fields."""
        check_request(request)
        is_sorted = request.sort_order == RangeRequest.DESCEND or request.sort_target
        if has_filters(request) and not (is_sorted and request.sort_order):
            raise Unimplemented("RangeStream does not support revision filters")
        if is_sorted:
            raise Unimplemented("RangeStream does not support custom sort orders")
        await self._prepare(request, caller)
        read, last = self._ranges.read(request, caller), b""
        async with aclosing(read.pages()) as pages:
            async for page in pages:
                if page and last:
                    yield RangeStreamResponse(range_response=RangeResponse.FromString(last))
                last = page or last
        whole = RangeResponse.FromString(read.head() + last + read.tail())
        yield RangeStreamResponse(range_response=whole)

    async def _prepare(self, request: RangeRequest, caller: Caller) -> None:
        check_request(request)
        caller.check(request)
        make_storable(request)
        await self._space.catch_up(serializable=request.serializable)

    async def put(self, request: PutRequest, caller: Caller) -> PutResponse:
        """Store a key and its value."""
        request.DiscardUnknownFields()  # inside a transaction, they may be nested too deeply
        whole = await self.txn(TxnRequest(success=[RequestOp(request_put=request)]), caller)
        response = whole.responses[0].response_put
        response.header.CopyFrom(whole.header)
        return response

    async def delete_range(
        self, request: DeleteRangeRequest, caller: Caller
    ) -> DeleteRangeResponse:
        """Delete a key or a range of keys, atomically."""
        request.DiscardUnknownFields()  # as in put
        operation = RequestOp(request_delete_range=request)
        whole = await self.txn(TxnRequest(success=[operation]), caller)
        response = whole.responses[0].response_delete_range
        response.header.CopyFrom(whole.header)
        return response

    async def txn(self, request: TxnRequest, caller: Caller) -> TxnResponse:
        """Run comparisons, and then one of two lists of operations, atomically."""
        return await self._transactions.run(request, caller)

    async def compact(self, request: CompactionRequest, caller: Caller) -> CompactionResponse:
        """Make the revisions below the given one unreadable through this API."""
        caller.require(WRITE, NO_END, NO_END)
        local = partial(self._compact, request, caller)
        return await self._space.write("Compact", request, CompactionResponse, caller, local)

    async def _compact(self, request: CompactionRequest, caller: Caller) -> CompactionResponse:
        if request.revision <= 0:
            await self._space.catch_up()
            if request.revision or self._space.state().meta.key_space.compacted:
                raise OutOfRange(errors.COMPACTED, reason=Reason.REVISION_COMPACTED)
            return CompactionResponse(header=self._space.header())
        command = Command(type=Command.COMPACT_KEY_SPACE, revision_floor=request.revision)
        result = await self._space.propose(command, caller)
        return CompactionResponse(header=self._space.header(result.number))


def decode_txn(allowed: RequestLimits, message: bytes) -> TxnRequest:
    """Decode a request, unless it has so many operations that this would take long."""
    if not has_few_operations(message, allowed.txn_parts):
        raise InvalidArgument(errors.TOO_MANY_OPERATIONS)
    return TxnRequest.FromString(message)
