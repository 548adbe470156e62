"""Failures that affect a single table, and tables without a leader."""

import asyncio
from pathlib import Path
from typing import Any

import pytest

from regatta.base import limits
from regatta.base.errors import Internal, RegattaError, ResourceExhausted, Unavailable
from regatta.cluster.replica import opening
from regatta.pb.mvcc_pb2 import Command, KeyValue
from regatta.pb.regatta_pb2 import RangeRequest, RangeResponse
from regatta.raft import ChangeKind, ConfChange, DamagedLog, ProposalDropped, Snapshot, StepError
from regatta.server.api.call_context import Context
from regatta.server.api.kv import KV
from regatta.storage import ReadSnapshot
from regatta.storage._env import Environment
from regatta.tables.engine import Engine, local_tables
from regatta.tables.snapshots.chunk_writer import ChunkWriter
from testing import virtual_time
from testing.waiting import TIMEOUT_S, wait_until_async
from tests.unit.cluster.replica.fragile_core import FragileCore
from tests.unit.cluster.replica.nodes import TABLE, engine_in, pairs, propose, put, write

OTHER = b"other"


@pytest.mark.parametrize(
    ("method", "error", "expected"),
    [
        ("propose_batch", ProposalDropped(), Unavailable),
        ("step", StepError("strange"), None),
        ("ready", DamagedLog("has no entry 3"), Internal),
        ("ready", RuntimeError("injected bug"), Internal),
    ],
    ids=["drops a proposal", "rejects a message", "has a damaged log", "is broken"],
)
def test_error_in_one_group_does_not_affect_others(
    tmp_path: Path,
    method: str,
    error: Exception,
    expected: type[RegattaError] | None,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(opening, "Core", FragileCore)

    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            await write(engine, put(b"before"))
            await write(engine, put(b"before"), table=OTHER)
            bad = await engine.tables.for_write(TABLE)
            good = await engine.tables.for_write(OTHER)
            FragileCore.failures[id(bad.core)] = method, error
            failing = propose(engine, bad, put(b"key"))
            assert (
                await asyncio.wait_for(propose(engine, good, put(b"key")), TIMEOUT_S)
            ).index == 3
            assert engine.status.failure == ""
            if expected is not None:
                with pytest.raises(expected):
                    await asyncio.wait_for(failing, TIMEOUT_S)
            if expected is Internal:
                with pytest.raises(Internal, match="nothing was written"):
                    await asyncio.wait_for(propose(engine, bad, put(b"later")), TIMEOUT_S)
            else:
                await asyncio.wait_for(propose(engine, bad, put(b"later")), TIMEOUT_S)
            assert (bad.backlog.count, engine.status.pending[0]) == (0, 0)
            assert b"before" in pairs(engine)

    virtual_time.run(run())


def test_snapshot_install_ends_when_table_is_deleted(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            await write(engine, put(b"key"))
            table = await engine.tables.for_write(TABLE)
            copied = Snapshot(table.applied + 1, 1, table.core.conf_state)
            taking = asyncio.create_task(ChunkWriter(engine._driver).install(table, copied))
            await asyncio.sleep(0)
            await engine.tables.delete(TABLE)
            await asyncio.wait_for(taking, TIMEOUT_S)

    virtual_time.run(run())


async def lose_the_majority(engine: Engine) -> None:
    """Add a voter that does not exist, so that nothing can commit any more."""
    group = await engine.tables.for_write(TABLE)
    group.core.propose_conf_change(ConfChange(((ChangeKind.ADD_NODE, 2),)))
    engine._driver.schedule(group)
    await wait_until_async(lambda: not group.is_alone)


def test_stop_and_start_do_not_wait_for_leader(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(limits, "close_timeout_s", 0.3)
    stuck: list[asyncio.Future[Any]] = []

    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            await write(engine, put(b"key"))
            await write(engine, put(b"key"), table=OTHER)
            await lose_the_majority(engine)
            stuck.append(propose(engine, await engine.tables.for_write(TABLE), put(b"more")))
        with pytest.raises(Unavailable, match="the write may still take effect"):
            stuck[0].result()

    async def again() -> None:
        async with engine_in(tmp_path) as engine:
            assert pairs(engine) == {b"key": b"value"}
            await asyncio.wait_for(write(engine, put(b"more"), table=OTHER), TIMEOUT_S)
            waiting = propose(engine, await engine.tables.for_write(TABLE), put(b"more"))
        with pytest.raises(Unavailable, match="nothing was written"):
            waiting.result()

    for work in (run, again):
        virtual_time.run(work())


def test_linearizable_read_needs_quorum(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "close_timeout_s", 0.1)

    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            await write(engine, put(b"key"))
            kv, context = KV(engine), Context([], "", None)
            request = RangeRequest(table=TABLE, key=b"key", linearizable=True)
            response = await asyncio.wait_for(kv.range(request, context), TIMEOUT_S)
            assert RangeResponse.FromString(response).count == 1
            await lose_the_majority(engine)
            with pytest.raises(TimeoutError):
                await asyncio.wait_for(kv.range(request, context), 0.2)
            request.linearizable = False
            response = await asyncio.wait_for(kv.range(request, context), TIMEOUT_S)
            assert RangeResponse.FromString(response).count == 1

    virtual_time.run(run())


def test_table_is_opened_once_catalogue_has_it(tmp_path: Path) -> None:
    """Another node may have created the table."""

    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            command = Command(type=Command.PUT, kv=KeyValue(key=TABLE)).SerializeToString()
            await engine.propose(engine.tables.catalogue, command, adds_data=True)
            assert engine.tables.has(TABLE)
            assert await write(engine, put(b"key")) == [2]

    virtual_time.run(run())


def test_opening_table_is_retried_if_catalogue_is_unreadable(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            failures = [ResourceExhausted("too many reads")] * 2

            def snapshot(data: Environment) -> ReadSnapshot:
                if failures:
                    raise failures.pop()
                return ReadSnapshot(data)

            monkeypatch.setattr(local_tables, "ReadSnapshot", snapshot)
            with pytest.raises(ResourceExhausted):
                await engine.tables.for_write(TABLE)
            await wait_until_async(lambda: engine.tables.has(TABLE))
            assert await write(engine, put(b"key"), table=OTHER) == [2]
            assert await write(engine, put(b"key")) == [2]

    virtual_time.run(run())
