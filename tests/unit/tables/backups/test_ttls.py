"""Backups of keys with TTLs, taken while the keys change and expire."""

import asyncio
from pathlib import Path
from random import Random

import pytest

from regatta.base import limits
from regatta.base.errors import FailedPrecondition
from regatta.cli.backup_files.go_format import records, rewrite_for_go_regatta
from regatta.pb.maintenance_pb2 import BackupRequest, RestoreInfo
from regatta.pb.mvcc_pb2 import Command, KeyValue
from regatta.pb.replication_pb2 import SnapshotChunk
from regatta.tables.backups.restoring import restore
from regatta.tables.backups.taking import take
from regatta.tables.engine import Engine
from tests.unit.cluster.replica.nodes import TABLE, engine_in, put, write
from tests.unit.cluster.replica.ttls import FUTURE_MS, content_of, write_at_random
from tests.unit.tables.backups.streams import backup, messages

DAY_MS = 86_400_000


async def backup_while_writing(
    engine: Engine, random: Random, **since: object
) -> tuple[list[SnapshotChunk], list[KeyValue]]:
    """Take a backup with writes between its chunks; return it and the table's matching state."""
    request = BackupRequest(table=TABLE, **since)  # type: ignore[arg-type]
    chunks, states = [], {}
    async for chunk in take(engine, request):
        content = content_of(engine)
        states[content.index] = content.pairs
        chunks.append(chunk)
        await write_at_random(engine, random, 10)
    return chunks, states[chunks[-1].index]


def without_revisions(pairs: list[KeyValue]) -> list[tuple[bytes, bytes, int]]:
    """Return the fields of key-value pairs that a restore preserves."""
    return [(pair.key, pair.value, pair.deadline_ms) for pair in pairs]


def chunks_of_one_pair(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "backup_chunk_bytes", 1)
    monkeypatch.setattr(limits, "backup_chunks_together", 1)


@pytest.mark.parametrize("seed", range(8))
@pytest.mark.quick_cases(2)
def test_restored_table_keeps_expiry_times(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, seed: int
) -> None:
    chunks_of_one_pair(monkeypatch)
    random = Random(seed)

    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            await write_at_random(engine, random, 50)
            chunks, expected = await backup_while_writing(engine, random)
            for _ in range(3):  # a full backup, then incremental ones
                found = await restored(engine, chunks, len(expected))
                assert found == without_revisions(expected)
                moment = {"since_index": chunks[-1].index, "incarnation": chunks[-1].incarnation}
                more, expected = await backup_while_writing(engine, random, **moment)
                chunks += more

    asyncio.run(run())


async def restored(
    engine: Engine, chunks: list[SnapshotChunk], key_count: int, **options: object
) -> list[tuple[bytes, bytes, int]]:
    """Restore a backup into another table, and return that table's contents."""
    info = RestoreInfo(table=b"restored", key_count=key_count, **options)  # type: ignore[arg-type]
    await restore(engine, info, messages(chunks), "")
    return without_revisions(content_of(engine, b"restored").pairs)


def test_expiry_times_shift_by_age_of_backup(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            await write(engine, put(b"stays"))
            now_ms = engine.time_ms()
            ends = KeyValue(key=b"ends", value=b"1", deadline_ms=now_ms + 5000)
            await write(engine, Command(kv=ends))
            chunks = await backup(engine)
            begun_ms = engine.time_ms()
            assert now_ms <= chunks[-1].taken_ms <= begun_ms
            found = await restored(engine, chunks, 2, taken_ms=now_ms - DAY_MS)
            passed_ms = [found[0][2] - ends.deadline_ms, found[1][2]]
            assert passed_ms[0] >= DAY_MS + begun_ms - now_ms  # test_shifting has the upper bound
            assert passed_ms[1] == 0
            # A backup with a future timestamp, from a wrong clock, shifts no expiry times.
            found = await restored(engine, chunks, 2, taken_ms=now_ms + DAY_MS)
            assert found == without_revisions([ends, KeyValue(key=b"stays", value=b"value")])

    asyncio.run(run())


def test_restore_with_ttls_is_rejected_if_members_lack_support(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            monkeypatch.setattr(engine.peers, "all_have", lambda _: False)
            await write(engine, put(b"stays"))
            plain = await backup(engine)
            await write(engine, Command(kv=KeyValue(key=b"ends", deadline_ms=FUTURE_MS)))
            ending = await backup(engine)
            assert ending[-1].taken_ms == 0
            assert len(await restored(engine, plain, 1, taken_ms=1)) == 1
            with pytest.raises(FailedPrecondition, match="older version"):
                await restored(engine, ending, 2, taken_ms=1)

    asyncio.run(run())


@pytest.mark.parametrize("seed", range(4))
@pytest.mark.quick_cases(1)
def test_backup_for_go_regatta_drops_expiry_times(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, seed: int
) -> None:
    chunks_of_one_pair(monkeypatch)
    random, path = Random(seed), tmp_path / "table.bak"

    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            await write_at_random(engine, random, 50)
            chunks, expected = await backup_while_writing(engine, random)
            path.write_bytes(b"".join(chunk.data for chunk in chunks))
            rewrite_for_go_regatta(path)
            found = {}
            for _, command in records(path):
                assert command.type == Command.PUT
                assert command.kv.deadline_ms == 0
                found[command.kv.key] = command.kv.value
            assert found == {pair.key: pair.value for pair in expected}

    asyncio.run(run())
