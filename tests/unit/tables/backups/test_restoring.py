"""In-process backups and restores: damage, full disks, and concurrent restores."""

import asyncio
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from regatta.base import limits
from regatta.base.errors import DataLoss, FailedPrecondition, InvalidArgument, ResourceExhausted
from regatta.pb.maintenance_pb2 import RestoreInfo, RestoreMessage
from regatta.pb.peer_pb2 import ChunkRequest, ChunkResponse
from regatta.storage.disk_reserve import DiskReserve
from regatta.storage.revision_floors import LONG_CLOCK
from regatta.tables.backups.restoring import restore
from regatta.tables.engine import Engine
from testing import virtual_time
from tests.unit.cluster.replica.nodes import TABLE, engine_in, pairs, put, write
from tests.unit.storage.storage import damage
from tests.unit.tables.backups.streams import backup, begin_restore, messages, put_back


async def ask(engine: Engine) -> ChunkResponse:
    """Request the first snapshot chunk of the table, as another node would."""
    group = engine.snapshot().find(TABLE)
    assert group is not None
    question = ChunkRequest(group=group.group, table=TABLE)
    return ChunkResponse.FromString(await engine.peers.respond(question.SerializeToString()))


def test_stalled_restore_is_cancelled_for_snapshot_transfer(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            await write(engine, put(b"key"))
            await begin_restore(engine, await backup(engine))
            for _ in range(3):
                assert (await ask(engine)).problem == "the table is being restored"
            assert (await backup(engine))[-1].key_count == 1
            await asyncio.sleep(limits.restore_idle_s_max - 0.1)
            assert (await ask(engine)).problem == "the table is being restored"
            await asyncio.sleep(0.2)
            await ask(engine)  # cancels the restore
            await asyncio.sleep(0.1)
            assert not (await ask(engine)).problem
            assert pairs(engine) == {b"key": b"value"}

    virtual_time.run(run())


def test_restore_with_wrong_key_count_changes_nothing(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            await write(engine, put(b"old"))
            chunks = await backup(engine)
            await write(engine, put(b"new"))
            with pytest.raises(InvalidArgument, match="should have 2 keys, but has 1"):
                await put_back(engine, chunks, key_count=2)
            assert pairs(engine) == {b"old": b"value", b"new": b"value"}
            assert not (await ask(engine)).problem
            assert await put_back(engine, chunks, key_count=1) == 1
            assert pairs(engine) == {b"old": b"value"}

    asyncio.run(run())


def test_restore_keeps_the_lead_of_files_that_are_not_sent(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            await write(engine, put(b"key"))
            expected = LONG_CLOCK.now() + 10**12
            await put_back(engine, await backup(engine), revision_lead=10**12)
            assert (await backup(engine))[-1].revision > expected

    asyncio.run(run())


def test_incremental_backup_works_until_table_is_restored(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            await write(engine, put(b"1"), put(b"2"))
            whole = await backup(engine)
            moment = {"since_index": whole[-1].index, "incarnation": whole[-1].incarnation}
            await write(engine, put(b"3"))
            changes = await backup(engine, **moment)
            assert sum(chunk.len for chunk in changes) < 100
            assert await put_back(engine, whole + changes) == 3
            with pytest.raises(FailedPrecondition, match="take a full backup"):
                await backup(engine, **moment)

    asyncio.run(run())


def test_restore_is_superseded_by_another_restore(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            await write(engine, put(b"key", bytes(100)))
            chunks = await backup(engine)

            async def interrupted() -> AsyncIterator[RestoreMessage]:
                async for message in messages(chunks):
                    yield message
                await put_back(engine, chunks)
                async for message in messages(chunks):
                    yield message

            with pytest.raises(FailedPrecondition, match="another restore of the table"):
                await restore(engine, RestoreInfo(table=TABLE), interrupted(), "")
            assert pairs(engine) == {b"key": bytes(100)}

    asyncio.run(run())


def test_staged_keys_are_dropped_on_full_disk_or_give_up(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            await write(engine, put(b"key"))
            chunks = await backup(engine)
            await begin_restore(engine, chunks)
            with monkeypatch.context() as patch:
                patch.setattr(DiskReserve, "reserve", lambda *_, adds_data=True: not adds_data)
                with pytest.raises(ResourceExhausted):
                    await put_back(engine, chunks, id=b"2" * 16)
            assert not (await ask(engine)).problem
            await begin_restore(engine, chunks)
            await put_back(engine, [], gives_up=True)
            assert not (await ask(engine)).problem
            assert pairs(engine) == {b"key": b"value"}

    asyncio.run(run())


def test_restore_repairs_damaged_table(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            await write(engine, put(b"key"))
            chunks = await backup(engine)
            table = engine.snapshot().find(TABLE)
            assert table is not None
            engine.data.damage.add(table.table_id, table.table_id)
            engine.tables._mark_damaged([TABLE])
            with pytest.raises(DataLoss):
                await backup(engine)
            assert await put_back(engine, chunks) == 1
            assert not len(engine.tables.damaged)
            await write(engine, put(b"more"))
            assert pairs(engine) == {b"key": b"value", b"more": b"value"}

    asyncio.run(run())


def test_snapshot_request_reports_damage(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            await write(engine, put(b"key", b"MARKER"))
        damage(tmp_path / "data", b"MARKER")
        async with engine_in(tmp_path) as engine:
            assert "damaged" in (await ask(engine)).problem

    asyncio.run(run())


def test_querying_or_cancelling_restore_creates_no_table(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            for options in ({"asks": True}, {"gives_up": True}):
                info = RestoreInfo(table=b"new", **options)
                assert not (await restore(engine, info, messages([]), "")).position
            assert not engine.tables.has(b"new")

    asyncio.run(run())
