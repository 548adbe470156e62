"""A large range is deleted in steps, and the response covers all steps."""

import asyncio
from pathlib import Path

import pytest

from regatta.base import limits
from regatta.base.errors import ResourceExhausted
from regatta.pb.regatta_pb2 import DeleteRangeRequest, DeleteRangeResponse
from regatta.server.api.call_context import Context
from regatta.server.api.kv import KV
from tests.unit.cluster.replica.nodes import TABLE, engine_in, put, write

PAIRS = 100
STEP = 7


@pytest.fixture(autouse=True)
def short_steps(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "delete_step_pairs_max", STEP)


async def delete(kv: KV, **fields: object) -> DeleteRangeResponse:
    request = DeleteRangeRequest(table=TABLE, **fields)  # type: ignore[arg-type]
    return DeleteRangeResponse.FromString(await kv.delete_range(request, Context([], "", None)))


def test_large_range_is_deleted_in_steps(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            kv = KV(engine)
            await write(engine, *[put(b"%02d" % number) for number in range(PAIRS)])
            (before,) = await write(engine, put(b"last"))
            response = await delete(kv, key=b"\0", range_end=b"last", count=True)
            assert response.deleted == PAIRS
            assert response.header.revision == before + PAIRS // STEP + 1
            with engine.snapshot() as snapshot:
                found = snapshot.find(TABLE)
                assert found is not None
                assert found.key_count == 1
            assert (await delete(kv, key=b"\0", range_end=b"last", count=True)).deleted == 0
            # Exactly one step's worth of keys; `deleted` is 0 unless count is set.
            await write(engine, *[put(b"%02d" % number) for number in range(STEP)])
            response = await delete(kv, key=b"\0", range_end=b"last")
            assert response.deleted == 0
            assert response.header.revision == before + PAIRS // STEP + 1 + 1 + STEP + 1

    asyncio.run(run())


def test_prev_kv_is_limited_to_one_step(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            kv = KV(engine)
            await write(engine, *[put(b"%02d" % number) for number in range(STEP + 1)])
            with pytest.raises(ResourceExhausted, match="nothing was changed"):
                await delete(kv, key=b"\0", range_end=b"\0", prev_kv=True)
            response = await delete(kv, key=b"\0", range_end=b"%02d" % STEP, prev_kv=True)
            assert len(response.prev_kvs) == response.deleted == STEP

    asyncio.run(run())


def test_deleting_whole_table_takes_one_step(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            await write(engine, *[put(b"%02d" % number) for number in range(PAIRS)])
            response = await delete(KV(engine), key=b"\0", range_end=b"\0", count=True)
            assert response.deleted == PAIRS
            (revision,) = await write(engine, put(b"next"))
            assert revision == response.header.revision + 1

    asyncio.run(run())
