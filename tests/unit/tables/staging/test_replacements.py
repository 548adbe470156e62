"""A swap leaves the same records as a write of the differences, whatever happens meanwhile."""

import asyncio
import random

import pytest

from regatta.base import limits
from regatta.base.errors import Aborted, FailedPrecondition, InvalidArgument, ResourceExhausted
from regatta.pb.members_pb2 import STAGING_PURPOSES
from regatta.pb.mvcc_pb2 import Command, KeyValue
from regatta.pb.regatta_pb2 import StagingCheckRequest
from regatta.tables.staging.abandoned import cancel_abandoned, unfinished
from regatta.tables.staging.policy import Purpose
from regatta.tables.staging.staged_table import StagedTable
from tests.unit.cluster.replica.nodes import TABLE, pairs, put, write
from tests.unit.storage.key_spaces import etcd_put, grant, revoke
from tests.unit.tables.backups.streams import backup, put_back
from tests.unit.tables.history.scenes import caller, history_bytes
from tests.unit.tables.replacement.running import on_engine
from tests.unit.tables.replacement.staged import Staged, counts
from tests.unit.tables.staging.scene import (
    HOUR_MS,
    KEYS,
    Paused,
    check_like_writes,
    delete,
    expire,
    expiring,
    fill,
    now_ms,
    observe,
    outcome_of,
)

VALUES = b"good", b"new", b""


async def write_at_random(engine, chance):
    for _ in range(6):
        key, lease = chance.choice(KEYS), chance.randrange(1, 4)
        deadline_ms = now_ms() + chance.randrange(1, 3) * HOUR_MS
        commands = [
            put(key, chance.choice(VALUES)),
            expiring(key, b"good", deadline_ms),
            etcd_put(key, b"good", lease=lease),
            Command(type=Command.ADD_TTL, kv=KeyValue(key=key, deadline_ms=deadline_ms)),
            *(delete(key), delete(key, chance.choice([*KEYS, b"\0"]))),
            *(grant(lease, deadline_ms), revoke(lease), expire(deadline_ms)),
        ]
        await outcome_of(write(engine, chance.choice([*commands * 4, delete(b"\0", b"\0")])))


def is_swap(command):
    return command.type == Command.FINISH_RESTORE


@pytest.mark.parametrize("seed", range(12))
@pytest.mark.quick_cases(2)
@on_engine
async def test_swap_follows_other_writes(engine, seed, monkeypatch):
    monkeypatch.setattr(limits, "replacement_changes_max", 0)
    chance = random.Random(seed)
    await fill(engine)
    for number in range(4):
        staged, rows = Staged(engine), {}
        for _ in range(2):
            some = {key: chance.choice(VALUES) for key in chance.sample(KEYS, 10)}
            rows |= (some := some | {b"round": b"%d" % number})
            await staged.write(some)
            await write_at_random(engine, chance)
        paused = Paused(engine, staged.commit(max_deleted=1), is_swap)
        await paused.reach()
        await write_at_random(engine, chance)
        before = observe(engine)
        assert (await paused.finish()).is_swapped
        assert (pairs(engine), observe(engine).leases) == (rows, before.leases)
        check_like_writes(before, observe(engine))


@pytest.mark.long
@on_engine
async def test_keys_are_new_after_a_delete_that_one_entry_cannot_follow(engine, monkeypatch):
    monkeypatch.setattr(limits, "staging_step_keys", 700)
    halves = [{b"%d%04d" % (half, number): b"" for number in range(6000)} for half in range(2)]
    for value in b"first", b"second":
        staged = Staged(engine)
        for rows in *halves, dict.fromkeys(KEYS, value):
            await staged.write(rows)
        paused = Paused(engine, staged.commit(), is_swap)
        await paused.reach()
        if value == b"second":
            (deleted,) = await write(engine, delete(b"0", b"\0"))
        assert (await paused.finish()).is_swapped
    records = observe(engine).records.values()
    assert len(records) == 12_000 + len(KEYS)
    assert min(record.create_revision for record in records) > deleted


@pytest.mark.long
@on_engine
async def test_dry_runs_run_side_by_side(engine):
    await write(engine, put(b"key"))
    runs = [Staged(engine) for _ in range(5)]
    await runs[0].write({}, dry_run=True)
    await asyncio.gather(*(run.write({b"key": b"1"}, dry_run=True) for run in runs[1:]))
    for run in runs[1:]:
        assert counts(await run.commit(dry_run=True)) == (0, 1, 0, 0)
    with pytest.raises(Aborted):
        await runs[0].commit(dry_run=True)
    with pytest.raises(InvalidArgument, match="dry_run must be set"):
        await runs[1].commit()
    cancelling = asyncio.create_task(cancel_abandoned(engine))
    await asyncio.sleep(limits.replacement_idle_s_max + 2 * limits.rollback_idle_s_max)
    cancelling.cancel()
    assert (unfinished(engine), pairs(engine)) == ([], {b"key": b"value"})


@on_engine
async def test_check_follows_the_precedence(engine):
    check, request = Staged(engine).service.check, StagingCheckRequest(table=TABLE)
    await fill(engine)
    paused = Paused(engine, put_back(engine, await backup(engine)), is_swap)
    await paused.reach()
    with pytest.raises(FailedPrecondition, match="is unfinished"):
        await check(request, caller())
    await paused.finish()
    assert not (await check(request, caller())).header.revision


@pytest.mark.parametrize("dry_run", [False, True])
@pytest.mark.parametrize("key_count", [3, 16])
@on_engine
async def test_leases_count_against_the_quota(engine, dry_run, key_count):
    await write(engine, grant(1, now_ms() + HOUR_MS))
    await engine.tables.set_quota(TABLE, 0, key_count)
    staged = await Staged(engine).write(dict.fromkeys(KEYS[:key_count], b""), dry_run=dry_run)
    with pytest.raises(ResourceExhausted, match="quota"):
        await staged.commit(dry_run=dry_run)
    assert not pairs(engine)


@pytest.mark.parametrize("is_upgraded", [False, True])
@on_engine
async def test_restore_over_a_copy_without_a_purpose_keeps_leased_keys(
    engine, is_upgraded, monkeypatch
):
    await fill(engine)
    saved, chunks = observe(engine), await backup(engine)
    await engine.empty_table(TABLE)
    monkeypatch.setattr(engine.peers, "all_have", lambda feature: feature != STAGING_PURPOSES)
    await Staged(engine).write({}, copy={"key": b"z"})
    with pytest.raises(FailedPrecondition, match="a dry run would abort"):
        await Staged(engine).write({}, dry_run=True)
    if is_upgraded:
        monkeypatch.undo()
    await put_back(engine, chunks)
    assert observe(engine).keys == saved.keys


@pytest.mark.parametrize("is_stated", [True, False])
@on_engine
async def test_staged_ttl_leaves_no_trace_in_history(engine, is_stated):
    revision, before = await fill(engine), history_bytes(engine)
    staged = StagedTable(engine, engine.tables.intact[TABLE], Purpose.RESTORE)
    staged.is_stated = is_stated
    ttl = KeyValue(key=KEYS[0], deadline_ms=now_ms() + HOUR_MS)
    commands = [
        Command(type=Command.PUT_BATCH, batch=[KeyValue(key=KEYS[0], value=b"staged")]),
        Command(type=Command.ADD_TTL, kv=ttl),
    ]
    await staged.append([staged.step(command.SerializeToString()) for command in commands])
    assert history_bytes(engine) == before
    assert observe(engine).table.era.changed <= revision
    await staged.finish(Command())
    assert observe(engine).keys[KEYS[0]].deadline_ms == ttl.deadline_ms
