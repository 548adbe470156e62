"""Expiry times survive snapshot transfers during writes, and restarts."""

from pathlib import Path
from random import Random

import pytest

from regatta.base import limits
from regatta.pb.peer_pb2 import ChunkRequest
from regatta.storage._expiry_reader import first_expiries
from testing import virtual_time
from tests.unit.cluster.replica.nodes import TABLE, engine_in, put, write
from tests.unit.cluster.replica.ttls import content_of, write_at_random
from tests.unit.cluster.replica.wire import Ask, Wire


@pytest.mark.parametrize("seed", range(8))
@pytest.mark.quick_cases(2)
def test_snapshot_transfer_preserves_expiry_times(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, seed: int
) -> None:
    monkeypatch.setattr(limits, "backup_chunk_bytes", 1)  # one key per chunk
    random = Random(seed)

    async def run() -> None:
        nodes = Wire(tmp_path)
        await nodes.start(1, 2)
        await write_at_random(nodes.engines[1], random, 50)
        await nodes.engines[2].catch_up(TABLE)

        async def respond(node: int, question: bytes, ask: Ask) -> bytes:
            request = ChunkRequest.FromString(question)
            request.for_backup = True  # to get the small chunks
            found = await ask(node, request.SerializeToString())
            await write_at_random(nodes.engines[1], random, 20)
            return found

        nodes.on_question = respond
        await nodes.engines[2].peers.fetch_snapshots(only=TABLE)
        assert len(nodes.asked) > 2
        await write_at_random(nodes.engines[1], random, 20)
        await nodes.engines[2].catch_up(TABLE)
        assert content_of(nodes.engines[2]) == content_of(nodes.engines[1])
        await nodes.close()

    virtual_time.run(run())


def test_expiry_times_survive_restart_and_are_cleared_by_reset(tmp_path: Path) -> None:
    random = Random(1)

    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            while len(content_of(engine).deadlines if TABLE in engine.tables else ()) < 2:
                await write_at_random(engine, random, 20)
            before = content_of(engine)
        async with engine_in(tmp_path) as engine:
            assert content_of(engine)._replace(index=before.index) == before
            await engine.empty_all_tables()
            await write(engine, put(b"new"))
            assert [pair.key for pair in content_of(engine).pairs] == [b"new"]
            with engine.snapshot() as snapshot:
                assert first_expiries(snapshot) == {}

    virtual_time.run(run())
