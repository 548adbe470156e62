"""The largest valid request of each kind, and invalid ones that may cost even more work."""

import base64
import gzip
import json
import random
import zlib
from collections.abc import Callable, Iterator
from typing import NamedTuple

import cramjam

from regatta.base import limits
from regatta.pb.mvcc_pb2 import Compare, RequestOp
from regatta.pb.regatta_pb2 import (
    DeleteRangeRequest,
    PutRequest,
    RangeRequest,
    ResetRequest,
    TxnRequest,
)
from tests.faults.loop_latency.client import Client

KV, MAINTENANCE = "/regatta.v1.KV/", "/regatta.v1.Maintenance/"
REFLECTION = "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo"
COUNT = limits.txn_operations_max
PAIRS = 200_000  # keys in the table; more than fit in one page
VALUE = random.Random(1).randbytes(limits.value_bytes_max)
TABLE = b"tiny"

# Compressed blocks that contain only entropy tables: slow to decompress, with almost no output.
GZIP_TABLES = bytes.fromhex(
    "ecdd810800000000207febc1b07707220000000080fcad07c3de1d880000000000f2b71e0c7b77200200000000c8df7a30"
)
ZSTD_TABLES = bytes.fromhex("7c0000094101a824e07fe37fe4ff00000204")  # one letter, four times
UNKNOWN = (("varints", b"\x78\x01"), ("messages", b"\x7a\x00"), ("groups", b"\x7b\x7c"))


class Kind(NamedTuple):
    """One kind of request."""

    name: str
    size: int  # in bytes, as sent
    ask: Callable[[Client], int]
    good: int


def key(number: int) -> bytes:
    """Return the key of one of the small records."""
    return b"%06d" % number


def puts(first: int = 0, *, prev_kv: bool = False) -> TxnRequest:
    """Return a transaction with the maximum number of puts."""
    each = (RequestOp.Put(key=key(first + n), value=b"v", prev_kv=prev_kv) for n in range(COUNT))
    return TxnRequest(table=TABLE, success=[RequestOp(request_put=put) for put in each])


def transactions() -> Iterator[tuple[str, TxnRequest]]:
    """Yield the largest transaction of each kind."""
    compares = [Compare(key=key(number), value=b"v") for number in range(COUNT - 1)]
    put = RequestOp(request_put=RequestOp.Put(key=b"k", value=b"v"))
    ranges = [RequestOp(request_range=RequestOp.Range(key=key(number))) for number in range(COUNT)]
    deletes = [
        RequestOp(request_delete_range=RequestOp.DeleteRange(key=b"x" + key(number), count=True))
        for number in range(COUNT)
    ]
    yield "puts", puts()
    yield "puts with prev_kv", puts(prev_kv=True)
    yield "comparisons", TxnRequest(table=TABLE, compare=compares, success=[put])
    yield "ranges", TxnRequest(table=TABLE, success=ranges)
    yield "deletes", TxnRequest(table=TABLE, failure=[put], success=deletes[1:])
    full = VALUE[: limits.request_bytes_max // 2 - 4000]
    value = [RequestOp(request_put=RequestOp.Put(key=b"k%d" % n, value=full)) for n in range(2)]
    yield "two values", TxnRequest(table=TABLE, success=value)


def grpc_kind(name: str, method: str, message: bytes, coding: str = "", good: int = 0) -> Kind:
    """Return a gRPC request, compressed with *coding* if given."""
    packed = message
    if coding == "gzip":
        packed = gzip.compress(message, 6)
    elif coding == "zstd":
        packed = bytes(cramjam.zstd.compress(message, 19))
    label = f"{name}, {coding}" if coding else name
    return Kind(label, len(packed), lambda client: client.grpc(method, packed, coding), good)


def packed_kind(name: str, coding: str, packed: bytes, good: int) -> Kind:
    """Return a Range request whose message is already compressed."""
    return Kind(name, len(packed), lambda client: client.grpc(f"{KV}Range", packed, coding), good)


def meaningless() -> Iterator[Kind]:
    """Yield requests that are slow to parse but have little content."""
    read = RangeRequest(table=TABLE, key=b"k").SerializeToString()
    size = len(read).to_bytes(2, "little")
    end = b"\1" + size + bytes(255 - byte for byte in size) + read
    check = zlib.crc32(read).to_bytes(4, "little") + len(read).to_bytes(4, "little")
    tables = GZIP_TABLES * (limits.request_bytes_max // len(GZIP_TABLES) - 2)
    packed = bytes.fromhex("1f8b0800000000000003") + tables + end + check
    yield packed_kind("Range after 300,000 tables, gzip", "gzip", packed, good=0)
    packed = bytes.fromhex("28b52ffd0040") + ZSTD_TABLES * 16_000 + b"\1\0\0"
    yield packed_kind("16,000 tables, rejected, zstd", "zstd", packed, good=3)
    put = PutRequest(table=TABLE, key=b"k", value=b"v", prev_kv=True).SerializeToString()
    txn = puts().SerializeToString()
    for name, unknown in UNKNOWN:
        many = unknown * ((limits.request_bytes_max - len(txn)) // len(unknown))
        for method, message in (("Range", read), ("Put", put), ("Txn", txn)):
            label = f"{method}, {len(many) // 2:,} unknown {name}, rejected"
            yield grpc_kind(label, f"{KV}{method}", message + many, good=3)
    text = b"\x0a\xf0\xff\xff\1" + b"\1" * (limits.request_bytes_max - 16)
    yield grpc_kind("health, a long name, rejected", "/grpc.health.v1.Health/Check", text, good=3)
    extension = b"\x2a\xf5\xff\xff\1" + text
    yield grpc_kind("reflection, a long name, rejected", REFLECTION, extension, good=3)
    for letter in (b"a", b"\x7f"):
        long = letter * (limits.rest_body_bytes_max // 2 - 10)
        body = b'{"%b":1,"%b":1}' % (long, long)
        yield json_kind("Range, a long name twice, rejected", "/v1/kv/range", body, 400)
        body = b'{"operation":"%b"}' % (long + long[:-10])
        yield json_kind("Reset with a long name, rejected", "/v1/maintenance/reset", body, 400)


def json_kind(name: str, path: str, body: bytes, good: int = 200) -> Kind:
    """Return a REST request."""
    return Kind(f"{name}, JSON", len(body), lambda client: client.rest(path, body), good)


def json_of(**fields: bytes | str | bool) -> bytes:
    """Return a JSON body, with bytes encoded as base64."""
    encoded = {
        name: base64.b64encode(value).decode() if isinstance(value, bytes) else value
        for name, value in fields.items()
    }
    return json.dumps(encoded).encode()


def kinds() -> Iterator[Kind]:
    """Yield every kind of request, with the deletes last."""
    put = PutRequest(table=b"big", key=b"k", value=VALUE, prev_kv=True)
    for coding in ("", "gzip", "zstd"):
        yield grpc_kind("Put", f"{KV}Put", put.SerializeToString(), coding)
    for name, txn in transactions():
        for coding in ("", "gzip", "zstd"):
            yield grpc_kind(f"Txn of {name}", f"{KV}Txn", txn.SerializeToString(), coding)
    operation = b"\x1a\x05\x12\x03\x0a\x01k"
    many = b"\x0a\x04tiny" + operation * (limits.request_bytes_max // len(operation) - 2)
    for coding in ("", "zstd"):
        yield grpc_kind("Txn of 600,000 puts, rejected", f"{KV}Txn", many, coding, good=3)
    whole = RangeRequest(table=TABLE, key=b"\0", range_end=b"\0").SerializeToString()
    for coding in ("", "gzip", "zstd"):
        yield grpc_kind("Range, a page of small records", f"{KV}Range", whole, coding)
        yield grpc_kind("IterateRange of small records", f"{KV}IterateRange", whole, coding)
    value = RangeRequest(table=b"big", key=b"k").SerializeToString()
    yield grpc_kind("Range of a large value", f"{KV}Range", value)
    yield grpc_kind("Hash", f"{MAINTENANCE}Hash", b"")
    yield grpc_kind("health List", "/grpc.health.v1.Health/List", b"")
    yield grpc_kind("reflection, a file", REFLECTION, b"\x22\x0dregatta.v1.KV")
    yield grpc_kind("reflection, rejected", REFLECTION, b"\x1a\xff" * 2_000_000, good=3)
    yield from meaningless()
    yield json_kind("Put", "/v1/kv/put", json_of(table=b"big", key=b"k", value=VALUE, prev_kv=True))
    yield json_kind("Range of a large value", "/v1/kv/range", json_of(table=b"big", key=b"k"))
    page = json_of(table=TABLE, key=b"\0", range_end=b"\0")
    yield json_kind("Range, a page of small records", "/v1/kv/range", page)
    free_bytes = limits.rest_body_bytes_max - len(page) - 20
    yield json_kind("Range, 8 MiB of spaces", "/v1/kv/range", b" " * free_bytes + page)
    text = page[:-1] + b', "x": "' + b"a" * free_bytes + b'"}'
    yield json_kind("Range, 8 MiB of text", "/v1/kv/range", text)
    wide = page[:-1] + b', "x": [' + b"[]," * (limits.json_values_max // 2 - 20) + b"[]]}"
    yield json_kind("Range, 10,000 values", "/v1/kv/range", wide)
    wide = b'{"x": [' + b"[]," * (free_bytes // 3) + b"[]]}"
    yield json_kind("Range, 2,700,000 values, rejected", "/v1/kv/range", wide, 400)
    taken = json_of(table=TABLE, key=key(0), range_end=key(90_000), prev_kv=True)
    yield json_kind("DeleteRange with prev_kv", "/v1/kv/deleterange", taken)
    some = DeleteRangeRequest(
        table=TABLE, key=key(90_000), range_end=key(180_000), prev_kv=True, count=True
    )
    yield grpc_kind("DeleteRange with prev_kv", f"{KV}DeleteRange", some.SerializeToString())
    rest = DeleteRangeRequest(table=TABLE, key=b"\0", range_end=b"\0", count=True)
    yield grpc_kind("DeleteRange of a table", f"{KV}DeleteRange", rest.SerializeToString())
    reset = ResetRequest(operation=ResetRequest.CLUSTER).SerializeToString()
    yield grpc_kind("Reset", f"{MAINTENANCE}Reset", reset)
