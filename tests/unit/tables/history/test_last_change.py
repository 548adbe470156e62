"""The last change is all that a client did in one operation, and never an expiry."""

import asyncio
from collections.abc import Awaitable, Callable
from pathlib import Path

import pytest

from regatta.base import limits
from regatta.base.errors import FailedPrecondition, Reason
from regatta.etcd.pb import rpc_pb2
from regatta.pb.mvcc_pb2 import Command
from regatta.pb.regatta_pb2 import ChangesRequest, DeleteRangeRequest, TouchRequest, TxnRequest
from regatta.server.api.history import HistoryService
from regatta.server.api.kv import KV
from regatta.storage.leases import lease_key
from regatta.tables.engine import Engine, KeySelection, TxnBytes
from regatta.tables.engine.client_changes import before_last_change, newest_change
from regatta.tables.history import write_search
from testing import virtual_time
from tests.unit.cluster.replica.nodes import TABLE, engine_in
from tests.unit.tables.history.scenes import caller, newest, read

ALL, PREFIX_A, KEY_A1 = (
    KeySelection(b"\0", b"\0"),
    KeySelection(b"a", b"b"),
    KeySelection(b"a1", b""),
)
Scene = Callable[[Engine], Awaitable[None]]
Play = Callable[[Scene], None]


@pytest.fixture
def play(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Play:
    monkeypatch.setattr(write_search, "visits_per_step", 2)

    async def run(scene: Scene) -> None:
        async with engine_in(tmp_path) as engine:
            await scene(engine)

    return lambda scene: virtual_time.run(run(scene))


async def transact(engine: Engine, operations: list[dict[str, object]], **fields: object) -> int:
    request = TxnRequest(table=TABLE, success=operations, **fields)
    await KV(engine).txn(TxnBytes(request.SerializeToString()), caller())
    return newest(engine)


async def put(engine: Engine, keys: bytes, ttl_ms: int = 0, **fields: object) -> int:
    puts = [{"request_put": {"key": key, "ttl_ms": ttl_ms}} for key in keys.split()]
    return await transact(engine, puts, **fields)


async def propose(engine: Engine, **fields: object) -> int:
    return (await engine.change(await engine.tables.for_write(TABLE), Command(**fields))).revision


async def undo_to(engine: Engine, keys: KeySelection = ALL) -> int:
    return await before_last_change(engine, None, TABLE, keys)


async def refusal(engine: Engine, keys: KeySelection = ALL) -> int:
    """Return the revision that the error names."""
    with pytest.raises(FailedPrecondition) as raised:
        await undo_to(engine, keys)
    assert raised.value.reason == Reason.CHANGE_NOT_UNDOABLE
    named = raised.value.metadata["to_revision"]
    assert f"--to={named} " in str(raised.value)
    return int(named)


async def listed_first(engine: Engine) -> int:
    page = await HistoryService(engine).changes(ChangesRequest(table=TABLE, limit=1), caller())
    return page.changes[0].first_revision


@pytest.mark.parametrize("kind", ["delete", "touch"])
def test_steps_of_range_write_are_one_change(
    play: Play, monkeypatch: pytest.MonkeyPatch, kind: str
) -> None:
    monkeypatch.setattr(limits, f"{kind}_step_pairs_max", 2)

    async def scene(engine: Engine) -> None:
        await put(engine, b"a1 a2 a3 a4 a5 a6 b1 b2 b3 b4 b5")
        for key, end in (b"a", b"b"), (b"b", b"c"):
            before, keys = newest(engine), {"table": TABLE, "key": key, "range_end": end}
            if kind == "delete":
                await KV(engine).delete_range(DeleteRangeRequest(**keys), caller())
            else:
                await KV(engine).touch(TouchRequest(**keys, add_ttl_ms=10**9), caller())
            assert newest(engine) == before + 3
            assert (await undo_to(engine), await listed_first(engine)) == (before, before + 1)

    play(scene)


def test_only_writes_to_selected_keys_between_its_revisions_are_refused(play: Play) -> None:
    async def scene(engine: Engine) -> None:
        first = await put(engine, b"a1 b1")
        for _ in range(130):  # the distance no longer fits into one byte
            other = await put(engine, b"b2 c1")
        await put(engine, b"a1 a2 b3 c2", change_id=first)
        assert await undo_to(engine, PREFIX_A) == await undo_to(engine, KEY_A1) == first - 1
        assert await refusal(engine, KeySelection(b"b", b"c")) == first - 1
        assert await undo_to(engine, KeySelection(b"c", b"\0")) == other

    play(scene)


def test_write_cannot_join_change_of_another_author(play: Play) -> None:
    async def scene(engine: Engine) -> None:
        first = await put(engine, b"a1", forwarded_for=b"ada")
        await put(engine, b"a2", change_id=first)
        assert await refusal(engine) == first - 1
        last = await put(engine, b"a3", change_id=10**12)
        assert await undo_to(engine) == last - 1

    play(scene)


def test_change_whose_start_is_compacted_is_refused(play: Play) -> None:
    async def scene(engine: Engine) -> None:
        await put(engine, b"a0")
        first = await put(engine, b"a1")
        last = await put(engine, b"a2", change_id=first)
        await propose(engine, type=Command.COMPACT_HISTORY, compact_revision=first - 1)
        assert await undo_to(engine) == first - 1
        await propose(engine, type=Command.COMPACT_HISTORY, compact_revision=first)
        assert await refusal(engine) == first
        await propose(engine, type=Command.COMPACT_HISTORY, compact_revision=last)
        with pytest.raises(FailedPrecondition) as raised:
            await undo_to(engine)
        assert raised.value.reason == Reason.NO_CHANGE_TO_UNDO

    play(scene)


@pytest.mark.parametrize("keys", [ALL, KEY_A1])
@pytest.mark.parametrize("has_lease", [False, True])
@pytest.mark.quick_cases(1)
def test_expiry_is_no_change(play: Play, keys: KeySelection, *, has_lease: bool) -> None:
    async def scene(engine: Engine) -> None:
        written = await put(engine, b"a1 a2 a3", ttl_ms=1000)
        if has_lease:
            lease = {"key": lease_key(7), "deadline_ms": engine.time_ms() + 2000}
            await propose(engine, type=Command.GRANT_LEASE, kv=lease)
            txn = rpc_pb2.TxnRequest(success=[{"request_put": {"key": b"a1", "lease": 7}}])
            written = await propose(engine, type=Command.ETCD_TXN, etcd_txn=txn.SerializeToString())
        await asyncio.sleep(60)
        assert not (await read(engine)).kvs
        assert await undo_to(engine, keys) == written - 1
        assert await newest_change(engine, None, TABLE, keys, written) == 0
        assert await newest_change(engine, None, TABLE, keys, written - 1) == written

    play(scene)


def test_key_that_exists_only_within_a_revision_is_no_change(play: Play) -> None:
    async def scene(engine: Engine) -> None:
        written = await put(engine, b"a2")
        create, delete = (
            {kind: {"key": b"a1"}} for kind in ("request_put", "request_delete_range")
        )
        await transact(engine, [create, delete])
        assert await undo_to(engine) == written - 1
        written = await transact(engine, [create, delete, create])
        assert await undo_to(engine) == written - 1

    play(scene)


@pytest.mark.parametrize("keys", [PREFIX_A, KEY_A1])
def test_swap_counts_only_for_keys_that_it_changes(play: Play, keys: KeySelection) -> None:
    async def scene(engine: Engine) -> None:
        written = await put(engine, b"a1 b1")
        part = {"id": bytes(16), "next": 1}
        await propose(engine, type=Command.PUT_BATCH, batch=[{"key": b"a1"}], restore=part)
        part |= {"previous": 1, "incarnation": b"i" * 16}
        swap = await propose(engine, type=Command.FINISH_RESTORE, restore=part)
        assert (await undo_to(engine), await undo_to(engine, keys)) == (swap - 1, written - 1)
        assert await newest_change(engine, None, TABLE, keys, written) == 0
        assert await newest_change(engine, None, TABLE, ALL, written) == swap
        await engine.empty_table(TABLE)
        assert await undo_to(engine, keys) == swap
        assert await undo_to(engine, KeySelection(b"b", b"c")) == swap - 1

    play(scene)


@pytest.mark.parametrize(
    ("kind", "step"),
    [(Command.ADD_TTL, 10_000), pytest.param(Command.DELETE, 150_000, marks=pytest.mark.long)],
)
def test_steps_that_earlier_version_proposed_are_one_change(
    play: Play, kind: int, step: int
) -> None:
    async def scene(engine: Engine) -> None:
        async def take_step(start: int, end: int) -> int:
            pair = {"key": b"a%06d" % start, "deadline_ms": engine.time_ms() + 10**9}
            return await propose(
                engine, type=kind, kv=pair, range_end=b"a%06d" % end, pairs_max=step
            )

        for start in range(0, 2 * step + 1, 10_000):
            batch = [{"key": b"a%06d" % (start + number)} for number in range(10_000)]
            before = await propose(engine, type=Command.PUT_BATCH, batch=batch)
        for start in 0, step, 2 * step:
            await take_step(start, 2 * step + 5)
            if not start:
                await put(engine, b"b")
        assert await undo_to(engine, PREFIX_A) == await refusal(engine) == before
        assert await listed_first(engine) == before + 1
        another = await take_step(2 * step + 5, 2 * step + 9)
        assert await undo_to(engine) == another - 1

    play(scene)
