"""Whether an incremental backup may continue from the position of an earlier one."""

import asyncio
import shutil
from pathlib import Path

import pytest

from regatta.base import limits
from regatta.base.errors import FailedPrecondition
from regatta.cluster.replica.retention import LogBounds
from regatta.pb.replication_pb2 import SnapshotChunk
from regatta.tables.engine import Engine
from regatta_client import backup_files
from testing.waiting import wait_until_async
from tests.unit.cluster.replica.nodes import TABLE, engine_in, put, write
from tests.unit.tables.backups.streams import backup

NO_LOG = LogBounds(kept_bytes=1, bytes_max=1, entries_min=1, entries_kept=0)


async def end_of_backup(engine: Engine, since: SnapshotChunk | None = None) -> SnapshotChunk:
    position = {"since_index": since.index, "incarnation": since.incarnation} if since else {}
    return (await backup(engine, **position))[-1]


async def run_once(
    directory: Path, keys: bytes = b"", bounds: LogBounds | None = None
) -> SnapshotChunk:
    """Start a node, write keys, and return the end of a backup."""
    async with engine_in(directory, log_bounds=bounds) as engine:
        for key in keys:
            await write(engine, put(bytes([key])))
        if bounds:
            await compact_whole_log(engine)
        return await end_of_backup(engine)


async def compact_whole_log(engine: Engine) -> None:
    replica = engine.tables.intact[TABLE]
    await engine.catch_up(TABLE)
    for _ in range(3):
        await write(engine, put(b"key"), table=b"other")
    await wait_until_async(lambda: replica.log.compacted_index == replica.done, "the compaction")


def test_backup_continues_across_restarts(tmp_path: Path) -> None:
    async def run() -> None:
        first, second = await run_once(tmp_path, b"a"), await run_once(tmp_path)
        await run_once(tmp_path, b"b")
        async with engine_in(tmp_path) as engine:
            for since in first, second:
                end = await end_of_backup(engine, since)
                assert (end.key_count, end.is_continuation_verified) == (2, True)

    asyncio.run(run())


@pytest.mark.parametrize(
    ("lost", "later"),
    [
        ([b"b"], [b"c"]),
        ([b"b"], [b"cd"]),
        ([b"bc"], [b"d"]),
        ([b"b", b""], [b"c", b"d"]),  # both have the same empty entry at the position
        ([b"b"], [b"", b"c"]),
        ([b"", b""], [b"c"]),
    ],
)
@pytest.mark.parametrize("bounds", [None, NO_LOG], ids=["log", "no log"])
@pytest.mark.usefixtures("small_journal")
@pytest.mark.quick_cases(2)
def test_backup_does_not_continue_on_a_copy_of_the_directories(
    tmp_path: Path, lost: list[bytes], later: list[bytes], bounds: LogBounds | None
) -> None:
    async def run() -> None:
        original, copy = tmp_path / "original", tmp_path / "copy"
        await run_once(original, b"a")
        shutil.copytree(original, copy)
        since = [await run_once(original, keys, bounds) for keys in lost][-1]
        for keys in later:
            await run_once(copy, keys, bounds)
        async with engine_in(copy) as engine:
            with pytest.raises(FailedPrecondition, match="take a full backup"):
                await end_of_backup(engine, since)

    asyncio.run(run())


def test_idle_table_needs_no_log_to_continue(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path, log_bounds=NO_LOG) as engine:
            await write(engine, put(b"a"))
            since = await end_of_backup(engine)
            await compact_whole_log(engine)
            for _ in range(2):
                assert (since := await end_of_backup(engine, since)).is_continuation_verified

    asyncio.run(run())


def test_position_without_fingerprint_is_not_continued(tmp_path: Path) -> None:
    async def run() -> None:
        since = await run_once(tmp_path, b"a")
        since.incarnation = since.incarnation[:16]
        async with engine_in(tmp_path) as engine:
            with pytest.raises(FailedPrecondition, match="cannot be verified"):
                await end_of_backup(engine, since)

    asyncio.run(run())


def test_client_and_node_agree_on_the_revisions_that_a_promotion_skips() -> None:
    assert backup_files.revision_block == limits.lost_writes_max
