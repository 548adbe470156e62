"""A large range is renewed in steps, each of which continues after the previous one."""

import asyncio
import time
from pathlib import Path

import pytest

from regatta.base import limits
from regatta.pb.regatta_pb2 import PutRequest, TouchRequest
from regatta.server.api.call_context import Context
from regatta.server.api.kv import KV
from regatta.storage._expiry_reader import due_keys
from regatta.tables.engine import Engine, touch_steps
from testing.waiting import TIMEOUT_S
from tests.unit.cluster.replica.nodes import TABLE, engine_in

PAIRS = 30
STEP = 7
TTL_MS = 3_600_000


def test_large_range_is_renewed_in_steps(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(limits, "touch_step_pairs_max", STEP)

    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            kv, context = KV(engine), Context([], "", None)
            for number in range(PAIRS):
                key = b"%02d" % number
                await kv.put(PutRequest(table=TABLE, key=key, ttl_ms=60_000), context)
            request = TouchRequest(table=TABLE, key=b"\0", range_end=b"\0", ttl_ms=TTL_MS)
            async with asyncio.timeout(TIMEOUT_S):
                assert (await kv.touch(request, context)).touched == PAIRS
            with engine.snapshot() as snapshot:
                found = snapshot.find(TABLE)
                assert found is not None
                soon_ms = time.time() * 1000 + TTL_MS / 2
                first = due_keys(snapshot, found.table_id, 2**62, 2 * PAIRS, 2**20)
            assert len(first) == PAIRS
            assert all(deadline_ms > soon_ms for deadline_ms, _ in first)

    asyncio.run(run())


@pytest.mark.parametrize("space_bytes", [0, 1 << 40])
@pytest.mark.parametrize(("value_bytes", "entry_count"), [(10, 1), (25_000, 15), (100_000, 30)])
def test_steps_are_limited_by_size(tmp_path, monkeypatch, space_bytes, value_bytes, entry_count):
    monkeypatch.setattr(Engine, "rewritable_bytes", lambda _: space_bytes)
    if space_bytes:
        monkeypatch.setattr(touch_steps, "step_bytes_max", touch_steps.step_bytes_min)

    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            kv, context = KV(engine), Context([], "", None)
            for number in range(PAIRS):
                key, value = b"%02d" % number, bytes(value_bytes)
                await kv.put(PutRequest(table=TABLE, key=key, value=value, ttl_ms=60_000), context)
            replica = await engine.tables.for_write(TABLE)
            before = replica.done
            request = TouchRequest(table=TABLE, key=b"\0", range_end=b"\0", ttl_ms=TTL_MS)
            assert (await kv.touch(request, context)).touched == PAIRS
            assert replica.done - before == entry_count

    asyncio.run(run())
