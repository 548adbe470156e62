"""A table is replaced in one step, or not at all."""

import asyncio
import random

import pytest

from regatta.base import limits
from regatta.base.errors import Aborted, FailedPrecondition, InvalidArgument, NotFound
from regatta.pb.mvcc_pb2 import Command, RequestOp
from regatta.pb.regatta_pb2 import (
    ChangesRequest,
    HistoryChange,
    RollbackRequest,
    StagingWriteRequest,
    TxnRequest,
)
from regatta.server.api.history import HistoryService
from regatta.server.api.staging import decode_write
from regatta.storage.eras import HISTORY_OFF
from regatta.tables.replacement import commit
from regatta.tables.staging.abandoned import cancel_abandoned
from testing.waiting import wait_until_async
from tests.unit.cluster.replica.nodes import TABLE, pairs, put, write
from tests.unit.storage import key_spaces
from tests.unit.tables.history.scenes import caller, newest, read
from tests.unit.tables.replacement.running import on_engine
from tests.unit.tables.replacement.staged import Staged, counts, has_staged_table, replace, rows


async def roll_back(engine, revision):
    request = RollbackRequest(table=TABLE, to_revision=revision)
    return await HistoryService(engine).rollback(request, caller())


@pytest.mark.quick_cases(1)
@on_engine
async def test_random_replacements_match_a_model_and_roll_back(engine, swaps):
    draw, old = random.Random(1), {}
    for _ in range(30):
        staged, new = Staged(engine), {}
        for _ in range(draw.randint(1, 3)):
            some = {
                b"%d" % draw.randrange(12): draw.choice([b"", b"1", b"2", None]) for _ in range(8)
            }
            await staged.write(some)
            new = {key: value for key, value in (new | some).items() if value is not None}
            assert (pairs(engine) if engine.tables else {}) == old
        done = await staged.commit(max_deleted=1)
        same = len(old.items() & new.items())
        shared = len(old.keys() & new.keys())
        assert counts(done) == (len(new) - shared, shared - same, len(old) - shared, same)
        assert (pairs(engine), has_staged_table(engine)) == (new, False)
        assert done.is_swapped == (swaps and new != old)
        if draw.random() < 0.3:
            await roll_back(engine, done.previous_revision)
            assert pairs(engine) == old
        else:
            old = new


@on_engine
async def test_unchanged_keys_keep_their_revisions(engine):
    first = (await replace(engine, rows(3))).header.revision
    second = (await replace(engine, rows(3) | {b"001": b"new"})).header.revision
    assert [pair.mod_revision for pair in (await read(engine)).kvs] == [first, second, first]
    again = await replace(engine, rows(3) | {b"001": b"new"})
    assert (again.header.revision, counts(again)) == (0, (0, 0, 0, 3))


@on_engine
async def test_history_names_a_swap(engine, monkeypatch):
    await replace(engine, rows(3))
    monkeypatch.setattr(limits, "replacement_changes_bytes_max", 20)
    done = await replace(engine, rows(3, b"new"))
    found = await HistoryService(engine).changes(ChangesRequest(table=TABLE, limit=1), caller())
    assert [(change.kind, change.revision) for change in found.changes] == [
        (HistoryChange.TABLE_REPLACED, done.header.revision)
    ]


@on_engine
async def test_new_ttl_is_a_change(engine, swaps):
    for ttl_ms in 100_000, 900_000:
        assert (await (await Staged(engine).write(rows(2), ttl_ms)).commit()).header.revision
    assert all(pair.deadline_ms > engine.time_ms() + 800_000 for pair in (await read(engine)).kvs)


@pytest.mark.parametrize(
    ("kept", "fields", "is_refused"),
    [
        (5, {}, False),
        (4, {}, True),
        (0, {}, True),
        (0, {"max_deleted": 1}, False),
        (7, {"max_deleted": 0.3}, False),
        (9, {"max_deleted": 0}, True),
        (0, {"dry_run": True}, True),
    ],
)
@pytest.mark.quick_cases(3)
@on_engine
async def test_guard_limits_the_deleted_share(engine, swaps, kept, fields, is_refused):
    await replace(engine, rows(10))
    new = rows(kept) | {b"new %d" % number: b"" for number in range(20)}
    if is_refused:
        with pytest.raises(FailedPrecondition, match=f"delete {10 - kept} of the table's 10 keys"):
            await replace(engine, new, **fields)
    else:
        await replace(engine, new, **fields)
    assert pairs(engine) == (rows(10) if is_refused else new)


@on_engine
async def test_dry_run_changes_nothing(engine, swaps):
    await replace(engine, rows(3))
    staged = await Staged(engine).write(rows(4))
    preview = await staged.commit(dry_run=True)
    assert (preview.header.revision, counts(preview), pairs(engine)) == (0, (1, 0, 0, 3), rows(3))
    assert counts(await staged.commit()) == counts(preview)


@on_engine
async def test_repeated_write_is_applied_once(engine):
    staged = Staged(engine)
    for position, some in enumerate([{b"a": b"1"}, {b"a": None, b"b": b"1"}]):
        for _ in range(2):
            assert (await staged.write(some, position=position)).position == position + 1
    with pytest.raises(Aborted):
        await staged.write({b"late": b""}, position=0)
    with pytest.raises(Aborted):
        await staged.commit(position=1)
    await staged.commit()
    with pytest.raises(Aborted):
        await staged.commit()
    assert pairs(engine) == {b"b": b"1"}


@on_engine
async def test_newer_replacement_discards_an_older_one(engine, swaps):
    older = await Staged(engine).write(rows(2))
    newer = await Staged(engine).write(rows(3, b"new"))
    for step in older.write(rows(4)), older.commit():
        with pytest.raises(Aborted, match="another replacement"):
            await step
    await older.cancel()
    await newer.commit()
    assert pairs(engine) == rows(3, b"new")


@pytest.mark.parametrize("write_count", [1, 100])
@on_engine
async def test_write_during_the_comparison_is_replaced(engine, monkeypatch, write_count):
    await replace(engine, rows(3))
    compare, left = commit.compare, list(range(write_count))

    async def compare_and_write(*arguments):
        found = await compare(*arguments)
        if left:
            await write(engine, put(b"000", b"intruder %d" % left.pop()))
        return found

    monkeypatch.setattr(commit, "compare", compare_and_write)
    done = await replace(engine, rows(4))
    assert (pairs(engine), done.is_swapped) == (rows(4), write_count > 1)


@on_engine
async def test_differences_have_no_effect_after_another_entry(engine):
    await replace(engine, rows(3))
    late = Command(type=Command.SEQUENCE, sequence=[put(b"a")], is_replacement=True)
    late.previous_revision = newest(engine)
    with pytest.raises(Aborted):
        await write(engine, Command(type=Command.DUMMY), late)
    assert pairs(engine) == rows(3)


@on_engine
async def test_copy_keeps_other_keys_and_their_later_writes(engine, swaps):
    since = (await replace(engine, {b"a1": b"old", b"a2": b"old", b"b": b"old"})).header.revision
    await write(engine, put(b"c"))
    staged = Staged(engine)
    await staged.write({}, copy={"key": b"a", "range_end": b"b", "unchanged_since": since})
    await staged.write({b"a1": None, b"a3": b"new"})
    await write(engine, put(b"b", b"later"))
    assert counts(await staged.commit()) == (1, 0, 1, 3)
    assert pairs(engine) == {b"a2": b"old", b"a3": b"new", b"b": b"later", b"c": b"value"}


@pytest.mark.parametrize("when", ["before", "before, without history", "after"])
@on_engine
async def test_write_to_the_selected_keys_aborts_a_copy(engine, when):
    since = (await replace(engine, rows(2))).header.revision
    if "history" in when:
        await engine.tables.set_retention(TABLE, HISTORY_OFF)

    async def update():
        if when != "after":
            await write(engine, put(b"002"))
        staged = await Staged(engine).write({}, copy={"unchanged_since": since})
        await write(engine, put(b"002"))
        await staged.commit()

    with pytest.raises(Aborted):
        await update()
    assert pairs(engine) == rows(2) | {b"002": b"value"}


@on_engine
async def test_replacement_without_history_says_so(engine, swaps):
    assert not (await replace(engine, rows(2))).drops_history
    await engine.tables.set_retention(TABLE, HISTORY_OFF)
    assert (await replace(engine, rows(3))).drops_history
    assert pairs(engine) == rows(3)


@on_engine
async def test_unfinished_restore_is_not_discarded(engine):
    await write(engine, Command(type=Command.PUT_BATCH, restore={"id": bytes(16), "next": 1}))
    cancelling = asyncio.create_task(cancel_abandoned(engine))
    with pytest.raises(FailedPrecondition, match="a restore"):
        await replace(engine, rows(1))
    await Staged(engine).cancel()
    await asyncio.sleep(2 * limits.replacement_idle_s_max)
    assert has_staged_table(engine)
    cancelling.cancel()


@on_engine
async def test_large_rollback_discards_an_unfinished_replacement(engine):
    before = (await replace(engine, rows(3))).header.revision
    await replace(engine, rows(3, b"new"))
    staged = await Staged(engine).write(rows(5))
    engine.txn_operations_max = 1
    assert (await roll_back(engine, before)).is_staged
    with pytest.raises(Aborted):
        await staged.commit()
    assert pairs(engine) == rows(3)


@pytest.mark.long
@on_engine
async def test_idle_staged_table_is_deleted(engine):
    await replace(engine, rows(3))
    cancelling = asyncio.create_task(cancel_abandoned(engine))
    staged = Staged(engine)
    for _ in range(3):
        await staged.write(rows(9))
        await asyncio.sleep(limits.replacement_idle_s_max - 1)
    assert has_staged_table(engine)
    await asyncio.sleep(2 * limits.rollback_idle_s_max + 2)
    assert not has_staged_table(engine)
    await wait_until_async(lambda: engine.data.entry_count == 3)
    cancelling.cancel()


@pytest.mark.parametrize(
    ("fields", "words"),
    [
        ({"id": b"short"}, "id must be 16 bytes"),
        ({"table": b""}, "table must be set"),
        ({"position": 2**64 - 1}, "position must be"),
        ({"copy": {}, "position": 1}, "copy may only"),
        ({"copy": {}, "operations": [{"request_put": {"key": b"a"}}]}, "copy may only"),
        ({"copy": {"key": bytes(1025)}}, "copy: a key"),
        ({"operations": [{"request_put": {}}]}, "key must be set"),
        ({"operations": [{"request_range": {"key": b"a"}}]}, "single keys"),
        ({"operations": [{"request_put": {"key": b"a", "keep_ttl": True}}]}, "single keys"),
        ({"operations": [{"request_delete_range": {"key": b"a", "range_end": b"b"}}]}, "single"),
    ],
)
@pytest.mark.quick_cases(2)
@on_engine
async def test_invalid_write_creates_no_table(engine, fields, words):
    with pytest.raises(InvalidArgument, match=words):
        await Staged(engine).write({}, **fields)
    assert not engine.tables.has(TABLE)


@on_engine
async def test_only_a_first_write_creates_the_table(engine):
    for step in (
        Staged(engine).write({}, must_exist=True),
        Staged(engine).write({}, position=1),
        Staged(engine).commit(position=1),
        Staged(engine).cancel(),
    ):
        with pytest.raises(NotFound):
            await step
    with pytest.raises(InvalidArgument, match="position must be set"):
        await Staged(engine).commit()


def test_write_has_limited_operations_and_no_comparisons():
    operation = RequestOp(request_put={"key": b"a"})
    with pytest.raises(InvalidArgument, match="operations: a request may have 10000"):
        decode_write(StagingWriteRequest(operations=[operation] * 10_001).SerializeToString())
    for others in {"compare": [{"key": b"a"}]}, {"failure": [operation]}:
        with pytest.raises(InvalidArgument, match="puts and deletes of single keys"):
            decode_write(TxnRequest(success=[operation], **others).SerializeToString())


@on_engine
async def test_copy_keeps_leases_and_their_keys(engine, swaps):
    await write(engine, key_spaces.grant(7, 2**50), key_spaces.etcd_put(b"held", lease=7))
    staged = await Staged(engine).write({}, copy={"key": b"a"})
    await (await staged.write({b"a": b"1"})).commit()
    assert list(pairs(engine)) == [b"a", b"held"]
    await write(engine, key_spaces.revoke(7))
    assert list(pairs(engine)) == [b"a"]
