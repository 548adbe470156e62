"""A node's engine without its ports."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

from regatta.cluster.replica.retention import LogBounds
from regatta.pb.mvcc_pb2 import Command, KeyValue
from regatta.pb.regatta_pb2 import RangeRequest, RangeResponse
from regatta.storage.opening import open_stores
from regatta.tables.engine import Applied, Engine, Replica
from regatta.tables.history.trimmer import HistoryBounds
from regatta.tables.kv.table_limit import TableLimit

TABLE = b"table"
NO_HISTORY = HistoryBounds(retention_s=0)


@asynccontextmanager
async def engine_in(
    directory: Path,
    node: int = 1,
    table_limit: TableLimit | None = None,
    log_bounds: LogBounds | None = None,
    history: HistoryBounds | None = None,
) -> AsyncIterator[Engine]:
    """Run an engine on ``log`` and ``data`` in *directory*."""
    stores = open_stores(directory / "log", directory / "data")
    failures: list[str] = []
    engine = Engine(
        stores, node, failures.append, table_limit, log_bounds=log_bounds, history_bounds=history
    )
    engine.attach(asyncio.get_running_loop())
    try:
        yield engine
    finally:
        await engine.close()
        stores.close()
    assert failures == []


def put(key: bytes, value: bytes = b"value") -> Command:
    return Command(type=Command.PUT, kv=KeyValue(key=key, value=value))


def propose(engine: Engine, group: Replica, command: Command) -> asyncio.Future[Applied]:
    """Propose one command to a group."""
    adds_data = command.type != Command.DELETE
    return engine.propose(group, command.SerializeToString(), adds_data=adds_data)


async def write(engine: Engine, *commands: Command, table: bytes = TABLE) -> list[int]:
    """Propose all commands at once, and return the indexes at which they were applied."""
    group = await engine.tables.for_write(table)
    applied = await asyncio.gather(*[propose(engine, group, command) for command in commands])
    return [one.index for one in applied]


def pairs(engine: Engine, table: bytes = TABLE) -> dict[bytes, bytes]:
    """Return a table's keys and values."""
    snapshot = engine.snapshot()
    state = snapshot.find(table)
    assert state is not None
    scan = snapshot.scan(state.table_id, RangeRequest(key=b"\0", range_end=b"\0"))
    found: dict[bytes, bytes] = {}
    while not scan.exhausted:
        scan.finish_page()
        found |= {kv.key: kv.value for kv in RangeResponse.FromString(scan.take_page()[0]).kvs}
    return found


async def apply_batch(engine: Engine, table: bytes, command: bytes) -> None:
    """Propose a topic's batch and return when it is applied."""
    await (await engine.propose_batch(table, command))
