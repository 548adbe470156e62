"""A restored table continues above every revision that the backup's cluster has issued."""

import asyncio
from pathlib import Path

import pytest

from regatta.base import limits
from regatta.base.errors import FailedPrecondition, InvalidArgument
from regatta.pb.maintenance_pb2 import RestoreInfo, RestoreMessage
from regatta.pb.members_pb2 import ADDED_TTLS, REVISION_FLOORS, SHORT_REVISIONS
from regatta.storage.revision_floors import LONG_CLOCK, REVISION_BLOCK, SHORT_CLOCK
from regatta.tables.backups.restored_revisions import raise_new_tables
from regatta.tables.backups.restoring import restore
from regatta.tables.engine import Engine
from regatta.tables.history.revisions import newest_revision
from testing import virtual_time
from tests.unit.cluster.replica.nodes import TABLE, engine_in, propose, put
from tests.unit.cluster.replica.ttls import FUTURE_MS, content_of
from tests.unit.storage.random_commands import add_ttl
from tests.unit.tables.backups.streams import backup, messages, put_back, with_end

AHEAD = limits.raised_revision_max  # a revision that is ahead of the clock


async def token(engine: Engine, table: bytes = TABLE, key: bytes = b"lock") -> int:
    """Write a key after a short delay, and return its revision."""
    await asyncio.sleep(0.01)
    return (await propose(engine, await engine.tables.for_write(table), put(key))).revision


def revision_of(engine: Engine) -> int:
    with engine.snapshot() as snapshot:
        return newest_revision(snapshot.find(TABLE, hidden=True))


@pytest.mark.parametrize(
    "begin", [1, 3 * REVISION_BLOCK, 10**14, AHEAD], ids=["new", "promoted", "long", "ahead"]
)
@pytest.mark.parametrize("target", ["missing", "lower", "deleted"])
@pytest.mark.quick_cases(2)
def test_each_restore_continues_above_all_earlier_clusters(
    tmp_path: Path, begin: int, target: str
) -> None:
    async def run() -> None:
        async with engine_in(tmp_path / "lost") as lost:
            await token(lost)
            chunks = await backup(lost)
            await token(lost, key=b"other")
            chunks += await backup(lost, **moment_of(chunks))
            if begin > 1:
                await lost.tables.raise_revision(TABLE, begin)
                chunks = await backup(lost)
            last = max([await token(lost) for _ in range(20)])  # not in the backup
        for name in "first", "second":
            async with engine_in(tmp_path / name) as engine:
                if target != "missing":
                    await token(engine)
                if target == "deleted":
                    await engine.tables.delete(TABLE)
                await asyncio.sleep(1)
                response = await restore(engine, RestoreInfo(table=TABLE), messages(chunks), "")
                pairs = content_of(engine).pairs
                assert len(pairs) == 2
                for pair in pairs:
                    assert last < pair.create_revision <= pair.mod_revision <= response.index
                assert await token(engine, b"not in the backup") > last
                last = max([await token(engine) for _ in range(20)])
                assert response.index + 20 == last < (10**14 if begin < 10**14 else 2**53)

    virtual_time.run(run())


def moment_of(chunks: list) -> dict[str, object]:
    return {"since_index": chunks[-1].index, "incarnation": chunks[-1].incarnation}


def test_repeated_restores_do_not_run_ahead_of_clock(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            for _ in range(5):
                before = await token(engine)
                await asyncio.sleep(1)
                await put_back(engine, await backup(engine))
                assert before < revision_of(engine) <= SHORT_CLOCK.now()

    virtual_time.run(run())


def test_backups_of_restored_table_use_its_revisions(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            await token(engine)
            await put_back(engine, await backup(engine))
            chunks = await backup(engine)
            assert chunks[-1].index == revision_of(engine)
            revision = await token(engine, key=b"other")
            chunks += await backup(engine, **moment_of(chunks))
            assert chunks[-1].index == revision
            for floor in revision + 2, AHEAD:
                await engine.tables.raise_revision(TABLE, floor)
                with pytest.raises(FailedPrecondition, match="take a full backup"):
                    await backup(engine, **moment_of(chunks))
            assert await put_back(engine, chunks) == 2

    virtual_time.run(run())


@pytest.mark.parametrize("begin", [1, 3 * REVISION_BLOCK, AHEAD])
def test_resumed_restore_keeps_floor_from_start_of_backup(tmp_path: Path, begin: int) -> None:
    async def run() -> None:
        async with engine_in(tmp_path / "lost") as lost:
            await token(lost)
            await lost.tables.raise_revision(TABLE, begin)
            chunks = await backup(lost)
        info = RestoreInfo(table=TABLE, id=bytes(16))
        async with engine_in(tmp_path / "new") as engine:
            with pytest.raises(InvalidArgument, match="chunk expected"):
                await restore(engine, info, with_end(chunks, RestoreMessage()), "")
            assert revision_of(engine) < 100  # an unfinished restore leaves the table alone
        async with engine_in(tmp_path / "new") as engine:
            asked = RestoreInfo(table=TABLE, id=info.id, asks=True)
            info.position = (await restore(engine, asked, messages([]), "")).position
            response = await restore(engine, info, messages([]), "")
            assert (response.key_count, response.index) == (1, revision_of(engine))
            assert await token(engine) > max(begin, REVISION_BLOCK)
            assert await token(engine, b"not in the backup") > max(begin, REVISION_BLOCK)
            assert (response.index < 10**14) == (begin < 10**14)

    virtual_time.run(run())


@pytest.mark.parametrize("ahead_ms", [86_400_000, 1 << 62])
def test_backup_with_future_timestamp_sets_bounded_floor(tmp_path: Path, ahead_ms: int) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            await token(engine)
            taken_ms = engine.time_ms() + ahead_ms
            await put_back(engine, await backup(engine), taken_ms=taken_ms)
            assert revision_of(engine) == min(SHORT_CLOCK.at(taken_ms), limits.revision_floor_max)

    virtual_time.run(run())


def test_older_members_get_neither_floors_nor_added_ttls(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            await token(engine)
            full = await backup(engine)
            await propose(engine, engine.tables.intact[TABLE], add_ttl(b"lock", FUTURE_MS))
            incremental = full + await backup(engine, **moment_of(full))
            missing = ADDED_TTLS | REVISION_FLOORS
            monkeypatch.setattr(engine.peers, "all_have", lambda feature: not feature & missing)
            with pytest.raises(FailedPrecondition, match="adds a TTL"):
                await put_back(engine, incremental)
            await put_back(engine, full)
            assert revision_of(engine) < 100
            assert "may be lower than before its backup" in caplog.text

    virtual_time.run(run())


def test_backup_that_version_0_8_may_have_restored_keeps_long_revisions(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def run() -> None:
        async with engine_in(tmp_path / "lost") as lost:
            await token(lost)
            with monkeypatch.context() as patched:
                patched.setattr(lost.peers, "all_have", lambda one: one != SHORT_REVISIONS)
                chunks = await backup(lost)
            assert chunks[-1].highest_revision == 0
            chain = chunks + await backup(lost, **moment_of(chunks))
        async with engine_in(tmp_path / "first") as engine:
            issued = LONG_CLOCK.now()
            await put_back(engine, chunks)
            assert await token(engine) > issued
        # A later run has shown that the cluster never got them.
        async with engine_in(tmp_path / "second") as engine:
            stated = {"highest_revision": chain[-1].highest_revision}
            await put_back(engine, chain, **stated, highest_ms=chain[-1].taken_ms)
            assert REVISION_BLOCK < await token(engine) < 10**14

    virtual_time.run(run())


def test_table_that_may_have_been_created_again_keeps_long_revisions(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path / "lost") as lost:
            await token(lost)
            await raise_new_tables(lost, LONG_CLOCK.now())
            chunks = await backup(lost)
            await lost.tables.delete(TABLE)
            last = await token(lost)
        async with engine_in(tmp_path / "new") as engine:
            await asyncio.sleep(1)
            await put_back(engine, chunks)
            assert await token(engine) > last > 10**15

    virtual_time.run(run())
