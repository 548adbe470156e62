"""With many tables, a node works in bounded batches and never on all tables at once."""

import asyncio
import gc
import sys
from collections.abc import Callable, Coroutine
from pathlib import Path
from typing import Any

import pytest

from regatta.base import limits
from regatta.base.errors import ResourceExhausted
from regatta.cluster.replica import ready as ready_module
from regatta.cluster.replica.compaction import Compactor
from regatta.cluster.replica.replica import Replica
from regatta.storage.disk_reserve import DiskReserve
from regatta.tables.engine import Engine
from regatta.tables.kv.table_limit import TableLimit
from testing.waiting import wait_until_async
from tests.unit.cluster.replica.interpreted import interpret
from tests.unit.cluster.replica.nodes import apply_batch, engine_in, pairs, propose, put, write

TABLE_COUNT = 2 * limits.slice_groups_max + 20


async def make_tables(engine: Engine, count: int = TABLE_COUNT) -> list[Replica]:
    return list(
        await asyncio.gather(*[engine.tables.for_write(b"table %d" % i) for i in range(count)])
    )


def run(directory: Path, work: Callable[[Engine], Coroutine[Any, Any, None]]) -> None:
    async def within() -> None:
        async with engine_in(directory) as engine:
            await work(engine)

    asyncio.run(within())


class Slices:
    """Counts the groups that *inner* is called for within each call of *outer*."""

    def __init__(
        self, monkeypatch: pytest.MonkeyPatch, outer: Callable[..., Any], inner: Callable[..., Any]
    ) -> None:
        self.lengths: list[int] = []
        self._inside = False
        self._seen: set[int] = set()

        def begin_counted(owner: Any) -> Any:
            self.lengths.append(0)
            self._inside = True
            self._seen.clear()
            try:
                return outer(owner)
            finally:
                self._inside = False

        def counted(owner: Any, group: Any, *arguments: Any, **named: Any) -> Any:
            if self._inside and id(group) not in self._seen:
                self._seen.add(id(group))
                self.lengths[-1] += 1
            return inner(owner, group, *arguments, **named)

        for method, replacement in ((outer, begin_counted), (inner, counted)):
            class_name, name = method.__qualname__.split(".")
            owner = getattr(sys.modules[method.__module__], class_name)
            monkeypatch.setattr(owner, name, replacement)


# The table limit.


def test_node_over_table_limit_works_but_rejects_new_tables(
    tmp_path: Path,
) -> None:
    async def more() -> None:
        async with engine_in(tmp_path, table_limit=TableLimit(tables_max=3)) as engine:
            with pytest.raises(ResourceExhausted, match=r"--tables\.max"):
                await engine.tables.for_write(b"new")
            for i in range(5):
                await write(engine, put(b"key", b"again"), table=b"table %d" % i)
            # The limit does not apply to a topic's table.
            await apply_batch(engine, b"topic", put(b"key").SerializeToString())
            assert pairs(engine, b"table 4") == {b"key": b"again"}
            assert len(engine.tables) == 6

    async def make() -> None:
        async with engine_in(tmp_path) as engine:
            for i in range(5):
                await write(engine, put(b"key"), table=b"table %d" % i)

    asyncio.run(make())
    asyncio.run(more())


def test_tables_being_created_count_towards_limit(tmp_path: Path) -> None:
    async def within() -> None:
        async with engine_in(tmp_path, table_limit=TableLimit(tables_max=10)) as engine:
            made = await asyncio.gather(
                *[engine.tables.for_write(b"%d" % i) for i in range(30)], return_exceptions=True
            )
            assert [isinstance(one, Replica) for one in made] == [True] * 10 + [False] * 20
            assert {type(one) for one in made} == {Replica, ResourceExhausted}
            assert len(engine.tables) == 10
            assert len(engine.snapshot().groups()) == 11

    asyncio.run(within())


# Batch sizes.


def test_each_pass_handles_limited_number_of_groups(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    handler = interpret(monkeypatch)[1].ReadyHandler

    async def work(engine: Engine) -> None:
        groups = await make_tables(engine)
        turns = Slices(monkeypatch, handler.run, handler._carry_out)
        written = Slices(monkeypatch, handler._take_appended, handler._deliver)
        applied = Slices(monkeypatch, handler._take_applied, handler._acknowledge)
        await asyncio.gather(*[propose(engine, group, put(b"key")) for group in groups])
        for slices in (turns, written, applied):
            assert max(slices.lengths) <= limits.slice_groups_max
            assert sum(slices.lengths) >= len(groups)
        for i in range(len(groups)):
            assert pairs(engine, b"table %d" % i) == {b"key": b"value"}

    run(tmp_path, work)


def test_reset_processes_tables_in_batches(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    driver_class = interpret(monkeypatch)[2].Driver

    async def work(engine: Engine) -> None:
        groups = await make_tables(engine)
        await asyncio.gather(*[propose(engine, group, put(b"key")) for group in groups])
        most = 0
        inner = driver_class.propose

        def counted(driver: Any, *arguments: Any, **named: Any) -> Any:
            nonlocal most
            made = inner(driver, *arguments, **named)
            most = max(most, driver.backlog.count)
            return made

        monkeypatch.setattr(driver_class, "propose", counted)
        monkeypatch.setattr(limits, "reset_tables_together_max", 50)
        await asyncio.gather(*[engine.empty_all_tables() for _ in range(3)])
        assert most == 50
        assert all(state.key_count == 0 for state in engine.snapshot().groups())

    run(tmp_path, work)


def test_deadline_check_visits_only_groups_with_pending_writes(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def work(engine: Engine) -> None:
        groups = await make_tables(engine)
        looked_at: list[object] = []

        def check_deadlines(waiting: object, _time_ns: int) -> int:
            looked_at.append(waiting)
            return 1 if len(looked_at) <= 2 else 0

        monkeypatch.setattr(ready_module, "check_deadlines", check_deadlines)
        driver = engine._driver
        driver.schedule_with_deadlines(groups[7])
        await wait_until_async(lambda: driver._deadline_timer is None)
        # Two checks, since a write remained after the first. Each visits `proposed` and `pending`.
        assert len(looked_at) == 4
        assert driver._with_deadlines == {}

    run(tmp_path, work)


def test_log_sweep_compacts_in_batches(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    driver_class = interpret(monkeypatch)[2].Driver

    async def work(engine: Engine) -> None:
        groups = await make_tables(engine)
        driver = engine._driver
        await asyncio.gather(*[propose(engine, group, put(b"key")) for group in groups])
        # A write that is applied ahead is acknowledged before Raft counts it as applied.
        await wait_until_async(lambda: all(group.applied == group.done for group in groups))
        sweeps = Slices(monkeypatch, driver_class._sweep, Compactor.compact)
        monkeypatch.setattr(DiskReserve, "reserve", lambda *sizes, adds_data=True: False)
        driver.admission.disk_reserve.log.short = True
        for _ in range(5):  # several rejected writes trigger only one sweep
            with pytest.raises(ResourceExhausted):
                propose(engine, groups[0], put(b"more"))
        await wait_until_async(
            lambda: not any(group.log.compacted_index < group.applied for group in groups)
        )
        monkeypatch.undo()
        assert max(sweeps.lengths) <= limits.slice_groups_max
        assert sum(sweeps.lengths) == len(driver.handler.replicas)

    run(tmp_path, work)


def test_writes_leave_no_new_gc_tracked_objects(tmp_path: Path) -> None:
    async def work(engine: Engine) -> None:
        groups = await make_tables(engine)

        async def write_all() -> int:
            """Write to each group, and return the number of objects that the GC tracks."""
            await asyncio.gather(*[propose(engine, group, put(b"key")) for group in groups])
            await asyncio.sleep(0)
            gc.collect()
            return len(gc.get_objects())

        # The trimmer replaces its objects on its own schedule, whether or not there are writes.
        await engine.history.close()
        await write_all()
        gc.freeze()
        try:
            assert await write_all() < len(groups)
        finally:
            gc.unfreeze()

    run(tmp_path, work)


def test_startup_checks_each_group_only_few_times(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def make(engine: Engine) -> None:
        await make_tables(engine)

    run(tmp_path, make)
    looks = 0
    replica = interpret(monkeypatch)[0].Replica
    is_recovered = replica.is_recovered.fget

    def counted(group: Replica) -> bool:
        nonlocal looks
        looks += 1
        return bool(is_recovered(group))

    monkeypatch.setattr(replica, "is_recovered", property(counted))

    async def nothing(engine: Engine) -> None:
        assert len(engine.tables) == TABLE_COUNT

    run(tmp_path, nothing)
    # Each group is checked once when it has recovered, and one group after every event.
    assert looks < 3 * TABLE_COUNT
