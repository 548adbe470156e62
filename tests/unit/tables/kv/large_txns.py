"""Encoded transactions with very many operations or fields."""

from regatta.base import limits
from regatta.pb.mvcc_pb2 import RequestOp

TABLE = b"\x0a\x01t"
OPERATION = b"\x1a\x05\x12\x03\x0a\x01k"
UNKNOWN_FIELDS = [b"\x78\x01", b"\x7a\x00", b"\x7b\x7c"]
MOST_FIELDS = limits.request_bytes_max // 2 - 50  # unknown fields that fit in a request


def most_operations() -> bytes:
    """Return a transaction with as many operations as are allowed."""
    return TABLE + OPERATION * limits.txn_operations_max


def too_many_operations() -> bytes:
    """Return a transaction with as many operations as fit in a request."""
    return OPERATION * (limits.request_bytes_max // len(OPERATION))


def with_fields(fields: bytes) -> list[bytes]:
    """Return transactions with *fields* at the top, in an operation, a put and a comparison."""
    put = RequestOp.Put(key=b"k").SerializeToString()
    return [
        TABLE + b"\x1a" + sized(b"\x12" + sized(put)) + fields,
        TABLE + b"\x1a" + sized(b"\x12" + sized(put) + fields),
        TABLE + b"\x1a" + sized(b"\x12" + sized(put + fields)),
        TABLE + b"\x12" + sized(b"\x1a\x01k" + fields),
    ]


def sized(message: bytes) -> bytes:
    """Return a message prefixed with its size."""
    size, head = len(message), b""
    while size >= 0x80:
        head += bytes([size & 0x7F | 0x80])
        size >>= 7
    return head + bytes([size]) + message
