"""What counts against the rate at which a node sends chunks."""

import asyncio

import pytest

from regatta.base import limits
from regatta.pb.mvcc_pb2 import Command
from regatta.pb.peer_pb2 import ChunkRequest
from testing import virtual_time
from tests.unit.cluster.replica.nodes import TABLE, engine_in


@pytest.mark.parametrize("for_backup", [False, True])
@pytest.mark.parametrize("has_pairs", [False, True])
def test_pairs_are_limited_and_entries_are_not(tmp_path, monkeypatch, has_pairs, for_backup):
    monkeypatch.setattr(limits, "transfer_bytes_per_second", 1)

    async def seconds_for_second_chunk():
        async with engine_in(tmp_path) as engine:
            replica, loop = await engine.tables.for_write(TABLE), asyncio.get_running_loop()
            for _ in range(2):
                await engine.change(replica, Command(kv={"key": b"a"}))
            with engine.snapshot() as snapshot:
                table = snapshot.find(TABLE)
            request = ChunkRequest(group=table.group, table=TABLE, for_backup=for_backup)
            await engine.peers.sender.make(request)
            request.index, request.incarnation = table.applied_index - 1, table.incarnation
            request.last_key, begun_s = b"" if has_pairs else b"a", loop.time()
            assert (await engine.peers.sender.make(request)).is_last
            return loop.time() - begun_s

    assert (virtual_time.run(seconds_for_second_chunk()) > 60) == has_pairs
