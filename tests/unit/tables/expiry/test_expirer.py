"""Expiry is not blocked by a stuck table, a full write queue or a failed check."""

import asyncio
from pathlib import Path

import pytest

from regatta.base import limits
from regatta.base.errors import ResourceExhausted, Unavailable
from regatta.pb.mvcc_pb2 import Command, KeyValue
from regatta.tables.engine import Engine
from regatta.tables.expiry import expirer
from regatta.tables.expiry.expirer import TableLog
from testing import virtual_time
from testing.waiting import wait_until_async
from tests.unit.cluster.replica.nodes import engine_in, pairs, put, write


async def write_due(engine: Engine, *tables: bytes) -> None:
    """Write a key to each table that is already due to expire."""
    for table in tables:
        command = Command(kv=KeyValue(key=b"due", value=b"1", deadline_ms=1))
        await write(engine, command, table=table)


async def is_gone(engine: Engine, table: bytes) -> None:
    await wait_until_async(lambda: b"due" not in pairs(engine, table))


def test_keys_expire_while_write_queue_is_full(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            await write(engine, put(b"key"), table=b"busy")
            backlog = engine._driver.backlog
            await write_due(engine, b"busy")
            backlog.add(0, 2 * limits.queue_bytes_max, 0)
            with pytest.raises(Unavailable):
                await write(engine, put(b"key"), table=b"busy")
            await is_gone(engine, b"busy")
            backlog.add(0, -2 * limits.queue_bytes_max, 0)

    virtual_time.run(run())


def test_stuck_table_does_not_block_others(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            await write(engine, put(b"key"), table=b"stuck")
            stuck, inner = engine.tables.intact[b"stuck"], TableLog.confirm

            async def confirm(log: TableLog) -> None:
                if log._replica is stuck:
                    await asyncio.Event().wait()
                await inner(log)

            monkeypatch.setattr(TableLog, "confirm", confirm)
            await write_due(engine, b"stuck", b"table")
            await is_gone(engine, b"table")
            assert b"due" in pairs(engine, b"stuck")

    virtual_time.run(run())


def test_failed_check_is_retried(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    inner, failures = expirer.first_expiries, iter(range(3))

    def first_expiries(snapshot: object) -> object:
        if next(failures, None) is not None:
            raise ResourceExhausted("injected read failure")
        return inner(snapshot)

    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            await write(engine, put(b"key"), table=b"table")
            monkeypatch.setattr(expirer, "first_expiries", first_expiries)
            await write_due(engine, b"table")
            await is_gone(engine, b"table")
        assert next(failures, None) is None

    virtual_time.run(run())
