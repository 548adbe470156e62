"""A hidden table is missing for clients until its log reveals it, or it is discarded."""

import asyncio

import pytest

from regatta.base import effects
from regatta.base.errors import (
    Aborted,
    InvalidArgument,
    NotFound,
    Outcome,
    ResourceExhausted,
    Unavailable,
)
from regatta.base.limits import leftovers_interval_s
from regatta.pb.mvcc_pb2 import Command
from regatta.tables.engine import Timeline
from regatta.tables.engine.local_tables import table_creation
from regatta.tables.kv.table_limit import TableLimit
from testing import virtual_time
from tests.unit.cluster.replica.nodes import TABLE, engine_in, pairs, put, write
from tests.unit.tables.replacement.running import on_engine

ID = b"i" * 16
CLOSE = Command(type=Command.CLOSE_TABLE, meta={"is_hidden": True})
CANCEL = Command(type=Command.CANCEL_RESTORE)


def hide(engine, name=TABLE):
    return engine.tables.for_staging(name, creates=True, is_explicit=True)


def stage(engine, replica, **restore):
    restore |= {"id": ID, "next": 1}
    batch = [{"key": b"staged", "value": b"1"}]
    return engine.change(replica, Command(type=Command.PUT_BATCH, batch=batch, restore=restore))


def finish(engine, replica, **restore):
    restore |= {"id": ID, "previous": 1, "next": 1, "incarnation": ID}
    return engine.change(replica, Command(type=Command.FINISH_RESTORE, restore=restore))


def deletion(engine):
    with engine.snapshot() as snapshot:
        return Timeline(snapshot, TABLE).deleted


@on_engine
async def test_table_is_missing_until_it_is_filled(engine):
    tables, replica = engine.tables, await hide(engine)
    with pytest.raises(Aborted):
        await finish(engine, replica)
    await stage(engine, replica)
    assert not any([tables.has(TABLE), len(tables), tables.groups(), tables.stored_states()])
    assert not engine.snapshot().find(TABLE)
    for change in tables.set_retention, tables.raise_revision:
        with pytest.raises(NotFound):
            await change(TABLE, 1000)
    await finish(engine, replica)
    assert tables.intact == {TABLE: replica}
    assert pairs(engine) == {b"staged": b"1"}
    assert not await tables.discard(replica, cancels=True)
    assert not replica.listeners


@on_engine
async def test_table_is_visible_until_all_members_can_hide_it(engine):
    engine.tables.can_hide = lambda: False
    await hide(engine)
    assert not await engine.tables.discard_hidden(TABLE)
    assert TABLE in engine.tables


@on_engine
async def test_write_reveals_the_table_and_the_restore_continues(engine):
    await stage(engine, replica := await hide(engine))
    await write(engine, put(b"key"))
    assert pairs(engine) == {b"key": b"value"}
    await finish(engine, replica)
    assert pairs(engine) == {b"staged": b"1"}


@pytest.mark.parametrize("is_racing", [False, True])
@on_engine
async def test_write_cannot_spoil_an_undelete(engine, is_racing):
    staged = stage(engine, replica := await hide(engine), purpose="UNDELETE")
    if not is_racing:
        await staged
    effects.track(request := effects.Effects())
    with pytest.raises(Unavailable, match="being undeleted") as caught:
        await write(engine, put(b"key"))
    assert request.settle(caught.value).outcome is Outcome.NOT_APPLIED
    await finish(engine, replica, purpose="UNDELETE")
    await write(engine, put(b"key"))
    assert pairs(engine).keys() == {b"key", b"staged"}


@on_engine
async def test_discarding_keeps_an_earlier_deletion(engine):
    await write(engine, put(b"key"))
    await engine.tables.delete(TABLE)
    assert (deleted := deletion(engine))
    await stage(engine, replica := await hide(engine))
    assert deletion(engine) == deleted
    assert not await engine.tables.discard_hidden(TABLE)
    await engine.change(replica, CANCEL)
    assert await engine.tables.discard_hidden(TABLE)
    await stage(engine, await hide(engine))
    await engine.tables.delete(TABLE)
    assert not engine.snapshot().find(TABLE, hidden=True)
    assert deletion(engine) == deleted


@on_engine
async def test_dry_run_keeps_its_table(engine):
    restore = {"id": ID, "next": 1, "purpose": "DRY_RUN", "slot": 4}
    await engine.change(await hide(engine), Command(type=Command.TXN, restore=restore))
    assert not await engine.tables.discard_hidden(TABLE)


@pytest.mark.parametrize("has_crashed", [False, True])
@pytest.mark.parametrize("is_retry", [False, True])
@on_engine
async def test_requests_succeed_while_the_table_is_discarded(engine, has_crashed, is_retry):
    old = await hide(engine)
    discarding = engine.change(old, CLOSE) if has_crashed else engine.tables.discard_hidden(TABLE)
    request = hide(engine) if is_retry else engine.tables.for_write(TABLE)
    _, new = await asyncio.gather(discarding, request)
    assert old.is_deleted
    await stage(engine, new)
    assert (TABLE in engine.tables.hidden) == is_retry


@on_engine
async def test_followed_table_takes_the_place_of_a_hidden_one(engine):
    await stage(engine, await hide(engine))
    await engine.tables.create_followed(TABLE, 0)
    assert engine.tables.is_followed(TABLE)


def test_sweep_after_a_restart_keeps_only_what_can_be_resumed(tmp_path):
    async def run():
        async with engine_in(tmp_path) as engine:
            await hide(engine, b"unused")
            await engine.change(await hide(engine, b"closed"), CLOSE)
            await stage(engine, await hide(engine))
        async with engine_in(tmp_path) as engine:
            await asyncio.sleep(1.5 * leftovers_interval_s)
            assert len(engine.tables.hidden) == 3
            await asyncio.sleep(leftovers_interval_s)
            assert list(engine.tables.hidden) == [TABLE]
            await finish(engine, await engine.tables.for_staging(TABLE, creates=False))
            assert list(engine.tables.groups()) == [TABLE]

    virtual_time.run(run())


def test_limits_on_new_tables_apply(tmp_path):
    async def run():
        async with engine_in(tmp_path, table_limit=TableLimit(1, by_writes=False)) as engine:
            with pytest.raises(NotFound):
                await engine.tables.for_staging(TABLE, creates=True)
            replica = await hide(engine)
            with pytest.raises(ResourceExhausted):
                await hide(engine, b"second")
            with pytest.raises(NotFound):
                await write(engine, put(b"key"))
            assert await engine.tables.for_write(TABLE, is_topic=True) is replica
            assert TABLE in engine.tables

    virtual_time.run(run())


def test_reuse_is_not_logged_as_a_creation(tmp_path, caplog):
    async def run():
        async with engine_in(tmp_path) as engine:
            assert await hide(engine) is await hide(engine)

    with caplog.at_level("INFO", "regatta"):
        virtual_time.run(run())
    assert caplog.text.count("created hidden table") == 1


@pytest.mark.parametrize("is_filled_first", [False, True])
@on_engine
async def test_creation_succeeds_only_if_it_reveals_the_table(engine, is_filled_first):
    await stage(engine, replica := await hide(engine))
    if not is_filled_first:
        assert await engine.tables.create(TABLE, "") is replica
        assert pairs(engine) == {}
        return
    filled = finish(engine, replica)
    effects.track(request := effects.Effects())
    assert not engine.tables.has(TABLE)
    with pytest.raises(InvalidArgument, match="already exists") as caught:
        await engine.tables.create(TABLE, "")
    assert request.settle(caught.value).outcome is Outcome.NOT_APPLIED
    await filled
    assert pairs(engine) == {b"staged": b"1"}


@on_engine
async def test_creation_fails_if_another_node_is_first(engine):
    other = engine.change(engine.tables.catalogue, table_creation(TABLE, ID))
    assert not engine.tables.has(TABLE)
    with pytest.raises(InvalidArgument, match="already exists"):
        await engine.tables.create(TABLE, "")
    await other
    assert engine.snapshot().find(TABLE).incarnation == ID
