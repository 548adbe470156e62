"""Validates requests as etcd does, and rewrites keys that are too long to be stored."""

from bisect import bisect_right
from collections.abc import Iterable, Iterator, Sequence
from itertools import accumulate
from typing import TypeVar

from google.protobuf.message import DecodeError, Message

from regatta.base import limits
from regatta.base.errors import KEY_IS_RESERVED, InvalidArgument
from regatta.etcd import errors
from regatta.etcd.pb.rpc_pb2 import (
    Compare,
    DeleteRangeRequest,
    PutRequest,
    RangeRequest,
    RequestOp,
    TxnRequest,
    WatchCreateRequest,
)
from regatta.storage import leases
from regatta.tables.kv._permissions import end_of

Decoded = TypeVar("Decoded", bound=Message)
Selector = RangeRequest | DeleteRangeRequest | Compare | WatchCreateRequest
Request = RangeRequest | PutRequest | DeleteRangeRequest | TxnRequest
Interval = tuple[bytes, bytes]  # the first key, and the first key after it

NO_END = b"\0"
NOTHING = b"\1", b"\1"  # the key and range_end of an empty range


def decoded(message_class: type[Decoded], message: bytes) -> Decoded:
    """Decode a short request of a stream. Raises InvalidArgument."""
    if len(message) > limits.slice_bytes_max:
        raise InvalidArgument(errors.REQUEST_TOO_LARGE)
    try:
        return message_class.FromString(message)
    except DecodeError:
        raise InvalidArgument(f"cannot decode {message_class.DESCRIPTOR.full_name}") from None


def request_of(operation: RequestOp) -> Request:
    """Return the request in an operation of a transaction. Raises InvalidArgument for none."""
    kind = operation.WhichOneof("request")
    if kind is None:
        raise InvalidArgument(errors.KEY_NOT_FOUND)
    request: Request = getattr(operation, kind)
    return request


def parts_of(txn: TxnRequest) -> Iterator[Compare | RangeRequest | PutRequest | DeleteRangeRequest]:
    """Yield the comparisons and operations of both branches, including those of nested ones."""
    yield from txn.compare
    for operation in (*txn.success, *txn.failure):
        request = request_of(operation)
        if isinstance(request, TxnRequest):
            yield from parts_of(request)
        else:
            yield request


def check_request(
    request: Request, operations_max: int = limits.etcd_txn_operations_default
) -> None:
    """Raise InvalidArgument if a request is invalid. *operations_max* limits a transaction."""
    if _check(request, operations_max) > limits.etcd_nested_txns_max:
        raise InvalidArgument(errors.TOO_MANY_OPERATIONS)
    if isinstance(request, TxnRequest):
        _writes_of(request.success)
        _writes_of(request.failure)


def _check(request: Request, operations_max: int) -> int:
    """Return the number of transactions in a request."""
    if isinstance(request, TxnRequest):
        count = max(len(request.compare), len(request.success), len(request.failure))
        if count > operations_max:
            raise InvalidArgument(errors.TOO_MANY_OPERATIONS)
        if not all(compare.key for compare in request.compare):
            raise InvalidArgument(errors.NO_KEY)
        operations = *request.success, *request.failure
        return 1 + sum(
            _check(request_of(operation), operations_max - count) for operation in operations
        )
    if not request.key:
        raise InvalidArgument(errors.NO_KEY)
    if isinstance(request, PutRequest):
        _check_put(request)
    elif isinstance(request, RangeRequest) and not (
        RangeRequest.NONE <= request.sort_order <= RangeRequest.DESCEND
        and RangeRequest.KEY <= request.sort_target <= RangeRequest.VALUE
    ):
        raise InvalidArgument(errors.INVALID_SORT)
    return 0


def _check_put(put: PutRequest) -> None:
    if put.ignore_value and put.value:
        raise InvalidArgument(errors.VALUE_PROVIDED)
    if put.ignore_lease and put.lease:
        raise InvalidArgument(errors.LEASE_PROVIDED)
    if (size := len(put.key)) > limits.key_bytes_max:
        raise InvalidArgument(
            f"key has {size} bytes, but Regatta stores at most {limits.key_bytes_max}: "
            "use a shorter key"
        )
    if put.key.startswith(leases.PREFIX):
        raise InvalidArgument(KEY_IS_RESERVED)


def _writes_of(branch: Sequence[RequestOp]) -> tuple[set[bytes], list[Interval]]:
    """Return the keys that a branch may put, and the ranges that it may delete.

    Raises InvalidArgument if it puts a key twice, or one that it deletes. As in etcd, a range
    without an end does not count, nor does a delete in a nested transaction after the put.
    """
    requests = [request_of(operation) for operation in branch]
    deletes = [
        (request.key, request.range_end or request.key + b"\0")
        for request in requests
        if isinstance(request, DeleteRangeRequest)
    ]
    puts: set[bytes] = set()
    for request in requests:
        if isinstance(request, TxnRequest):
            success, failure = _writes_of(request.success), _writes_of(request.failure)
            _add_puts(puts, success[0] | failure[0], deletes)
            deletes += success[1] + failure[1]
    _add_puts(
        puts, [request.key for request in requests if isinstance(request, PutRequest)], deletes
    )
    return puts, deletes


def _add_puts(puts: set[bytes], keys: Iterable[bytes], deletes: list[Interval]) -> None:
    deletes.sort()
    ends = list(accumulate((end for _, end in deletes), max))
    for key in keys:
        before = bisect_right(deletes, key, key=lambda interval: interval[0])
        if key in puts or (before and key < ends[before - 1]):
            raise InvalidArgument(errors.DUPLICATE_KEY)
        puts.add(key)


def make_storable(selector: Selector) -> None:
    """Rewrite a key or a range so that its bounds are valid keys, and it selects the same keys."""
    key, range_end = selector.key, selector.range_end
    size_max = limits.key_bytes_max
    if not range_end:
        if len(key) > size_max or key.startswith(leases.PREFIX):
            selector.key, selector.range_end = NOTHING
        return
    # No stored key lies between an overlong bound and the end of its first bytes as a prefix.
    if len(range_end) > size_max:
        selector.range_end = end_of(range_end[:size_max]) or NO_END
    if len(key) > size_max:
        selector.key = end_of(key[:size_max])
        if not selector.key:
            selector.key, selector.range_end = NOTHING
