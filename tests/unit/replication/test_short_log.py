"""A copy in chunks ends even if more is written between two chunks than the log retains."""

import asyncio
from contextlib import asynccontextmanager

import pytest

from regatta.base import limits
from regatta.cluster.replica.retention import LogBounds
from regatta.pb.peer_pb2 import ChunkRequest, ChunkResponse
from regatta.replication.throttle import Throttle
from regatta.tables.snapshots.chunks import index_of
from testing.waiting import wait_until_async
from tests.unit.cluster.replica.nodes import TABLE, engine_in, pairs, put, write
from tests.unit.replication.link import Link

SHORT_LOG = LogBounds(kept_bytes=1, entries_min=2, entries_kept=1)


@pytest.fixture(autouse=True)
def small_limits(monkeypatch):
    monkeypatch.setattr(limits, "checkpoint_interval_s", 0.01)
    monkeypatch.setattr(limits, "follower_chunk_bytes", 1000)
    monkeypatch.setattr(limits, "backup_chunk_bytes", 1000)


async def outrun_log(engine):
    for _ in range(4):
        await write(engine, put(b"busy"))
    await wait_until_async(lambda: not engine._driver.handler.compactor.is_busy, "the compaction")


@asynccontextmanager
async def leader_in(directory):
    """Yield an engine with a few chunks, and check at the end that no hold remains."""
    async with engine_in(directory, log_bounds=SHORT_LOG) as engine:
        await write(engine, *(put(b"%d" % number, bytes(1000)) for number in range(4)))
        yield engine
        replica = engine.tables.intact[TABLE]
        applied = replica.done
        await outrun_log(engine)
        assert replica.log.compacted_index >= applied


def test_snapshot_transfer_keeps_its_entries(tmp_path):
    async def main():
        async with leader_in(tmp_path) as engine:
            with engine.snapshot() as snapshot:
                table = snapshot.find(TABLE)
            # Only the chunks of a backup have a size that a test can lower.
            request = ChunkRequest(group=table.group, table=TABLE, for_backup=True)
            for last_key in (b"0", b"1", b"z", None):
                response = ChunkResponse.FromString(
                    await engine.peers.respond(request.SerializeToString())
                )
                assert (bool(response.chunk), response.is_last) == (True, last_key is None)
                request.index, request.incarnation = index_of(response.chunk), table.incarnation
                request.last_key = last_key or b""
                await outrun_log(engine)

    asyncio.run(main())


def test_full_copy_keeps_its_entries(tmp_path):
    class Busy(Throttle):
        chunk_count = 0

        async def wait_for_copy(self):
            self.chunk_count += 1
            await outrun_log(self.engine)

    async def main():
        async with leader_in(tmp_path / "1") as leader, engine_in(tmp_path / "2") as follower:
            await follower.cluster_id()
            await follower.tables.create_followed(TABLE, 0)
            throttle = Busy(0)
            throttle.engine = leader
            await Link(leader, follower, await leader.cluster_id()).copy(throttle)
            assert throttle.chunk_count > 2
            assert pairs(follower) == pairs(leader)

    asyncio.run(main())
