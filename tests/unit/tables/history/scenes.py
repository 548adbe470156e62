"""Reads and writes of the tests of the history, on a node's engine."""

from collections.abc import AsyncGenerator

from regatta.base.errors import NotFound, OutOfRange
from regatta.pb.regatta_pb2 import RangeRequest, RangeResponse
from regatta.server.api.call_context import Context
from regatta.server.api.kv import KV
from regatta.tables.engine import Engine, Moment, Timeline
from tests.unit.cluster.replica.nodes import TABLE, put, write

VALUE_BYTES = 10_000


def is_readable(engine: Engine, revision: int, table: bytes = TABLE) -> bool:
    with engine.snapshot() as snapshot:
        try:
            Timeline(snapshot, table).view(Moment(revision))
        except (NotFound, OutOfRange):
            return False
    return True


def history_bytes(engine: Engine, table: bytes = TABLE) -> int:
    with engine.snapshot() as snapshot:
        return Timeline(snapshot, table).byte_count


async def fill(engine: Engine, mark: bytes, count: int = 10, table: bytes = TABLE) -> int:
    """Write *count* keys whose values consist of *mark*, and return the table's revision."""
    puts = [put(b"%03d" % number, mark * VALUE_BYTES) for number in range(count)]
    await write(engine, *puts, table=table)
    return newest(engine, table)


def newest(engine: Engine, table: bytes = TABLE) -> int:
    with engine.snapshot() as snapshot:
        return Timeline(snapshot, table).newest


def everything(**fields: object) -> RangeRequest:
    return RangeRequest(**{"table": TABLE, "key": b"\0", "range_end": b"\0"} | fields)


async def read(engine: Engine, **fields: object) -> RangeResponse:
    return RangeResponse.FromString(await KV(engine).range(everything(**fields), caller()))


def stream(engine: Engine, **fields: object) -> AsyncGenerator[bytes]:
    return KV(engine).iterate_range(everything(**fields), caller())


def marks(*pages: bytes | RangeResponse) -> bytes:
    """Return the first byte of each value."""
    decoded = [
        RangeResponse.FromString(page) if isinstance(page, bytes) else page for page in pages
    ]
    return b"".join(pair.value[:1] for page in decoded for pair in page.kvs)


def caller() -> Context:
    return Context([], "", None)
