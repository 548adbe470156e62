"""The history stays within its retention and the node's budget, on virtual time."""

import asyncio
from pathlib import Path

import pytest
from hypothesis import given, settings, strategies as st

from regatta.base import clock, limits
from regatta.storage.eras import HISTORY_OFF
from regatta.tables.history.trimmer import HistoryBounds, shares_of
from testing import virtual_time
from testing.selection import examples
from testing.waiting import wait_until_async
from tests.unit.cluster.replica.nodes import NO_HISTORY, TABLE, engine_in
from tests.unit.tables.history.scenes import fill, history_bytes, is_readable, marks, read

RETENTION_S = 30
BRIEF = HistoryBounds(retention_s=RETENTION_S)
SMALL = HistoryBounds(bytes_max=2 * limits.MIB)


@pytest.mark.parametrize("is_deleted", [False, True])
@pytest.mark.quick_cases(1)
def test_revision_is_readable_for_retention_after_it_was_replaced(
    tmp_path: Path, *, is_deleted: bool
) -> None:
    async def run() -> None:
        async with engine_in(tmp_path, history=BRIEF) as engine:
            first = await fill(engine, b"a")
            await asyncio.sleep(2 * RETENTION_S)
            await (engine.tables.delete(TABLE) if is_deleted else fill(engine, b"b"))
            replaced_s = clock.monotonic()
            assert marks(await read(engine, revision=first)) == b"a" * 10
            await wait_until_async(lambda: not is_readable(engine, first))
            assert RETENTION_S <= clock.monotonic() - replaced_s <= RETENTION_S + 2
            await wait_until_async(lambda: engine.history.byte_count == 0)
            await wait_until_async(lambda: engine.data.entry_count == (0 if is_deleted else 10))
            assert engine.history.evicted_bytes == 0

    virtual_time.run(run())


def test_table_option_overrides_retention_of_node(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path, history=NO_HISTORY) as engine:
            unrecorded = await fill(engine, b"a")
            await fill(engine, b"b")
            await engine.tables.set_retention(TABLE, 3_600_000)
            first = await fill(engine, b"c")
            await fill(engine, b"d")
            await asyncio.sleep(RETENTION_S)
            assert not is_readable(engine, unrecorded)
            assert marks(await read(engine, revision=first)) == b"c" * 10
            await engine.tables.set_retention(TABLE, HISTORY_OFF)
            await wait_until_async(lambda: history_bytes(engine) == 0)
            assert not is_readable(engine, first)

    virtual_time.run(run())


def test_restart_without_history_drops_it_also_for_deleted_table(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            kept, deleted = await fill(engine, b"a"), await fill(engine, b"a", table=b"deleted")
            await fill(engine, b"b")
            await engine.tables.delete(b"deleted")
        async with engine_in(tmp_path) as engine:
            assert is_readable(engine, kept)
            assert is_readable(engine, deleted, b"deleted")
        async with engine_in(tmp_path, history=NO_HISTORY) as engine:
            await wait_until_async(lambda: not is_readable(engine, kept))
            await wait_until_async(lambda: not is_readable(engine, deleted, b"deleted"))

    virtual_time.run(run())


def test_busy_table_does_not_evict_quiet_table(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path, history=SMALL) as engine:
            quiet, busy = await fill(engine, b"a", table=b"quiet"), await fill(engine, b"a")
            await fill(engine, b"b", table=b"quiet")
            for _ in range(10):
                await fill(engine, b"b", 50)
                await asyncio.sleep(1)
                assert history_bytes(engine) + history_bytes(engine, b"quiet") <= SMALL.bytes_max
            assert history_bytes(engine) > SMALL.bytes_max * 0.8
            assert not is_readable(engine, busy)
            assert marks(await read(engine, table=b"quiet", revision=quiet)) == b"a" * 10
            assert engine.history.evicted_bytes > SMALL.bytes_max

    virtual_time.run(run())


def test_deleted_table_that_exceeds_budget_is_dropped(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path, history=SMALL) as engine:
            quiet, large = await fill(engine, b"a", table=b"quiet"), await fill(engine, b"a", 300)
            await fill(engine, b"b", table=b"quiet")
            await engine.tables.delete(TABLE)
            await wait_until_async(lambda: engine.data.entry_count == 10)
            assert not is_readable(engine, large)
            assert is_readable(engine, quiet, b"quiet")

    virtual_time.run(run())


@settings(max_examples=examples(300))
@given(
    st.dictionaries(st.binary(max_size=2), st.integers(1, 1000), min_size=1), st.integers(1, 9999)
)
def test_largest_histories_are_cut_to_common_size(sizes: dict[bytes, int], excess: int) -> None:
    shares = dict(shares_of(excess, sizes))
    needed = min(excess, sum(sizes.values()))
    assert needed <= sum(shares.values()) < needed + len(sizes)
    [level] = {sizes[name] - share for name, share in shares.items()}
    assert all(size <= level for name, size in sizes.items() if name not in shares)
