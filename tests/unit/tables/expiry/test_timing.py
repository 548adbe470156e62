"""Keys expire after their TTL and at most two beats later, on virtual time."""

import asyncio
from pathlib import Path

import pytest

from regatta.base import clock
from regatta.pb.regatta_pb2 import PutRequest, TouchRequest
from regatta.server.api.call_context import Context
from regatta.server.api.kv import KV
from regatta.tables.engine import Engine
from regatta.tables.expiry.decisions import beat_ms
from testing import virtual_time
from testing.waiting import wait_until_async
from tests.unit.cluster.replica.neighbours import Neighbours
from tests.unit.cluster.replica.nodes import TABLE, engine_in, pairs

TTL_S = 2.0
LATE_S_MAX = 2 * beat_ms / 1000


async def put(engine: Engine, key: bytes, **options: object) -> None:
    request = PutRequest(table=TABLE, key=key, value=b"1", **options)
    await KV(engine).put(request, Context([], "", None))


async def time_until_gone(engine: Engine, key: bytes) -> float:
    begun_s = clock.monotonic()
    await wait_until_async(lambda: key not in pairs(engine))
    return clock.monotonic() - begun_s


@pytest.mark.parametrize("ttl_s", [0.1, TTL_S, 30])
@pytest.mark.quick_cases(1)
def test_key_expires_right_after_its_ttl(tmp_path: Path, ttl_s: float) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            await put(engine, b"stays")
            await put(engine, b"goes", ttl_ms=int(ttl_s * 1000))
            assert ttl_s <= await time_until_gone(engine, b"goes") <= ttl_s + LATE_S_MAX
            assert list(pairs(engine)) == [b"stays"]

    virtual_time.run(run())


def test_key_does_not_expire_while_renewed(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            for key in (b"renewed", b"left"):
                await put(engine, key, ttl_ms=int(TTL_S * 1000))
            for _ in range(5):
                await asyncio.sleep(0.99 * TTL_S)
                request = TouchRequest(table=TABLE, key=b"renewed", ttl_ms=int(TTL_S * 1000))
                await KV(engine).touch(request, Context([], "", None))
            assert list(pairs(engine)) == [b"renewed"]
            assert TTL_S <= await time_until_gone(engine, b"renewed") <= TTL_S + LATE_S_MAX

    virtual_time.run(run())


@pytest.mark.long
def test_keys_due_together_expire_together(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            await put(engine, b"stays")
            keys = [b"goes %04d" % number for number in range(3000)]
            await asyncio.gather(*[put(engine, key, ttl_ms=int(TTL_S * 1000)) for key in keys])
            await asyncio.sleep(TTL_S)
            assert len(pairs(engine)) == 3001
            await asyncio.sleep(LATE_S_MAX)
            assert list(pairs(engine)) == [b"stays"]

    virtual_time.run(run())


def test_key_survives_outage_that_prevented_renewal(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            await put(engine, b"key", ttl_ms=4000)
            await asyncio.sleep(1)
        await asyncio.sleep(3600)
        async with engine_in(tmp_path) as engine:
            engine.expirer.note_caught_up()
            assert 3 <= await time_until_gone(engine, b"key") < 8

    virtual_time.run(run())


@pytest.mark.long
def test_key_expires_on_all_replicas_after_leader_change(tmp_path: Path) -> None:
    async def run() -> None:
        nodes = Neighbours(tmp_path, (1, 2, 3))
        await nodes.start(1, 2, 3)
        for engine in nodes.engines.values():
            engine.expirer.note_caught_up()
        await asyncio.sleep(1)  # the nodes agree on the time and on their features
        await put(nodes.engines[1], b"key", ttl_ms=int(TTL_S * 1000))
        begun_s = clock.monotonic()
        leader = nodes.engines[1].tables.intact[TABLE].core.leader
        await nodes.engines[leader].hand_over()
        for engine in nodes.engines.values():
            await engine.catch_up(TABLE)
            await time_until_gone(engine, b"key")
            assert TTL_S <= clock.monotonic() - begun_s < TTL_S + 1
        assert nodes.engines[1].tables.intact[TABLE].core.leader != leader
        await nodes.close()

    virtual_time.run(run())
