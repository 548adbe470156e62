"""Encodes and decodes messages with protobuf. `_messages` is a compiled version for hot paths."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, TypeVar

from google.protobuf.message import DecodeError, Message

from regatta_client import pb
from regatta_client.errors import UNREADABLE, Internal
from regatta_client.operations import Delete, Get, Put
from regatta_client.values import Pair, Write, to_pair

Response = TypeVar("Response", bound=Message)


def decode(response: bytes, kind: type[Response]) -> Response:
    """Decode a response. Raises Internal."""
    try:
        return kind.FromString(response)
    except DecodeError:
        raise Internal(UNREADABLE) from None


def encode_get(table: bytes, key: bytes, linearizable: bool) -> bytes:
    """Return a RangeRequest for one key."""
    return pb.RangeRequest(table=table, key=key, linearizable=linearizable).SerializeToString()


def encode_gets(table: bytes, keys: Iterable[bytes], linearizable: bool) -> bytes:
    """Return a TxnRequest that reads keys."""
    reads = [Get(key).to_message() for key in keys]
    request = pb.TxnRequest(table=table, success=reads, serializable=not linearizable)
    return request.SerializeToString()


def encode_writes(table: bytes, writes: Iterable[Write]) -> bytes:
    """Return a TxnRequest that puts and deletes keys."""
    operations = [Delete(key) if value is None else Put(key, value) for key, value in writes]
    messages = [operation.to_message() for operation in operations]
    return pb.TxnRequest(table=table, success=messages).SerializeToString()


def decode_pair(response: bytes) -> Pair | None:
    """Return the first pair of a RangeResponse. Raises Internal."""
    pairs = decode(response, pb.RangeResponse).kvs
    return to_pair(pairs[0]) if pairs else None


def decode_revision(response: bytes) -> int:
    """Return the revision that a RangeResponse or TxnResponse has read, or 0. Raises Internal."""
    from google.protobuf.empty_pb2 import Empty  # slow to load
    from google.protobuf.unknown_fields import UnknownFieldSet

    fields: Any = UnknownFieldSet(decode(response, Empty))  # both messages have the same field
    return next(
        (field.data for field in fields if (field.field_number, field.wire_type) == (100, 0)), 0
    )


def decode_pairs(response: bytes) -> list[Pair | None]:
    """Return the first pair of each read of a TxnResponse. Raises Internal."""
    reads = (result.response_range.kvs for result in decode(response, pb.TxnResponse).responses)
    return [to_pair(pairs[0]) if pairs else None for pairs in reads]
