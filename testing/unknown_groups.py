"""Transactions with unknown groups, which the native decoder skips and protobuf rejects."""

from regatta.pb.mvcc_pb2 import RequestOp
from regatta.pb.regatta_pb2 import TxnRequest, TxnResponse
from testing.daemon import Daemon
from testing.waiting import TIMEOUT_S

GROUPS = {"field 0": b"\x7b\x00\x01\x7c", "deep": b"\x7b" * 100 + b"\x7c" * 100}


def with_length(tag: bytes, data: bytes) -> bytes:
    """Return a field with less than 16 KiB of data."""
    return tag + bytes([len(data) & 0x7F | 0x80, len(data) >> 7]) + data


def txn_with(group: bytes, table: bytes, operation: RequestOp) -> bytes:
    """Return a TxnRequest whose only operation ends with *group*."""
    success = with_length(b"\x1a", operation.SerializeToString() + group)
    return TxnRequest(table=table).SerializeToString() + success


def put_with(group: bytes, node: Daemon, table: bytes, token: str = "") -> int:
    """Set the key "odd" to "1" in such a transaction, and return the revision."""
    request = txn_with(group, table, RequestOp(request_put=RequestOp.Put(key=b"odd", value=b"1")))
    metadata = [("authorization", f"Bearer {token}")] if token else []
    with node.channel() as channel:
        response = channel.unary_unary("/regatta.v1.KV/Txn")(request, TIMEOUT_S, metadata)
    return TxnResponse.FromString(response).header.revision
