"""A table's history: its incarnation, and log indexes that are never reused."""

import asyncio
import shutil
from pathlib import Path

import pytest

from regatta.base.errors import NotFound, Unavailable
from regatta.pb.mvcc_pb2 import Command
from regatta.storage import META_GROUP, TableState
from regatta.storage.opening import open_stores
from regatta.tables.engine import Engine
from testing.waiting import wait_until_async
from tests.unit.cluster.replica.nodes import (
    NO_HISTORY,
    TABLE,
    engine_in,
    pairs,
    propose,
    put,
    write,
)
from tests.unit.storage.storage import GROUP, read_outcome

CLOSING = Command(type=Command.DUMMY, closes_table=True)
# A batch that is rejected when it is applied.
LATE = Command(type=Command.PUT_BATCH, source=Command.Source(topic="topic", previous=3, next=4))


def state_of(engine: Engine, table: bytes = TABLE) -> TableState:
    state = engine.snapshot().find(table)
    assert state is not None
    return state


async def until_log_is_gone(engine: Engine, group: int) -> None:
    await wait_until_async(lambda: group not in engine._driver.storage.log.states())


def test_recreated_table_starts_after_last_index_of_deleted_one(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            [*_, last] = await write(engine, *[put(b"%d" % n) for n in range(20)])
            old = state_of(engine)
            await engine.tables.delete(TABLE)
            assert engine.snapshot().find(TABLE) is None
            assert TABLE not in engine.tables
            with pytest.raises(NotFound):
                await engine.tables.for_write(TABLE, adds_data=False)
            [index] = await write(engine, put(b"key"))
            new = state_of(engine)
            assert index >= new.first_index > last + 1  # after the entry that closed it
            assert new.incarnation != old.incarnation
            assert pairs(engine) == {b"key": b"value"}
            await until_log_is_gone(engine, old.group)
        async with engine_in(tmp_path) as engine:
            assert pairs(engine) == {b"key": b"value"}
            assert state_of(engine).incarnation == new.incarnation
            [later] = await write(engine, put(b"key"))
            assert later == index + 2  # after the first entry of a new term

    asyncio.run(run())


def test_half_deleted_table_rejects_writes_until_delete_is_retried(
    tmp_path: Path,
) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            await write(engine, put(b"before"), CLOSING)
            with pytest.raises(Unavailable, match="being deleted: nothing was written"):
                await write(engine, put(b"after"))
            assert pairs(engine) == {b"before": b"value"}
        async with engine_in(tmp_path) as engine:
            with pytest.raises(Unavailable):
                await write(engine, put(b"after"))
            await engine.tables.delete(TABLE)
            await write(engine, put(b"after"))
            assert pairs(engine) == {b"after": b"value"}

    asyncio.run(run())


def test_pending_writes_fail_when_table_is_deleted(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            group = await engine.tables.for_write(TABLE)
            deletion = asyncio.create_task(engine.tables.delete(TABLE))
            writes = []
            while not deletion.done():
                writes.append(propose(engine, group, put(b"key")))
                await asyncio.sleep(0)
            writes.append(propose(engine, group, put(b"key")))
            outcomes = await asyncio.gather(*writes, return_exceptions=True)
            assert isinstance(outcomes[-1], Unavailable)
            assert not engine._driver.backlog.count
            with pytest.raises(NotFound):
                await engine.tables.delete(TABLE)

    asyncio.run(run())


def test_deleting_table_removes_data_and_outcomes(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path, history=NO_HISTORY) as engine:
            await write(engine, put(b"key"))
            group = await engine.tables.for_write(TABLE)
            with pytest.raises(Exception, match="another batch came first"):
                await propose(engine, group, LATE)
            data = engine._driver.storage.machine.environment
            assert read_outcome(data, group.id, 3)
            await engine.tables.delete(TABLE)
            await wait_until_async(
                lambda: not (data.entry_count or read_outcome(data, group.id, 3))
            )

    asyncio.run(run())


def test_reset_changes_incarnation_but_deleting_all_keys_does_not(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            await write(engine, put(b"key"))
            first = state_of(engine).incarnation
            assert len(first) == 16
            await write(
                engine, Command(type=Command.DELETE, kv=put(b"\0", b"").kv, range_end=b"\0")
            )
            assert state_of(engine).incarnation == first
            await engine.empty_all_tables()
            assert state_of(engine).incarnation != first

    asyncio.run(run())


def test_logs_are_kept_if_crash_leaves_catalogue_data_empty(tmp_path: Path) -> None:
    """After a crash, the data may lack even the first acknowledged tables."""

    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            await write(engine, put(b"key"))
        for _ in range(2):
            shutil.rmtree(tmp_path / "data")
            shutil.copytree(tmp_path / "empty", tmp_path / "data")
            async with engine_in(tmp_path) as engine:
                assert pairs(engine) == {b"key": b"value"}
                assert engine._driver.storage.log.states().keys() == {META_GROUP, GROUP}

    open_stores(tmp_path / "log", tmp_path / "data").close()
    shutil.copytree(tmp_path / "data", tmp_path / "empty")
    asyncio.run(run())
