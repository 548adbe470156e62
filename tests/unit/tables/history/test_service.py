"""The History service never passes off a part of the history as the whole."""

import asyncio
import time
from pathlib import Path

import pytest

from regatta.base import clock, limits
from regatta.base.errors import FailedPrecondition, NotFound, OutOfRange
from regatta.pb.mvcc_pb2 import Command, KeyValue
from regatta.pb.regatta_pb2 import ChangesRequest, DiffRequest, RollbackRequest
from regatta.server.api.history import HistoryService
from regatta.storage._history_reads import restoring_groups
from regatta.storage.eras import HISTORY_OFF
from regatta.tables.engine import Engine
from regatta.tables.history.trimmer import HistoryBounds
from regatta.tables.rollback.rolling_back import Requester
from regatta.tables.rollback.undeleting import undelete
from regatta.tables.staging.abandoned import cancel_abandoned
from testing import virtual_time
from testing.waiting import wait_until_async
from tests.unit.cluster.replica.nodes import TABLE, engine_in, write
from tests.unit.tables.history.scenes import caller, fill, marks, read


def has_live_copy(engine: Engine) -> bool:
    with engine.snapshot() as snapshot:
        return bool(restoring_groups(snapshot))


def test_history_has_no_gap_after_unrecorded_change(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            await engine.history.close()  # the trimmer would otherwise drop the older history
            first = await fill(engine, b"a", 1)
            await engine.empty_all_tables()
            await fill(engine, b"b", 1)
            await engine.tables.set_retention(TABLE, HISTORY_OFF)
            unrecorded = await fill(engine, b"c", 1)
            await engine.tables.set_retention(TABLE, 0)
            last = await fill(engine, b"d", 1)
            service = HistoryService(engine)
            found = await service.changes(ChangesRequest(table=TABLE), caller())
            assert [change.revision for change in found.changes] == [last]
            assert found.oldest_revision == unrecorded
            with pytest.raises(OutOfRange, match=f"oldest available revision is {unrecorded}$"):
                await service.changes(ChangesRequest(table=TABLE, from_revision=first), caller())

    virtual_time.run(run())


def test_future_time_is_rejected(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            await fill(engine, b"a", 1)
            now_ms = int(time.time() * 1000)
            assert marks(await read(engine, time_ms=now_ms + 30_000)) == b"a"
            with pytest.raises(OutOfRange, match="is in the future"):
                await read(engine, time_ms=now_ms + 3_600_000)

    asyncio.run(run())


def test_errors_for_deleted_table_point_to_undelete(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            service, revision = HistoryService(engine), await fill(engine, b"a", 1)
            await engine.tables.delete(TABLE)
            with pytest.raises(NotFound, match="tables undelete"):
                await service.diff(DiffRequest(table=TABLE, from_revision=revision), caller())
            with pytest.raises(NotFound, match="tables undelete"):
                await service.rollback(RollbackRequest(table=TABLE, to_revision=revision), caller())

    virtual_time.run(run())


@pytest.mark.parametrize("key_count", [10, 200])
def test_preview_says_whether_rollback_drops_history(tmp_path: Path, key_count: int) -> None:
    async def run() -> None:
        async with engine_in(tmp_path, history=HistoryBounds(bytes_max=limits.MIB)) as engine:
            engine.txn_operations_max = 1
            request = RollbackRequest(table=TABLE, to_revision=await fill(engine, b"a", key_count))
            await fill(engine, b"b", 2)
            request.dry_run = True
            response = await HistoryService(engine).rollback(request, caller())
            assert (response.is_staged, response.drops_history) == (True, key_count == 200)

    virtual_time.run(run())


@pytest.mark.long
def test_abandoned_rollback_is_cancelled(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            await fill(engine, b"a")
            begin = Command(type=Command.STAGE_KEYS, kv=KeyValue(key=b"000"), pairs_max=1000)
            begin.restore.id, begin.restore.next = bytes(range(16)), 1
            await write(engine, begin)
            assert has_live_copy(engine)
            begun_s = clock.monotonic()
            cancelling = asyncio.create_task(cancel_abandoned(engine))
            await asyncio.sleep(1.5 * limits.rollback_idle_s_max)
            assert has_live_copy(engine)
            await wait_until_async(lambda: engine.data.entry_count == 10)
            assert clock.monotonic() - begun_s <= 2 * limits.rollback_idle_s_max + 1
            assert marks(await read(engine)) == b"a" * 10
            cancelling.cancel()

    virtual_time.run(run())


@pytest.mark.parametrize("is_written", [False, True])
def test_interrupted_undelete_can_be_repeated(tmp_path: Path, *, is_written: bool) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            await fill(engine, b"a")
            await engine.tables.delete(TABLE)
            await engine.tables.for_write(TABLE)
            requester = Requester("client", "", b"")
            if is_written:
                await fill(engine, b"b", 1)
                with pytest.raises(FailedPrecondition, match="the table exists again"):
                    await undelete(engine, requester, TABLE)
            else:
                await undelete(engine, requester, TABLE)
            assert marks(await read(engine)) == (b"b" if is_written else b"a" * 10)

    virtual_time.run(run())
