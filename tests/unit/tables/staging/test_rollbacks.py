"""A rollback has the same result as a transaction and staged, beside expiry and writers."""

import asyncio

import pytest

from regatta.base import limits
from regatta.base.errors import (
    Aborted,
    FailedPrecondition,
    InvalidArgument,
    Outcome,
    Reason,
    ResourceExhausted,
)
from regatta.cluster.replica.table_commands import quota_command
from regatta.pb.members_pb2 import STAGING_PURPOSES
from regatta.pb.mvcc_pb2 import Command, KeyValue
from regatta.pb.regatta_pb2 import HistoryStatusRequest
from regatta.replication.copy_gaps import copy_gap
from regatta.server.api.history import HistoryService
from regatta.storage.table_meta import TableRole
from regatta.tables.engine import Timeline
from regatta.tables.rollback.rolling_back import Requester
from regatta.tables.rollback.undeleting import undelete
from tests.unit.cluster.replica.nodes import TABLE, pairs, put, write
from tests.unit.storage.key_spaces import etcd_put, grant
from tests.unit.tables.history.scenes import caller, newest
from tests.unit.tables.replacement.running import on_engine
from tests.unit.tables.replacement.staged import Staged
from tests.unit.tables.staging.scene import (
    HOUR_MS,
    KEYS,
    LOCKS,
    Paused,
    contents,
    delete,
    expire,
    expiring,
    fill,
    now_ms,
    observe,
    roll_back,
)


@pytest.fixture(params=["TXN", "STAGE_KEYS", "PUT_BATCH", "FINISH_RESTORE"])
def pauses(request, monkeypatch):
    """Run a test with a transaction, and with a pause before each phase of a staged rollback."""
    if request.param != "TXN":
        monkeypatch.setattr(limits, "txn_compare_pairs_max", 0)
    return lambda command: command.type == Command.CommandType.Value(request.param)


@pytest.fixture(params=["transaction", "staged"])
def both_sizes(request, monkeypatch):
    monkeypatch.setattr(limits, "txn_compare_pairs_max", 0 if request.param == "staged" else 100)


async def interrupted(engine, revision, pauses, *commands, **fields):
    paused = Paused(engine, roll_back(engine, revision, **fields), pauses)
    assert await paused.reach()
    await asyncio.sleep(15)
    await write(engine, *commands)
    return await paused.finish()


@pytest.mark.quick_cases(1)
@on_engine
async def test_expiry_is_no_conflict(engine, pauses):
    soon_ms, later_ms = now_ms() + 10_000, now_ms() + 2 * HOUR_MS
    *_, good = await write(
        engine,
        grant(1, soon_ms),
        etcd_put(b"k/leased", b"good", lease=1),
        put(b"k/lasting", b"good"),
        expiring(b"k/shortened", b"good", later_ms),
        expiring(b"k/untouched", b"good", soon_ms),
        expiring(b"k/renewed", b"good", 1),
    )
    keys = b"k/lasting", b"k/shortened", b"k/renewed", b"k/new"
    await write(engine, delete(b"k/leased"), *(expiring(key, b"bad", soon_ms) for key in keys))
    spoiled = newest(engine)
    response = await interrupted(engine, good, pauses, expire(soon_ms), unchanged_since=spoiled)
    records = observe(engine).records
    assert response.header.revision > spoiled
    assert contents(records) == {
        b"k/lasting": (b"good", 0, 0),
        b"k/shortened": (b"good", 0, later_ms),
    }
    assert all(
        record.create_revision > spoiled and record.version == 1 for record in records.values()
    )


@pytest.mark.parametrize("force", [False, True])
@pytest.mark.quick_cases(2)
@on_engine
async def test_write_is_a_conflict_unless_forced(engine, pauses, force):
    _, good = await write(engine, put(b"k/busy", b"good"), put(b"k/quiet", b"good"))
    await write(engine, put(b"k/busy", b"bad"), put(b"k/quiet", b"bad"))
    writes = put(b"k/busy", b"late"), put(b"k/new", b"late")
    outcome = await interrupted(engine, good, pauses, *writes, force=force)
    assert isinstance(outcome, Aborted) != force
    found = pairs(engine)
    assert found.pop(b"k/busy") in (b"late", b"good" if force else None)
    assert found == {b"k/quiet": b"good" if force else b"bad", b"k/new": b"late"}


@on_engine
async def test_force_excludes_unchanged_since(engine):
    good = await fill(engine)
    with pytest.raises(InvalidArgument, match="force and unchanged_since"):
        await roll_back(engine, good, force=True, unchanged_since=good)


@on_engine
async def test_written_ttls_are_undone_but_renewals_are_not(engine, both_sizes):
    deadline_ms, keys = now_ms() + 2 * HOUR_MS, (b"k/longer", b"k/renewed", b"k/shorter")
    *_, good = await write(engine, *(expiring(key, b"same", deadline_ms) for key in keys))
    await write(
        engine,
        expiring(b"k/longer", b"same", deadline_ms + HOUR_MS),
        expiring(b"k/shorter", b"same", deadline_ms - HOUR_MS),
    )
    for changed in 2, 0:
        renewal = KeyValue(key=b"k/renewed", deadline_ms=deadline_ms + 9 - changed)
        await write(engine, Command(type=Command.TOUCH, kv=renewal))
        assert (await roll_back(engine, good)).changed == changed
    assert [other.deadline_ms - deadline_ms for other in observe(engine).keys.values()] == [0, 9, 0]


@on_engine
async def test_session_does_not_expire_before_its_next_renewal(engine, both_sizes):
    first_ms = now_ms() + 10_000
    *_, good = await write(engine, *(expiring(key, b"idle", first_ms) for key in KEYS[:2]))
    await asyncio.sleep(9)
    await write(
        engine,
        expiring(KEYS[0], b"busy", first_ms + 9000),
        expiring(KEYS[1], b"busy", first_ms + 60_000),
    )
    await roll_back(engine, good)
    session, mistaken = contents(observe(engine).keys).values()
    assert (session, mistaken) == ((b"idle", 0, first_ms + 9000), (b"idle", 0, first_ms))


@pytest.mark.parametrize("key_count", [3, 16])
@on_engine
async def test_replacement_of_only_ttls_is_the_last_change(engine, key_count):
    await write(engine, put(KEYS[0]))
    states = []
    for ttl_ms in 2 * HOUR_MS, HOUR_MS:
        await (await Staged(engine).write(dict.fromkeys(KEYS[:key_count], b""), ttl_ms)).commit()
        states.append(contents(observe(engine).keys))
    await roll_back(engine, 0, last_change=True)
    assert contents(observe(engine).keys) == states[0] != states[1]


@on_engine
async def test_lock_keeps_its_present_holder(engine, both_sizes):
    former = {b"k/job/1f": 0x1F, b"k/job/-2": -2, b"k/service/31": 0x1F}
    await write(engine, *(grant(lease, now_ms() + HOUR_MS) for lease in (0x1F, -2, 3)))
    *_, good = await write(engine, *(etcd_put(key, lease=lease) for key, lease in former.items()))
    await write(engine, delete(b"k/", b"k0"), etcd_put(b"k/job/3", lease=3))
    holder = observe(engine).keys[b"k/job/3"]
    response = await roll_back(engine, good)
    assert (response.created, response.deleted, response.locks) == (1, 0, 3)
    assert list(pairs(engine)) == [b"k/job/3", b"k/service/31"]
    assert observe(engine).keys[b"k/job/3"] == holder


@pytest.mark.quick_cases(1)
@on_engine
async def test_locks_are_neither_the_last_change_nor_a_conflict(engine, pauses):
    await fill(engine)
    await write(engine, put(KEYS[0], b"bad"), delete(LOCKS[0]), etcd_put(b"k/z/a", lease=0xA))
    churn = delete(b"k/z/a"), delete(LOCKS[1]), etcd_put(LOCKS[0], lease=0xA)
    assert (await interrupted(engine, 0, pauses, *churn, last_change=True)).changed == 1
    assert pairs(engine)[KEYS[0]] == b"good"
    assert pairs(engine).keys() & {b"k/z/a", *LOCKS} == {LOCKS[0]}


@on_engine
async def test_no_lock_key_is_left_without_its_lease(engine, both_sizes):
    good, holder = await fill(engine), observe(engine).keys[LOCKS[0]]
    await write(engine, delete(LOCKS[1]), *map(put, LOCKS))
    await roll_back(engine, good)
    keys = observe(engine).keys
    assert (keys[LOCKS[0]].lease, keys[LOCKS[0]].create_revision) == (0xA, holder.create_revision)
    assert LOCKS[1] not in keys


@pytest.mark.quick_cases(1)
@on_engine
async def test_keys_get_a_later_revision_if_writes_reach_the_reserved_one(engine, pauses):
    later_ms = now_ms() + HOUR_MS
    *_, good = await write(engine, put(b"k/plain", b"good"), expiring(b"k/lock", b"a", later_ms))
    await write(engine, put(b"k/plain"), delete(b"k/lock"), expiring(b"k/lock", b"b", later_ms))
    others = [expiring(b"other/%d" % number, b"", later_ms) for number in range(20)]
    revision = (await interrupted(engine, good, pauses, *others)).header.revision
    lock, plain, *rest = (
        (key.create_revision, key.mod_revision) for key in observe(engine).keys.values()
    )
    assert (lock, plain) == ((revision, revision), (good - 1, revision))
    assert len(set(rest)) == len(others)
    assert all(created == modified < revision for created, modified in rest)


@on_engine
async def test_undelete_in_a_mixed_cluster_keeps_the_options(engine, monkeypatch):
    await fill(engine)
    options = observe(engine).table.meta.options
    monkeypatch.setattr(engine.peers, "all_have", lambda feature: feature != STAGING_PURPOSES)
    await engine.tables.delete(TABLE)
    await undelete(engine, Requester(0, "", b""), TABLE)
    assert observe(engine).table.meta.options == options


@on_engine
async def test_deletion_is_known_behind_a_swap_of_the_next_table(engine):
    last = await fill(engine)
    await engine.tables.delete(TABLE)
    await (await Staged(engine).write(dict.fromkeys(KEYS, b"new"))).commit()
    with pytest.raises(FailedPrecondition, match=f"`regatta rollback table --to={last}`"):
        await undelete(engine, Requester(0, "", b""), TABLE)
    with engine.snapshot() as snapshot:  # a follower has the entry that closed the old table
        assert copy_gap(Timeline(snapshot, TABLE), last + 1).old_until == 0


@pytest.mark.parametrize("dry_run", [False, True])
@pytest.mark.parametrize("quotas", [(0, 3), (200, 0)])
@pytest.mark.quick_cases(2)
@on_engine
async def test_dry_run_checks_the_quota_too(engine, both_sizes, dry_run, quotas):
    good = await fill(engine)
    await write(engine, delete(b"k/", b"k0"))
    await engine.tables.set_quota(TABLE, *quotas)
    with pytest.raises(ResourceExhausted, match=f"its quota of {max(quotas)} "):
        await roll_back(engine, good, dry_run=dry_run)
    assert list(pairs(engine)) == [b"other"]


@on_engine
async def test_quota_that_is_set_meanwhile_applies(engine, pauses):
    *_, good = await write(engine, put(b"k/1"), put(b"k/2"))
    await write(engine, delete(b"k/2"))
    error = await interrupted(engine, good, pauses, quota_command(0, 1))
    assert (error.reason, error.outcome) == (Reason.QUOTA_EXCEEDED, Outcome.NOT_APPLIED)
    assert list(pairs(engine)) == [b"k/1"]


@on_engine
async def test_status_reports_the_progress(engine):
    async def status():
        request = HistoryStatusRequest(name=TABLE)
        return (await HistoryService(engine).status(request, caller())).tables[0]

    good, shares = await fill(engine), []
    for kind in Command.PUT_BATCH, Command.FINISH_RESTORE:
        await write(engine, delete(b"k/", b"k0"))
        paused = Paused(engine, roll_back(engine, good), lambda one, kind=kind: one.type == kind)
        await paused.reach()
        shares.append((await status()).rollback_progress)
        await paused.finish()
    assert 0 < shares[0] < shares[1] == 1
    assert not (await status()).HasField("rollback_progress")


@on_engine
async def test_undelete_leaves_out_what_has_expired_and_ignores_the_quota(engine):
    await fill(engine)
    await engine.tables.set_quota(TABLE, 0, 0)
    lasting = observe(engine).records
    await write(engine, grant(1, 5), etcd_put(b"ended", lease=1), expiring(b"expired", b"", 5))
    await engine.tables.set_quota(TABLE, 10, 1)
    await engine.tables.delete(TABLE)
    response = await undelete(engine, Requester(0, "", b""), TABLE)
    found = observe(engine)
    assert (found.records, found.table.meta.options.quotas) == (lasting, (10, 1))
    assert response.key_count == len(found.keys)


@on_engine
async def test_former_kafka_table_can_be_rolled_back(engine, both_sizes):
    await fill(engine)
    assert observe(engine).table.meta.role == TableRole.KAFKA
    revision, before = newest(engine), (pairs(engine), observe(engine).positions)
    await write(engine, put(KEYS[0], b"bad"))
    await roll_back(engine, revision)
    assert (pairs(engine), observe(engine).positions) == before
