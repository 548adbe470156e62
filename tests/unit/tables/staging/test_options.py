"""The log decides whether a table is still new when the options of a backup reach it."""

import pytest

from regatta.pb.members_pb2 import DEFAULT_OPTIONS
from regatta.pb.mvcc_pb2 import Command
from regatta.storage.table_meta import TableOptions
from regatta.tables.staging.options import restore_options
from regatta.tables.staging.policy import Purpose
from regatta.tables.staging.staged_table import StagedTable
from tests.unit.cluster.replica.nodes import TABLE, engine_in, write
from tests.unit.replication.link import Link, revision_of
from tests.unit.tables.replacement.running import on_engine
from tests.unit.tables.staging.scene import Paused

SAVED = TableOptions(1000, 2000, 30)
# What happens while the options are on their way; the options that the table has afterwards.
RACES = {
    "creation": (lambda engine: engine.tables.for_write(TABLE), SAVED),
    "put": (lambda engine: write(engine, Command(kv={"key": b"a"})), TableOptions()),
    "retention": (lambda engine: engine.tables.set_retention(TABLE, 5), TableOptions(5, 2000, 30)),
    "quota": (lambda engine: engine.tables.set_quota(TABLE, 0, 5), TableOptions(1000, 0, 5)),
}


async def give_options(engine, saved):
    replica = await engine.tables.for_staging(TABLE, creates=True)
    return await restore_options(StagedTable(engine, replica, Purpose.RESTORE), saved)


def options_of(engine):
    with engine.snapshot() as snapshot:
        return snapshot.find(TABLE, hidden=True).meta.options


@pytest.mark.parametrize("race", RACES)
@on_engine
async def test_options_yield_to_a_concurrent_change(engine, race):
    change, expected = RACES[race]
    paused = Paused(engine, give_options(engine, SAVED), lambda one: one.is_default)
    assert await paused.reach()
    await engine.tables.for_write(TABLE)
    await change(engine)
    assert await paused.finish() is True
    assert options_of(engine) == expected


@on_engine
async def test_hidden_table_gets_the_options_of_the_last_restore(engine):
    for saved in SAVED, TableOptions(5):
        await give_options(engine, saved)
        assert TABLE in engine.tables.hidden
        assert options_of(engine) == saved


@on_engine
async def test_condition_is_only_logged_if_all_members_check_it(engine, monkeypatch):
    monkeypatch.setattr(engine.peers, "all_have", lambda feature: feature != DEFAULT_OPTIONS)
    paused = Paused(engine, give_options(engine, SAVED), lambda one: one.is_default)
    assert not await paused.reach()
    await paused.finish()
    assert options_of(engine) == SAVED


@pytest.mark.parametrize("was_written", [False, True])
@pytest.mark.parametrize("event", ["compaction", "switchover"])
@on_engine
async def test_restart_of_the_history_does_not_matter(engine, tmp_path_factory, event, was_written):
    await engine.tables.for_write(TABLE)
    for kind in [Command.PUT, Command.DELETE] if was_written else [Command.DUMMY]:
        await write(engine, Command(type=kind, kv={"key": b"a"}))
    async with engine_in(tmp_path_factory.mktemp("follower")) as follower:
        if event == "compaction":
            await engine.tables.compact(TABLE, revision_of(engine))
        else:
            await follower.cluster_id()
            replica = await follower.tables.create_followed(TABLE, 0)
            await Link(engine, follower, await engine.cluster_id()).copy()
            promotion = Command(type=Command.PROMOTE, previous_revision=revision_of(engine))
            await follower.change(replica, promotion)
            engine = follower
        await give_options(engine, SAVED)
        assert options_of(engine) == (TableOptions() if was_written else SAVED)
