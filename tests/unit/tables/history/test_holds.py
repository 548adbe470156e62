"""A scan reads one revision, whatever the retention of its table is, on virtual time."""

import asyncio
from pathlib import Path

import pytest

from regatta.base import limits
from regatta.base.errors import OutOfRange, ResourceExhausted
from regatta.pb.regatta_pb2 import RangeResponse
from regatta.tables.engine import Engine
from regatta.tables.history.trimmer import HistoryBounds
from testing import virtual_time
from testing.waiting import wait_until_async
from tests.unit.cluster.replica.nodes import NO_HISTORY, TABLE, engine_in
from tests.unit.tables.history.scenes import fill, history_bytes, marks, read, stream

BOUNDS = {"off": NO_HISTORY, "brief": HistoryBounds(retention_s=1)}
WRITES = {
    "overwrite": lambda engine: fill(engine, b"b", 20),
    "empty": lambda engine: engine.empty_all_tables(),
    "delete": lambda engine: engine.tables.delete(TABLE),
}


@pytest.fixture(autouse=True)
def short_pages(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "scan_visits_max", 3)


async def wait_until_no_history(engine: Engine) -> None:
    await wait_until_async(lambda: history_bytes(engine) == 0)


@pytest.mark.parametrize("write", WRITES)
@pytest.mark.parametrize("bounds", BOUNDS)
@pytest.mark.quick_cases(1)
def test_stream_outlasts_writes_to_its_table(tmp_path: Path, bounds: str, write: str) -> None:
    async def run() -> None:
        async with engine_in(tmp_path, history=BOUNDS[bounds]) as engine:
            await fill(engine, b"a")
            pages = stream(engine)
            first = await anext(pages)
            await WRITES[write](engine)
            await asyncio.sleep(10)
            assert engine.snapshots.figures.open_count == 0
            assert marks(first, *[page async for page in pages]) == b"a" * 10
            await wait_until_no_history(engine)

    virtual_time.run(run())


@pytest.mark.parametrize("written", [TABLE, b"other"])
def test_only_writes_to_scanned_table_can_use_up_its_budget(tmp_path: Path, written: bytes) -> None:
    async def run() -> None:
        async with engine_in(tmp_path, history=HistoryBounds(bytes_max=limits.MIB)) as engine:
            await fill(engine, b"a")
            pages = stream(engine)
            first = await anext(pages)
            for _ in range(5):
                await fill(engine, b"b", 50, written)
                await asyncio.sleep(1)
            if written == TABLE:
                with pytest.raises(ResourceExhausted, match=r"expired.* oldest .*max-bytes"):
                    await anext(pages)
            else:
                assert marks(first, *[page async for page in pages]) == b"a" * 10

    virtual_time.run(run())


def test_abandoned_stream_stops_recording(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path, history=NO_HISTORY) as engine:
            await fill(engine, b"a")
            pages = stream(engine)
            await anext(pages)
            await fill(engine, b"b")
            assert history_bytes(engine)
            await pages.aclose()
            await wait_until_no_history(engine)
            await fill(engine, b"c")
            assert history_bytes(engine) == 0

    virtual_time.run(run())


@pytest.mark.parametrize("is_stream", [False, True])
@pytest.mark.parametrize("bounds", BOUNDS)
@pytest.mark.quick_cases(1)
def test_held_revision_is_kept_while_pages_are_read(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, bounds: str, *, is_stream: bool
) -> None:
    monkeypatch.setattr(limits, "history_hold_s", 10)

    async def first_page(engine: Engine) -> RangeResponse:
        if not is_stream:
            return await read(engine, limit=1, hold=True)
        pages = stream(engine, hold=True)
        page = await anext(pages)
        await pages.aclose()
        return RangeResponse.FromString(page)

    async def run() -> None:
        async with engine_in(tmp_path, history=BOUNDS[bounds]) as engine:
            await fill(engine, b"a")
            revision = (await first_page(engine)).revision
            for _ in range(3):
                await fill(engine, b"b")
                await asyncio.sleep(9)
                assert marks(await read(engine, limit=2, revision=revision, hold=True)) == b"aa"
            await wait_until_no_history(engine)
            with pytest.raises(OutOfRange, match=f"revision {revision} has been compacted"):
                await read(engine, revision=revision, hold=True)

    virtual_time.run(run())


def test_more_holds_than_limit_all_stay_readable(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(limits, "history_holds_max", 2)

    async def run() -> None:
        async with engine_in(tmp_path, history=NO_HISTORY) as engine:
            revisions = {}
            for mark in b"a", b"b", b"c", b"d":
                await fill(engine, mark)
                revisions[mark] = (await read(engine, limit=1, hold=True)).revision
            await fill(engine, b"e")
            await asyncio.sleep(5)
            for mark, revision in revisions.items():
                assert marks(await read(engine, limit=1, revision=revision)) == mark

    virtual_time.run(run())


def test_hold_ends_with_restart(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path, history=NO_HISTORY) as engine:
            await fill(engine, b"a")
            await read(engine, limit=1, hold=True)
            await fill(engine, b"b")
            assert history_bytes(engine)
        async with engine_in(tmp_path, history=NO_HISTORY) as engine:
            await wait_until_no_history(engine)
            await fill(engine, b"c")
            assert history_bytes(engine) == 0

    virtual_time.run(run())
