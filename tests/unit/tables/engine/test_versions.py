"""Log entries proposed by nodes of other versions."""

import asyncio
from pathlib import Path

import pytest

from regatta.base.errors import Internal
from regatta.pb.mvcc_pb2 import Command, KeyValue
from regatta.pb.regatta_pb2 import RangeRequest, RangeResponse, WatchRequest, WatchResponse
from regatta.tables.engine import Engine
from tests.unit.cluster.replica.nodes import TABLE, engine_in, pairs, propose, put, write

UNKNOWN = Command(type=999, kv=KeyValue(key=b"future"))
NESTED = Command(type=Command.SEQUENCE, sequence=[put(b"beside"), UNKNOWN])
STOPPED = "has a command that this version of Regatta does not support: upgrade this node"


def stored_expiry(engine: Engine) -> int:
    with engine.snapshot() as snapshot:
        scan = snapshot.scan(snapshot.find(TABLE).table_id, RangeRequest(key=b"job"))
        scan.finish_page()
        return RangeResponse.FromString(scan.take_page()[0]).kvs[0].deadline_ms


@pytest.mark.parametrize(("time_ms", "deadline_ms"), [(0, 0), (2**50, 2**50 + 1000)])
def test_ttl_in_transaction_needs_proposers_time(
    tmp_path: Path, time_ms: int, deadline_ms: int
) -> None:
    txn = Command(type=Command.TXN, time_ms=time_ms)
    txn.txn.success.add(request_put={"key": b"job", "ttl_ms": 1000})

    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            first, _ = await write(engine, put(b"first"), txn)
            assert stored_expiry(engine) == deadline_ms
            request = WatchRequest(table=TABLE, key=b"job", since_revision=first)
            watch = await engine.watch(request)
            watch.begin()
            (replayed,) = map(WatchResponse.FromString, await watch.next())
            assert replayed.changes[0].put.deadline_ms == deadline_ms

    asyncio.run(run())


@pytest.mark.parametrize("command", [UNKNOWN, NESTED], ids=["alone", "nested"])
def test_unknown_command_stops_only_its_replica(tmp_path: Path, command: Command) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            group = await engine.tables.for_write(TABLE)
            proposed = [propose(engine, group, one) for one in (put(b"a"), command, put(b"z"))]
            before, *others = await asyncio.gather(*proposed, return_exceptions=True)
            assert [type(error) for error in others] == [Internal, Internal]
            assert f"entry {before.index + 1} of group {group.id} {STOPPED}" in str(others[0])
            assert list(pairs(engine)) == [b"a"]
            assert engine.snapshot().find(TABLE).applied_index == before.index
            await write(engine, put(b"key"), table=b"other")
            assert list(pairs(engine, b"other")) == [b"key"]

    asyncio.run(run())


@pytest.mark.parametrize("command", [UNKNOWN, Command(type=Command.HOLD, kv=UNKNOWN.kv)])
def test_catalogue_does_not_treat_unknown_command_as_new_table(
    tmp_path: Path, command: Command
) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            with pytest.raises(Internal, match=STOPPED):
                await propose(engine, engine.tables.catalogue, command)
            assert engine.snapshot().find(b"future") is None

    asyncio.run(run())
