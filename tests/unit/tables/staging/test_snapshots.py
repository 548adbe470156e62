"""A snapshot with the staged table lets a replica apply the rest of any operation."""

import shutil
from itertools import count

import pytest

from regatta.base import limits
from regatta.base.errors import Reason
from regatta.pb.peer_pb2 import ChunkRequest
from regatta.raft import Snapshot, decode_conf_state
from regatta.tables.snapshots.chunk_writer import ChunkWriter
from regatta.tables.snapshots.chunks import IS_RESTORED, make_chunk
from regatta.tables.snapshots.fetcher import PROGRESS
from testing import virtual_time
from tests.unit.cluster.replica.nodes import TABLE, engine_in, put, write
from tests.unit.tables.replacement.staged import Staged, rows
from tests.unit.tables.staging.operations import OPERATIONS
from tests.unit.tables.staging.scene import Paused, fill, observe, spoil

STAGING = ["large Rollback", "large Sync", "large Replacement"]
STAGING += ["Restore", "Refill", "FollowerCopy", "Undelete"]


def staged_records(engine, group):
    with engine.snapshot() as snapshot:
        staged = snapshot.restoring(group)
        return staged and (staged._replace(table_id=0), snapshot.staged_state(group)[4:])


def chunk_of(engine, replica, *, is_stalled=True, **fields):
    request = ChunkRequest(group=replica.id, table=TABLE, reads_table_meta=True, **fields)
    with engine.snapshot() as snapshot:
        stalled = snapshot.restoring(replica.id) if is_stalled else None
        return make_chunk(snapshot, engine._driver.storage.log, replica, request, stalled)


async def transfer(engine, replica, writer, index=0):
    """Store the chunks of the table, or with *index* of its staged table. Return the last one."""
    position = {"index": index, "for_staged_table": bool(index), "reads_staged_table": True}
    while True:
        response = chunk_of(engine, replica, **position)
        code, _, progress = await writer.add(replica, response.chunk, is_staged=bool(index))
        assert not code, (response.problem, progress)
        if response.is_last:
            return response
        with engine.snapshot() as snapshot:
            position["incarnation"] = snapshot.find(TABLE, hidden=True).incarnation
        position["index"] = PROGRESS.unpack_from(progress)[0]
        position["last_key"] = progress[PROGRESS.size :]


async def install_own_snapshot(engine, replica):
    writer = ChunkWriter(engine._driver)
    last = await transfer(engine, replica, writer)
    assert last.is_restoring
    await transfer(engine, replica, writer, last.index)
    replica.is_held = True
    members = decode_conf_state(last.membership)
    await writer.replace(replica, Snapshot(last.index, last.term, members, last.sources))


async def interrupt(engine, name, entry):
    """Return None if the operation has too few entries, else whether it ended from a snapshot."""
    kind, is_large = OPERATIONS[name]
    operation = kind(engine, is_large=is_large)
    await fill(engine)
    await operation.remember()
    await spoil(engine)
    await operation.prepare()
    before, entries = observe(engine), count()
    paused = Paused(engine, operation.run(), lambda _: next(entries) == entry)
    is_staged = None
    if await paused.reach():
        with engine.snapshot() as snapshot:
            table = snapshot.find(TABLE, hidden=True)
        if is_staged := bool(table and (records := staged_records(engine, table.group))):
            await install_own_snapshot(engine, engine._driver.handler.by_group[table.group])
            assert staged_records(engine, table.group) == records
            with engine.snapshot() as snapshot:
                installed = snapshot.find(TABLE, hidden=True)
            assert installed.table_id != table.table_id
            assert installed.has_live_copy == table.has_live_copy
    if error := await paused.finish():  # a rollback reads the history, which a snapshot lacks
        assert (name, error.reason) == ("large Rollback", Reason.REVISION_COMPACTED)
        assert observe(engine).records == before.records
        return False
    operation.check(before, observe(engine))
    return is_staged


@pytest.mark.parametrize("name", STAGING)
@pytest.mark.quick_cases(2)
def test_operation_continues_from_a_snapshot_before_each_entry(tmp_path, monkeypatch, name):
    async def run(entry):
        print("before entry", entry)
        async with engine_in(tmp_path / "node") as engine:
            return await interrupt(engine, name, entry)

    monkeypatch.setattr(limits, "page_bytes_max", 200)
    found = []
    while None not in found:
        found.append(virtual_time.run(run(len(found))))
        shutil.rmtree(tmp_path / "node")
    assert True in found


def test_staged_table_is_sent_only_if_it_has_stalled_and_is_unchanged(tmp_path):
    async def run():
        async with engine_in(tmp_path) as engine:
            await write(engine, put(b"key"))
            await Staged(engine).write(rows(3))
            replica = engine.tables.intact[TABLE]
            asked = {"reads_staged_table": True}
            assert chunk_of(engine, replica).problem == IS_RESTORED
            assert chunk_of(engine, replica, is_stalled=False, **asked).problem == IS_RESTORED
            asked |= {"index": chunk_of(engine, replica, **asked).index, "for_staged_table": True}
            assert chunk_of(engine, replica, **asked).is_last
            await write(engine, put(b"other"))
            assert "has changed" in chunk_of(engine, replica, **asked).problem

    virtual_time.run(run())
