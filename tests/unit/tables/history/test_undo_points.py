"""A protected state outlasts other history, the retention and a restart, within the budget."""

import asyncio
from collections.abc import Awaitable, Callable
from pathlib import Path

import pytest

from regatta.base import limits
from regatta.base.errors import FailedPrecondition, InvalidArgument, NotFound, OutOfRange, Reason
from regatta.pb.mvcc_pb2 import Command
from regatta.pb.regatta_pb2 import ChangesRequest, CompactRequest, ProtectRequest, RollbackRequest
from regatta.server.api.history import HistoryService
from regatta.server.api.tables import TablesService
from regatta.storage._training import train_dictionary
from regatta.storage.eras import HISTORY_OFF
from regatta.tables.engine import Engine, HistoryBounds
from regatta.tables.history.undo_points import UndoPoint
from regatta.tables.rollback.undeleting import last_deletion
from testing import virtual_time
from testing.waiting import wait_until_async
from tests.unit.cluster.replica.nodes import NO_HISTORY, TABLE, engine_in, put, write
from tests.unit.storage.compressing import documents, finish_conversion
from tests.unit.storage.storage import delete
from tests.unit.tables.history.scenes import caller, fill, history_bytes, is_readable, marks, read

SMALL = HistoryBounds(bytes_max=limits.MIB)
LARGE = 60  # keys, of which the budget holds one set
OTHER = b"other"


def with_small_budget(test: Callable[[Engine], Awaitable[None]]) -> Callable[[Path], None]:
    def run(tmp_path: Path) -> None:
        async def main() -> None:
            async with engine_in(tmp_path, history=SMALL) as engine:
                await test(engine)

        virtual_time.run(main())

    return run


async def protect(engine: Engine, table: bytes = TABLE, **fields: object) -> None:
    await HistoryService(engine).protect(ProtectRequest(table=table, **fields), caller())


async def assert_refused(engine: Engine, words: str, **fields: object) -> None:
    with pytest.raises(FailedPrecondition, match=words) as raised:
        await protect(engine, **fields)
    assert raised.value.reason == Reason.CANNOT_UNDO


async def emptied(engine: Engine, count: int = LARGE) -> int:
    """Fill the table and empty it with protection. Return the revision in between."""
    revision = await fill(engine, b"a", count)
    await protect(engine)
    await engine.empty_table(TABLE)
    return revision


async def trimmed(engine: Engine) -> None:
    await asyncio.sleep(1)
    assert engine.history.byte_count <= engine.history.budget


async def churn(engine: Engine, table: bytes = TABLE) -> None:
    for _ in range(6):
        await fill(engine, b"x", 25, table)
        await trimmed(engine)


@with_small_budget
async def test_older_and_later_history_of_all_tables_goes_first(engine: Engine) -> None:
    for table in TABLE, OTHER:
        await churn(engine, table)
    revision = await emptied(engine)
    for table in OTHER, TABLE:
        await churn(engine, table)
    service, fields = HistoryService(engine), {"table": TABLE, "to_revision": revision}
    with pytest.raises(OutOfRange):  # the gap must not look like a time without changes
        await service.changes(ChangesRequest(table=TABLE, from_revision=revision), caller())
    with pytest.raises(OutOfRange):
        await service.rollback(RollbackRequest(**fields, unchanged_since=revision), caller())
    await service.rollback(RollbackRequest(**fields), caller())
    assert marks(await read(engine)) == b"a" * LARGE


@with_small_budget
async def test_second_large_change_is_refused_and_evicts_nothing(engine: Engine) -> None:
    first = await emptied(engine)
    for table in OTHER, TABLE:
        second = await fill(engine, b"b", LARGE - 5, table)
        await assert_refused(engine, "other recent changes", table=table)
        await engine.empty_table(table)
        await trimmed(engine)
        assert (is_readable(engine, first), is_readable(engine, second, table)) == (True, False)


async def load_documents(engine: Engine, table: bytes, *, is_compressed: bool) -> int:
    """Fill a table with more than half of the budget, and return its uncompressed size."""
    await write(engine, *(put(*pair) for pair in documents(850).items()), table=table)
    with engine.snapshot() as snapshot:
        state = snapshot.find(table)
    if is_compressed:
        with engine.snapshot() as snapshot:
            dictionary, _ = train_dictionary(snapshot, state.table_id)
        machine = engine._driver.storage.machine
        machine.switch_compression(state.table_id, True, dictionary)
        finish_conversion(machine, state.table_id)
    return state.byte_count


async def protect_deletions(engine: Engine, deletions: list[Command]) -> None:
    for deletion in deletions:
        await protect(engine, key=deletion.kv.key, range_end=deletion.range_end)


ALL_AT_ONCE = [delete(b"\0", b"\0")]
IN_PARTS = [delete(b"key-000%d" % digit, b"key-000%d~" % digit) for digit in range(9)]


@pytest.mark.parametrize("deletions", [ALL_AT_ONCE, IN_PARTS], ids=["at once", "concurrent parts"])
def test_compressed_state_reserves_its_uncompressed_size(
    tmp_path: Path, deletions: list[Command]
) -> None:
    @with_small_budget
    async def run(engine: Engine) -> None:
        await load_documents(engine, TABLE, is_compressed=True)
        other_bytes = await load_documents(engine, OTHER, is_compressed=False)
        await protect_deletions(engine, deletions)
        await write(engine, *deletions)
        await trimmed(engine)
        assert history_bytes(engine) + other_bytes < engine.history.protectable_bytes
        await assert_refused(engine, "other recent changes", table=OTHER)

    run(tmp_path)


@pytest.mark.parametrize("deletion", [*ALL_AT_ONCE, delete(b"k", b"l")], ids=["table", "range"])
def test_attempts_on_a_compressed_table_do_not_add_up(tmp_path: Path, deletion: Command) -> None:
    @with_small_budget
    async def run(engine: Engine) -> None:
        await load_documents(engine, TABLE, is_compressed=True)
        await protect_deletions(engine, [deletion] * 3)
        await write(engine, deletion)
        await fill(engine, b"a", 5, OTHER)
        await protect(engine, OTHER)
        await load_documents(engine, OTHER, is_compressed=False)
        await assert_refused(engine, "other recent changes", table=OTHER)

    run(tmp_path)


@with_small_budget
async def test_history_between_two_points_is_trimmed(engine: Engine) -> None:
    first = await emptied(engine, 30)
    await churn(engine)
    second = await emptied(engine, 50)
    await churn(engine, OTHER)
    assert is_readable(engine, first)
    assert is_readable(engine, second)


async def deleted_beyond_budget(engine: Engine) -> int:
    """Protect a state, delete the table when it no longer fits, and return that revision."""
    revision = await emptied(engine)
    await fill(engine, b"b", LARGE)
    await engine.tables.delete(TABLE)
    await trimmed(engine)
    assert is_readable(engine, revision)
    return revision


@with_small_budget
async def test_point_outlasts_a_deletion_that_cannot_be_undone(engine: Engine) -> None:
    revision = await deleted_beyond_budget(engine)
    with pytest.raises(NotFound):  # the detached era is not the deleted table
        last_deletion(engine, TABLE)
    request = RollbackRequest(table=TABLE, to_revision=revision)
    with pytest.raises(NotFound, match="tables create"):
        await HistoryService(engine).rollback(request, caller())
    await engine.tables.for_write(TABLE)
    await HistoryService(engine).rollback(request, caller())
    assert marks(await read(engine)) == b"a" * LARGE


@pytest.mark.parametrize("compacts", [False, True])
def test_remnant_of_a_deleted_table_ends_with_its_point(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, compacts: bool
) -> None:
    if not compacts:
        monkeypatch.setattr(limits, "undo_protection_s", 30)
        monkeypatch.setattr(limits, "undo_grace_s", 0)

    @with_small_budget
    async def run(engine: Engine) -> None:
        await deleted_beyond_budget(engine)
        if compacts:
            await TablesService(engine).compact(CompactRequest(name=TABLE), caller())
        else:
            await asyncio.sleep(limits.undo_protection_s)
        await wait_until_async(lambda: not history_bytes(engine))

    run(tmp_path)


@pytest.mark.parametrize("reuse", ["create", "put", "empty", "delete"])
@pytest.mark.parametrize("ending", ["time", "compaction", "switching off"])
@pytest.mark.quick_cases(2)
def test_deleted_table_stays_protected_if_history_is_off_by_default(
    tmp_path, monkeypatch, reuse, ending
):
    monkeypatch.setattr(limits, "undo_protection_s", 30)
    monkeypatch.setattr(limits, "undo_grace_s", 0)

    async def run():
        async with engine_in(tmp_path, history=NO_HISTORY) as engine:
            await fill(engine, b"a")
            await engine.tables.set_retention(TABLE, 3_600_000)
            await protect(engine)
            revision = engine.revision_of(TABLE)[0]
            await engine.tables.delete(TABLE)
            if reuse != "create":
                overwritten = await fill(engine, b"b")
                await fill(engine, b"c", 20)
                assert not is_readable(engine, overwritten)
            if reuse == "empty":
                await engine.empty_table(TABLE)
            elif reuse == "delete":
                await engine.tables.delete(TABLE)
                await trimmed(engine)
            await engine.tables.for_write(TABLE)
            await trimmed(engine)
            request = RollbackRequest(table=TABLE, to_revision=revision)
            await HistoryService(engine).rollback(request, caller())
            assert marks(await read(engine)) == b"a" * 10

            if ending == "time":
                await asyncio.sleep(limits.undo_protection_s)
            elif ending == "compaction":
                await TablesService(engine).compact(CompactRequest(name=TABLE), caller())
            else:
                await engine.tables.set_retention(TABLE, HISTORY_OFF)
            await trimmed(engine)
            assert history_bytes(engine) == 0

    virtual_time.run(run())


@with_small_budget
async def test_table_that_outgrows_the_budget_loses_only_its_own_point(engine: Engine) -> None:
    kept, lost = await emptied(engine), await fill(engine, b"a", 1, OTHER)
    await protect(engine, OTHER, key=b"000")
    await churn(engine, OTHER)
    assert (is_readable(engine, kept), is_readable(engine, lost, OTHER)) == (True, False)


@with_small_budget
async def test_only_the_changed_keys_must_fit(engine: Engine) -> None:
    revision = await fill(engine, b"a", 2 * LARGE)
    await assert_refused(engine, "need more space")
    await assert_refused(engine, "need more space", key=b"0", range_end=b"2")
    await protect(engine, keys=[b"001", b"new"])
    with pytest.raises(InvalidArgument, match="keys must be in the range"):
        await protect(engine, key=b"0", range_end=b"1", keys=[b"1"])
    for _ in range(3):  # attempts that change nothing do not add up
        await protect(engine, key=b"0", range_end=b"060")
    await write(engine, delete(b"0", b"060"))
    await churn(engine, OTHER)
    assert is_readable(engine, revision)


@pytest.mark.long
@with_small_budget
async def test_frequent_and_concurrent_changes_are_all_protected(engine: Engine) -> None:
    await fill(engine, b"a", 1)
    count = 2 * limits.undo_points_per_table_max
    await asyncio.gather(*(protect(engine, key=b"new") for _ in range(count)))


@with_small_budget
async def test_administrator_can_drop_protected_history(engine: Engine) -> None:
    revision = await emptied(engine)
    await engine.tables.compact(TABLE, revision + 1)
    assert not is_readable(engine, revision)
    revision = await emptied(engine)
    await engine.tables.set_retention(TABLE, HISTORY_OFF)
    await wait_until_async(lambda: not is_readable(engine, revision))
    await assert_refused(engine, "history is off")


def test_point_outlasts_a_change_that_is_too_large_to_record(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(limits, "history_disk_margin_bytes_max", 0)

    @with_small_budget
    async def run(engine: Engine) -> None:
        revision = await emptied(engine)
        await fill(engine, b"b", 4 * LARGE)
        await write(engine, delete(b"0", b"9"))
        await trimmed(engine)
        assert is_readable(engine, revision)

    run(tmp_path)


def test_point_outlasts_retention_and_restart_until_it_expires(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(limits, "undo_protection_s", 30)
    monkeypatch.setattr(limits, "undo_grace_s", 5)
    brief = HistoryBounds(retention_s=1)

    async def run() -> None:
        async with engine_in(tmp_path, history=brief) as engine:
            revision = await fill(engine, b"a")
            await protect(engine)
            await engine.tables.delete(TABLE)
        async with engine_in(tmp_path, history=brief) as engine:
            await asyncio.sleep(limits.undo_protection_s)
            assert is_readable(engine, revision)
            await wait_until_async(lambda: not is_readable(engine, revision))

    virtual_time.run(run())


@pytest.mark.parametrize("measured_max", [5, limits.undo_measured_max])
@pytest.mark.parametrize("has_ended", [False, True])
@pytest.mark.parametrize(("before", "after"), [(0, 45), (20, 45), (55, 10)])
@pytest.mark.quick_cases(2)
def test_only_writes_after_a_point_count_against_the_next_one(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    measured_max: int,
    has_ended: bool,
    before: int,
    after: int,
) -> None:
    monkeypatch.setattr(limits, "undo_measured_max", measured_max)

    @with_small_budget
    async def run(engine: Engine) -> None:
        for _ in range(1 + before):
            revision = await fill(engine, b"a", 1)
        await protect(engine, key=b"000")
        for _ in range(after):
            await fill(engine, b"b", 1)
        if has_ended:
            await engine.empty_table(TABLE)
        other = await fill(engine, b"a", LARGE, OTHER)
        if fits := after < before:
            await protect(engine, OTHER)
        else:
            await assert_refused(engine, "other recent changes", table=OTHER, dry_run=True)
            await assert_refused(engine, "other recent changes", table=OTHER)
        await engine.tables.delete(OTHER)
        await trimmed(engine)
        assert (is_readable(engine, revision), is_readable(engine, other, OTHER)) == (True, fits)

    run(tmp_path)


@with_small_budget
async def test_writes_after_a_point_count_against_the_same_table(engine: Engine) -> None:
    await fill(engine, b"a", LARGE)
    await protect(engine, key=b"000")
    await fill(engine, b"b", 45)
    await assert_refused(engine, "other recent changes")


@with_small_budget
async def test_points_of_the_leader_cluster_are_bounded(engine: Engine) -> None:
    history, endless = engine.history, 2**64 - 1
    history.hear_points([UndoPoint(TABLE, 1, endless, endless), UndoPoint(TABLE, 1, 1, 1)])
    assert not history.points
    history.hear_points(UndoPoint(TABLE, 1, endless, size) for size in (1, 3, 2))
    (point,) = history.points[TABLE]
    assert point.byte_count == 3
    assert point.until_ms <= history.now_ms() + 1000 * limits.undo_heard_s_max
    history.hear_points(
        UndoPoint(b"%d" % (number // 100), number, endless, 1) for number in range(2000)
    )
    counts = [len(some) for some in history.points.values()]
    assert (max(counts), sum(counts)) == (limits.undo_points_per_table_max, limits.undo_points_max)
