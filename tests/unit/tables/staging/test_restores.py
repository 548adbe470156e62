"""A restore leaves neither a second holder of a lock, nor staged keys that nobody can resume."""

import asyncio

import pytest

from regatta.base.errors import InvalidArgument
from regatta.pb.maintenance_pb2 import RestoreInfo, RestoreMessage
from regatta.pb.mvcc_pb2 import Command
from regatta.storage.eras import HISTORY_OFF
from regatta.storage.leases import lease_of
from regatta.tables.backups.restoring import restore, stored_id_of
from regatta.tables.history.revisions import newest_revision
from regatta.tables.staging.abandoned import unfinished
from tests.unit.cluster.replica.nodes import TABLE, write
from tests.unit.storage.key_spaces import etcd_put
from tests.unit.tables.backups.streams import backup, messages, put_back, with_end
from tests.unit.tables.replacement.running import on_engine
from tests.unit.tables.staging.scene import LOCKS, Paused, delete, fill, now_ms, observe

# What happens after the backup, in which lease A holds a lock and B waits; the remaining leases.
LATER = {
    "nothing": ([], {0xA, 0xB}),
    "the waiter leaves": ([delete(LOCKS[1])], {0xA, 0xB}),
    "the waiter acquires it": ([delete(LOCKS[0])], {0xA}),
    "the order is reversed": ([delete(LOCKS[0]), etcd_put(LOCKS[0], lease=0xA)], {0xA}),
    "another lock": ([etcd_put(b"new/b", lease=0xB), etcd_put(b"new/a", lease=0xA)], {0xA}),
    "a key that is no lock": ([etcd_put(b"new/a", lease=0xB)], {0xA, 0xB}),
}


@pytest.mark.parametrize("when", ["before", "without history", "during the swap"])
@pytest.mark.parametrize("later", LATER)
@pytest.mark.quick_cases(4)
@on_engine
async def test_holder_loses_its_lease_with_its_lock(engine, later, when):
    commands, remaining = LATER[later]
    await fill(engine)
    chunks = await backup(engine)
    if when == "without history":
        await engine.tables.set_retention(TABLE, HISTORY_OFF)
    kind = Command.FINISH_RESTORE if when == "during the swap" else Command.PUT_BATCH
    restoring = put_back(engine, chunks, taken_ms=now_ms())
    paused = Paused(engine, restoring, lambda command: command.type == kind)
    assert await paused.reach()
    await write(engine, *commands)
    assert await paused.finish() > 0
    assert set(map(lease_of, observe(engine).leases)) == remaining


@pytest.mark.parametrize("retention_ms", [0, HISTORY_OFF], ids=["history", "no history"])
@on_engine
async def test_newer_backup_revokes_nothing(engine, retention_ms):
    await fill(engine)
    await engine.tables.set_retention(TABLE, retention_ms)
    chunks, expected = await backup(engine), observe(engine)
    await write(engine, etcd_put(b"released/a", lease=0xA))
    await asyncio.sleep(5)
    taken_ms = now_ms()
    await asyncio.sleep(5)
    await put_back(engine, chunks, taken_ms=taken_ms)
    assert observe(engine).records.keys() == expected.records.keys()


@pytest.mark.parametrize("restore_id", [b"", bytes(16)], ids=["without an id", "with an id"])
@on_engine
async def test_failed_restore_is_kept_only_if_it_can_resume(engine, restore_id):
    await fill(engine)
    invalid = with_end(await backup(engine), RestoreMessage())
    with pytest.raises(InvalidArgument, match="chunk expected"):
        await restore(engine, RestoreInfo(table=TABLE, id=restore_id), invalid, "")
    await asyncio.sleep(1)
    assert bool(unfinished(engine)) == bool(restore_id)


@on_engine
async def test_revision_is_reported_even_if_another_request_has_raised_it(engine):
    """Two requests for one backup share the staged table, but each has its own floor."""
    await fill(engine)
    info = RestoreInfo(table=TABLE, id=bytes(16))
    restoring = restore(engine, info, messages(await backup(engine)), "")
    paused = Paused(engine, restoring, lambda command: command.type == Command.FINISH_RESTORE)
    assert await paused.reach()
    with engine.snapshot() as snapshot:
        record = snapshot.restoring(snapshot.find(TABLE).group)
    floor = record.revision_floor + 1000
    part = {"id": stored_id_of(info), "previous": record.position, "next": record.position}
    await write(engine, Command(type=Command.PUT_BATCH, restore=part, revision_floor=floor))
    response = await paused.finish()
    with engine.snapshot() as snapshot:
        assert response.index == newest_revision(snapshot.find(TABLE)) == floor
