"""A TTL that a touch adds is a change, and a rollback keeps locks safe."""

import asyncio
from itertools import product
from pathlib import Path

import pytest

from regatta.pb.regatta_pb2 import (
    ChangesRequest,
    DeleteRangeRequest,
    HistoryChange,
    PutRequest,
    RollbackRequest,
    RollbackResponse,
    TouchRequest,
)
from regatta.server.api.history import HistoryService
from regatta.server.api.kv import KV
from regatta.tables.engine import Engine
from testing import virtual_time
from testing.waiting import wait_until_async
from tests.unit.cluster.replica.nodes import TABLE, engine_in, pairs
from tests.unit.tables.history.scenes import caller, history_bytes, newest, read

HOUR_MS = 3_600_000
STEPS = "put", "put with TTL", "add TTL", "delete"


async def take(engine: Engine, step: str, key: bytes, value: bytes = b"", ms: int = HOUR_MS) -> int:
    """Change a key, and return the revision."""
    kv, fields = KV(engine), {"table": TABLE, "key": key}
    if step == "delete":
        await kv.delete_range(DeleteRangeRequest(**fields), caller())
    elif step == "add TTL":
        await kv.touch(TouchRequest(**fields, add_ttl_ms=ms), caller())
    else:
        await kv.put(PutRequest(**fields, value=value, ttl_ms=ms * ("TTL" in step)), caller())
    return newest(engine)


async def state(engine: Engine, **fields: object) -> list[tuple[bytes, bytes, int, bool]]:
    found = (await read(engine, **fields)).kvs
    return [(one.key, one.value, one.mod_revision, one.deadline_ms > 0) for one in found]


async def listed(engine: Engine, **fields: object) -> list[tuple[int, bytes]]:
    request = ChangesRequest(table=TABLE, limit=1000, **fields)
    changes = (await HistoryService(engine).changes(request, caller())).changes
    return [(change.revision, change.key) for change in reversed(changes)]


async def roll_back(engine: Engine, revision: int) -> RollbackResponse:
    request = RollbackRequest(table=TABLE, to_revision=revision)
    return await HistoryService(engine).rollback(request, caller())


@pytest.mark.parametrize("first", STEPS[:2])
@pytest.mark.long
def test_every_sequence_of_changes_is_read_and_listed(tmp_path: Path, first: str) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            for number, steps in enumerate(product(STEPS, repeat=3)):
                key, states, changed, last = b"%02d" % number, {}, [], []
                for step in first, *steps:
                    revision = await take(engine, step, key, b"%d" % len(states))
                    states[revision] = await state(engine, key=key, range_end=b"")
                    if states[revision] != last:
                        changed.append((revision, key))
                    last = states[revision]
                for (revision, expected), end in product(states.items(), (b"", key + b"\0")):
                    assert (
                        await state(engine, key=key, range_end=end, revision=revision) == expected
                    )
                    until = [one for one in changed if one[0] <= revision]
                    assert (
                        await listed(engine, key=key, range_end=end, to_revision=revision) == until
                    )
            await engine.tables.compact(TABLE, newest(engine))
            await wait_until_async(lambda: history_bytes(engine) == 0)

    virtual_time.run(run())


def test_rollback_brings_back_key_that_added_ttl_has_expired(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            good = await take(engine, "put", b"key", b"kept")
            await take(engine, "add TTL", b"key", ms=1000)
            await wait_until_async(lambda: not pairs(engine))
            found = await HistoryService(engine).changes(ChangesRequest(table=TABLE), caller())
            kinds = [HistoryChange.Kind.Name(change.kind) for change in found.changes]
            assert kinds == ["EXPIRE", "TTL_ADDED", "PUT"]
            revision = (await roll_back(engine, good)).header.revision
            assert await state(engine) == [(b"key", b"kept", revision, False)]

    virtual_time.run(run())


@pytest.mark.parametrize("operations_max", [1, 2], ids=["staged", "transaction"])
@pytest.mark.parametrize("has_new_owner", [False, True])
def test_key_with_ttl_is_created_anew_only_if_its_owner_has_changed(
    tmp_path: Path, operations_max: int, *, has_new_owner: bool
) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            engine.txn_operations_max = operations_max
            first = await take(engine, "put with TTL", b"lock", b"first", ms=1000)
            if has_new_owner:
                await take(engine, "delete", b"lock")
            await take(engine, "put with TTL", b"lock", b"second")
            [before] = (await read(engine)).kvs
            await asyncio.sleep(2)
            response = await roll_back(engine, first)
            assert response.is_staged == (has_new_owner and operations_max == 1)
            assert response.differences[0].after.deadline_ms == before.deadline_ms
            [after] = (await read(engine)).kvs
            assert (after.value, after.deadline_ms) == (b"first", before.deadline_ms)
            assert (after.create_revision > before.create_revision) == has_new_owner

    virtual_time.run(run())


def test_renewal_after_staged_rollback_is_no_change(tmp_path: Path) -> None:
    async def run() -> None:
        async with engine_in(tmp_path) as engine:
            engine.txn_operations_max = 1
            good = await take(engine, "put with TTL", b"lease")
            for key in b"a", b"b":
                await take(engine, "put", key)
            assert (await roll_back(engine, good)).is_staged
            await take(engine, "add TTL", b"lease", ms=2 * HOUR_MS)
            assert await listed(engine, key=b"lease") == [(good, b"lease")]

    virtual_time.run(run())
