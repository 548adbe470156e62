"""Helpers that build requests and send them to one table of a running daemon.

Shared by the tests of KV and Maintenance semantics.
"""

from collections.abc import Callable, Sequence
from typing import Any

import grpc
import pytest

from regatta.pb.mvcc_pb2 import Compare, KeyValue, RequestOp
from regatta.pb.regatta_pb2 import (
    DeleteRangeRequest,
    DeleteRangeResponse,
    PutRequest,
    PutResponse,
    RangeRequest,
    RangeResponse,
    TxnRequest,
    TxnResponse,
)
from testing.daemon import KV
from testing.waiting import TIMEOUT_S

ZERO = b"\0"  # as both key and range_end, selects every key

EQUAL = Compare.CompareResult.EQUAL
GREATER = Compare.CompareResult.GREATER
LESS = Compare.CompareResult.LESS
NOT_EQUAL = Compare.CompareResult.NOT_EQUAL


class Table:
    """Blocking KV requests on one table."""

    def __init__(self, calls: KV, name: bytes) -> None:
        self.calls = calls
        self.name = name

    def put(self, key: bytes, value: bytes = b"", **options: Any) -> PutResponse:
        """Store a key."""
        request = PutRequest(table=self.name, key=key, value=value, **options)
        response: PutResponse = self.calls.put(request, timeout=TIMEOUT_S)
        return response

    def put_all(self, *keys: bytes) -> None:
        """Store each key with itself as the value, in one transaction."""
        self.txn(success=[op_put(key, key) for key in keys])

    def range(self, key: bytes, range_end: bytes = b"", **options: Any) -> RangeResponse:
        """Read one page."""
        request = RangeRequest(table=self.name, key=key, range_end=range_end, **options)
        response: RangeResponse = self.calls.range(request, timeout=TIMEOUT_S)
        return response

    def pages(self, key: bytes, range_end: bytes = b"", **options: Any) -> list[RangeResponse]:
        """Read every page of an IterateRange."""
        request = RangeRequest(table=self.name, key=key, range_end=range_end, **options)
        return list(self.calls.iterate_range(request, timeout=TIMEOUT_S))

    def delete(self, key: bytes, range_end: bytes = b"", **options: Any) -> DeleteRangeResponse:
        """Delete one key or a range of keys."""
        request = DeleteRangeRequest(table=self.name, key=key, range_end=range_end, **options)
        response: DeleteRangeResponse = self.calls.delete_range(request, timeout=TIMEOUT_S)
        return response

    def txn(
        self,
        compare: Sequence[Compare] = (),
        success: Sequence[RequestOp] = (),
        failure: Sequence[RequestOp] = (),
    ) -> TxnResponse:
        """Run a transaction."""
        request = TxnRequest(table=self.name, compare=compare, success=success, failure=failure)
        response: TxnResponse = self.calls.txn(request, timeout=TIMEOUT_S)
        return response

    def holds(self, *compare: Compare) -> bool:
        """Return whether all comparisons hold."""
        return self.txn(compare).succeeded

    def pairs(self) -> dict[bytes, bytes]:
        """Return all keys and values of the table."""
        return {pair.key: pair.value for page in self.pages(ZERO, ZERO) for pair in page.kvs}


def op_range(key: bytes, range_end: bytes = b"", **options: Any) -> RequestOp:
    """Return a read as an operation of a transaction."""
    return RequestOp(request_range=RequestOp.Range(key=key, range_end=range_end, **options))


def op_put(key: bytes, value: bytes = b"", **options: Any) -> RequestOp:
    """Return a put as an operation of a transaction."""
    return RequestOp(request_put=RequestOp.Put(key=key, value=value, **options))


def op_delete(key: bytes, range_end: bytes = b"", **options: Any) -> RequestOp:
    """Return a delete as an operation of a transaction."""
    delete = RequestOp.DeleteRange(key=key, range_end=range_end, **options)
    return RequestOp(request_delete_range=delete)


def exists(key: bytes, range_end: bytes = b"", result: int = EQUAL) -> Compare:
    """Return a comparison that holds if any selected key exists; *result* must not matter."""
    return Compare(key=key, range_end=range_end, result=Compare.CompareResult.Name(result))


def compares(key: bytes, result: int, value: bytes, range_end: bytes = b"") -> Compare:
    """Return a comparison of the stored value, on the left, with *value*."""
    name = Compare.CompareResult.Name(result)
    return Compare(key=key, range_end=range_end, result=name, value=value)


def keys_of(pairs: Sequence[KeyValue]) -> list[bytes]:
    """Return the keys, in response order."""
    return [pair.key for pair in pairs]


def refusal(call: Callable[..., Any], *arguments: Any, **options: Any) -> tuple[str, str]:
    """Return the status code name and the message of the error that *call* raises."""
    with pytest.raises(grpc.RpcError) as caught:
        call(*arguments, **options)
    return caught.value.code().name, caught.value.details() or ""
