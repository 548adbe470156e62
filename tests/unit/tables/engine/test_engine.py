"""The engine: table creation, damage at startup, Kafka batches and read snapshots."""

import asyncio
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from regatta.base import limits
from regatta.base.errors import Aborted, DataLoss, InvalidArgument, ResourceExhausted
from regatta.cluster.replica.retention import LogBounds
from regatta.cluster.replica.table_commands import upstream_command
from regatta.pb.mvcc_pb2 import Command, KeyValue
from regatta.pb.regatta_pb2 import RangeRequest
from regatta.storage import Position
from regatta.storage.disk_reserve import DiskReserve
from regatta.storage.table_meta import Upstream
from regatta.tables.engine import META_GROUP
from testing.waiting import TIMEOUT_S, wait_until_async
from tests.unit.cluster.replica.nodes import TABLE, apply_batch, engine_in, pairs, put, write
from tests.unit.storage.storage import damage
from tests.unit.storage.trees import PAGE, Trees, put_bytes


def test_first_write_creates_table(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            assert engine.snapshot().find(b"new") is None
            await write(engine, put(b"key"), table=b"new")
            assert pairs(engine, b"new") == {b"key": b"value"}

    asyncio.run(run())


def test_table_demoted_after_last_checkpoint_is_followed(tmp_path: Path) -> None:
    upstream = Upstream(bytes(16), 1, has_diverged=True, was_own=True)

    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            await write(engine, put(b"key"))
        shutil.copytree(tmp_path / "data", tmp_path / "checkpoint")
        async with engine_in(tmp_path) as engine:
            await write(engine, upstream_command(Command.SET_UPSTREAM, upstream))
        shutil.rmtree(tmp_path / "data")
        (tmp_path / "checkpoint").rename(tmp_path / "data")
        async with engine_in(tmp_path) as engine:
            assert engine.tables.followed == {b"table"}

    asyncio.run(run())


def test_concurrent_writers_to_new_table_get_same_group(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            groups = await asyncio.gather(*[engine.tables.for_write(b"new") for _ in range(50)])
            assert len({group.id for group in groups}) == 1
            assert len([state for state in engine.snapshot().groups() if state.name]) == 1

    asyncio.run(run())


def test_cancelled_request_does_not_stop_table_creation(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            first = asyncio.ensure_future(engine.tables.for_write(b"new"))
            second = asyncio.ensure_future(engine.tables.for_write(b"new"))
            await asyncio.sleep(0)
            first.cancel()
            group = await second
            assert first.cancelled()
            assert await engine.tables.for_write(b"new") is group

    asyncio.run(run())


@pytest.mark.parametrize("name", [b"a/b", b"a\0", b"\x1f", b"\x7f", b"n" * 256])
def test_invalid_table_name_is_rejected_and_creates_nothing(tmp_path: Path, name: bytes) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            with pytest.raises(InvalidArgument, match="table must"):
                await engine.tables.for_write(name)
            assert [group.group for group in engine.snapshot().groups()] == [META_GROUP]

    asyncio.run(run())


@pytest.mark.parametrize("name", [b"n", b"n" * 255, "größe".encode(), b"\xff\xfe", b" "])
@pytest.mark.quick_cases(1)
def test_unusual_table_names_survive_restart(tmp_path: Path, name: bytes) -> None:
    async def run(value: bytes) -> None:
        async with engine_in(tmp_path) as engine:
            await write(engine, put(value, value), table=name)

    async def read() -> dict[bytes, bytes]:
        async with engine_in(tmp_path) as engine:
            return pairs(engine, name)

    asyncio.run(run(b"1"))
    asyncio.run(run(b"2"))
    assert asyncio.run(read()) == {b"1": b"1", b"2": b"2"}


def spoil_free_list(file: Path) -> None:
    """Corrupt the free list, so that a node offset points outside its page."""
    page = Trees(file).leaves[b"free"][0]
    put_bytes(file, page * PAGE + 16, b"\xff\xff")


async def refill(path: Path, count: int) -> None:
    """Start an engine, overwrite the test keys, and check the key count and the scrub."""
    async with engine_in(path) as engine:
        await write(engine, *[put(b"%d" % number) for number in range(50)])
        assert len(pairs(engine)) == count
        await wait_until_async(lambda: engine.scrubber.figures.rounds)
        assert not len(engine.tables.damaged)


def test_damaged_free_list_is_repaired_at_next_start(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(limits, "scrub_round_s_min", 0.0)

    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            for number in range(50):
                await write(engine, put(b"%d" % number))
            # A checkpoint moves the free list to another page, and would leave the damage behind.
            storage = engine._driver.storage
            await wait_until_async(
                lambda: storage.checkpointer.durable == storage.machine.committed
            )
            spoil_free_list(tmp_path / "data" / "data.mdb")
            await wait_until_async(lambda: len(engine.tables.damaged))
            with pytest.raises(DataLoss):
                await write(engine, put(b"key"))
        await refill(tmp_path, 50)

    asyncio.run(run())


START = """
import asyncio, sys
from pathlib import Path
from tests.unit.cluster.replica.nodes import engine_in

async def run():
    async with engine_in(Path(sys.argv[1])):
        pass

asyncio.run(run())
"""


def failed_start(path: Path) -> str:
    """Start an engine in a subprocess, and return its stderr."""
    start = [sys.executable, "-c", START, str(path)]
    return subprocess.run(start, capture_output=True, text=True, check=False).stderr


@pytest.mark.parametrize("which", ["log", "data"])
@pytest.mark.quick_cases(1)
def test_damaged_free_list_fails_only_one_start(tmp_path: Path, which: str) -> None:
    asyncio.run(refill(tmp_path, 50))
    spoil_free_list(tmp_path / which / "data.mdb")
    assert "StartError: a write failed" in failed_start(tmp_path)
    asyncio.run(refill(tmp_path, 50))


@pytest.mark.long
def test_start_reports_damaged_catalogue(tmp_path: Path) -> None:
    asyncio.run(refill(tmp_path, 50))
    damage(tmp_path / "data", TABLE)
    assert "StartError: the catalogue in" in failed_start(tmp_path)


def test_damaged_applied_entry_is_compacted_like_others(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(limits, "log_recent_bytes_max", 0)

    async def run() -> None:
        async with engine_in(tmp_path, log_bounds=LogBounds(0, 0, 32, 10)) as engine:
            for number in range(30):
                await write(engine, put(b"%03d" % number, b"VALUE-%03d" % number))
            # Damage the last entry that the next compaction will remove.
            file = tmp_path / "log" / "data.mdb"
            for found in re.finditer(b"VALUE-020", file.read_bytes()):
                put_bytes(file, found.start(), b"?")
            async with asyncio.timeout(TIMEOUT_S):
                while (await engine.tables.for_write(TABLE)).log.first_index() == 1:
                    await write(engine, put(b"key"))

    asyncio.run(run())


def test_emptying_all_tables_does_not_delete_them(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            for name in (b"a", b"b"):
                await write(engine, put(b"key"), table=name)
            await engine.empty_all_tables()
            assert pairs(engine, b"a") == pairs(engine, b"b") == {}
            await write(engine, put(b"after"), table=b"a")
            assert pairs(engine, b"a") == {b"after": b"value"}

    asyncio.run(run())


def batch(previous: int, next_offset: int, *keys: bytes) -> bytes:
    """Return a command with records of one partition."""
    puts = Command(type=Command.PUT_BATCH, batch=[KeyValue(key=key) for key in keys])
    source = Command.Source(topic="table", previous=previous, next=next_offset, topic_id=b"id")
    one = Command(type=Command.SEQUENCE, sequence=[puts], source=source)
    return Command(type=Command.SEQUENCE, sequence=[one]).SerializeToString()


def test_kafka_batches_create_table_and_advance_position(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            assert engine.positions(b"table") == []
            in_flight = [batch(n, n + 1, b"%d" % n) for n in range(20)]
            await asyncio.gather(*[apply_batch(engine, b"table", one) for one in in_flight])
            assert engine.positions(b"table") == [Position("table", 0, 20, 20, 0, b"id")]
            assert sorted(pairs(engine)) == sorted(b"%d" % n for n in range(20))

    async def read() -> list[Position]:
        async with engine_in(tmp_path) as engine:
            return await asyncio.to_thread(engine.positions, b"table")

    asyncio.run(run())
    assert asyncio.run(read()) == [Position("table", 0, 20, 20, 0, b"id")]


def test_out_of_order_batch_is_aborted(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            await apply_batch(engine, b"table", batch(0, 1, b"first"))
            outcomes = await asyncio.gather(
                apply_batch(engine, b"table", batch(0, 1, b"again")),
                apply_batch(engine, b"table", batch(1, 2, b"second")),
                apply_batch(engine, b"table", batch(5, 6, b"early")),
                return_exceptions=True,
            )
            assert [type(outcome) for outcome in outcomes] == [Aborted, type(None), Aborted]
            assert str(outcomes[0]) == "another batch came first"
            assert sorted(pairs(engine)) == [b"first", b"second"]

    asyncio.run(run())


def test_emptying_table_resets_kafka_positions(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            await apply_batch(engine, b"table", batch(0, 9, b"key"))
            await engine.empty_all_tables()
            assert engine.positions(b"table") == []
            with pytest.raises(Aborted):
                await apply_batch(engine, b"table", batch(9, 10, b"next"))
            await apply_batch(engine, b"table", batch(0, 9, b"key"))
            assert pairs(engine) == {b"key": b""}

    asyncio.run(run())


def test_batch_with_invalid_table_name_is_rejected(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            with pytest.raises(InvalidArgument, match="table must"):
                await apply_batch(engine, b"a/b", batch(0, 1, b"key"))

    asyncio.run(run())


def test_batch_needs_free_disk_space(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            await apply_batch(engine, b"table", batch(0, 1, b"key"))
            with monkeypatch.context() as patch:
                patch.setattr(DiskReserve, "reserve", lambda *_, adds_data=True: False)
                with pytest.raises(ResourceExhausted):
                    await apply_batch(engine, b"table", batch(1, 2, b"more"))
            await apply_batch(engine, b"table", batch(1, 2, b"more"))
            assert [position.next for position in engine.positions(b"table")] == [2]

    asyncio.run(run())


def test_read_snapshot_does_not_see_later_writes(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            await write(engine, *[put(b"%d" % i) for i in range(2000)])
            snapshot = engine.snapshot()
            state = snapshot.find(b"table")
            assert state is not None
            scan = snapshot.scan(state.table_id, RangeRequest(key=b"\0", range_end=b"\0"))
            del snapshot  # the scan keeps it open
            assert not scan.step()
            await write(engine, *[put(b"%d" % i, b"changed") for i in range(2000)])
            await engine.empty_all_tables()
            scan.finish_page()
            page, count, more = scan.take_page()
            assert (count, more) == (2000, False)
            assert b"changed" not in page

    asyncio.run(run())
