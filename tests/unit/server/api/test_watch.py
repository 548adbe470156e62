"""Watches that stay in Python, as server-sent events do, sleep until their own keys change."""

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator
from contextlib import aclosing, asynccontextmanager
from pathlib import Path
from typing import Any

import pytest

from regatta.base import limits
from regatta.cluster.replica.retention import LogBounds
from regatta.pb.mvcc_pb2 import Command, KeyValue
from regatta.pb.regatta_pb2 import WatchRequest, WatchResponse
from regatta.server.api.call_context import NOBODY, Context
from regatta.server.api.service import methods_of
from regatta.server.api.watch import Watch, WatchContinuer
from regatta.tables.engine import Engine, TableWatch
from testing import virtual_time
from testing.waiting import wait_until, wait_until_async
from tests.unit.cluster.replica.nodes import TABLE, engine_in, put, write
from tests.unit.storage.storage import delete

SELECTIONS = {
    "key": {"key": b"k1"},
    "prefix": {"key": b"k1", "range_end": b"k2"},
    "range": {"key": b"k0", "range_end": b"k5"},
}
for_each_selection = pytest.mark.parametrize("fields", SELECTIONS.values(), ids=list(SELECTIONS))


async def next_of(responses: AsyncGenerator[bytes]) -> WatchResponse:
    return WatchResponse.FromString(await anext(responses))


@asynccontextmanager
async def sleeping(engine: Engine, **fields: Any) -> AsyncIterator[asyncio.Task[WatchResponse]]:
    """Start a watch, and yield the task for its second response once it waits for changes."""
    service = Watch(engine)
    engine.watches.continuer = WatchContinuer(*methods_of([service]).values())
    request, context = WatchRequest(table=TABLE, **fields), Context([], NOBODY, None)
    async with aclosing(service.watch(request, context)) as responses:
        await anext(responses)
        task = asyncio.create_task(next_of(responses))
        await wait_until_async(lambda: engine.watches.count == 1, "a sleeping watch")
        try:
            yield task
        finally:
            task.cancel()
            await asyncio.gather(task, return_exceptions=True)
    assert engine.watches.count == 0


@for_each_selection
@pytest.mark.quick_cases(1)
def test_changes_of_other_keys_neither_wake_nor_invalidate_watch(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, fields: dict[str, bytes]
) -> None:
    steps: list[TableWatch] = []
    step = TableWatch.next
    monkeypatch.setattr(TableWatch, "next", lambda watch: steps.append(watch) or step(watch))

    async def run() -> None:
        async with engine_in(tmp_path, log_bounds=LogBounds(0, 0, 32, 10)) as engine:
            (first,) = await write(engine, put(b"first"))
            async with sleeping(engine, **fields) as response:
                count, log = len(steps), engine.tables.intact[TABLE].log
                while log.compacted_index <= first:
                    await write(engine, put(b"k"), put(b"k5"), delete(b"k"))
                    await asyncio.sleep(1)
                assert len(steps) == count
                (last,) = await write(engine, put(b"k1"))
                assert [change.put.mod_revision for change in (await response).changes] == [last]

    virtual_time.run(run())


@for_each_selection
@pytest.mark.parametrize("range_end", [None, b"l"], ids=["one key", "a large range"])
@pytest.mark.quick_cases(1)
def test_delete_wakes_watch(
    tmp_path: Path, fields: dict[str, bytes], range_end: bytes | None
) -> None:
    pairs = [KeyValue(key=b"k%d" % number) for number in range(2 * limits.deleted_keys_max)]

    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            await write(engine, Command(type=Command.PUT_BATCH, batch=pairs))
            async with sleeping(engine, **fields) as response:
                await write(engine, delete(b"k1", range_end))
                assert [change.deleted for change in (await response).changes] == [b"k1"]

    virtual_time.run(run())


def test_sleeping_watch_gets_latest_revision_after_interval(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            await write(engine, put(b"first"))
            begun_s = asyncio.get_running_loop().time()
            async with sleeping(engine, key=b"k1", progress_interval_ms=15_000) as response:
                await asyncio.sleep(10)
                (last,) = await write(engine, put(b"other"))
                progress = await response
            assert (progress.revision, progress.lag_ms) == (last, 0)
            assert progress.clock_ms == pytest.approx((begun_s + 15) * 1000, abs=2)

    virtual_time.run(run())


def test_first_response_has_the_time_of_a_write_that_was_applied_ahead(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            (first,) = await write(engine, put(b"first"))
            replica = engine.tables.intact[TABLE]
            writing = asyncio.create_task(write(engine, put(b"second")))
            while replica.queued_index == first:
                await asyncio.sleep(0)
            # This blocks the event loop, which thus cannot learn that the log has the entry.
            wait_until(lambda: engine.revision_of(TABLE)[0] > first, "the write")
            request, context = WatchRequest(table=TABLE, key=b"k"), Context([], NOBODY, None)
            async with aclosing(Watch(engine).watch(request, context)) as responses:
                head = await next_of(responses)
            assert [head.revision] == await writing
            assert head.written_ms

    asyncio.run(run())
