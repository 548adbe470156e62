"""The swap of a staged table that has no keys."""

import pytest

from regatta.base.errors import Aborted, ResourceExhausted
from regatta.pb.mvcc_pb2 import Command
from regatta.storage.disk_reserve import DiskReserve
from regatta.tables.staging.policy import Purpose
from regatta.tables.staging.staged_table import StagedTable
from tests.unit.cluster.replica.nodes import TABLE, write
from tests.unit.tables.replacement.running import on_engine


@pytest.mark.parametrize("purpose", [Purpose.RESTORE, Purpose.REFILL, Purpose.UNDELETE])
@on_engine
async def test_swap_of_an_empty_table_is_applied_only_once(engine, monkeypatch, purpose):
    replica, propose, swaps = await engine.tables.for_write(TABLE), engine.propose, []

    def recording(group, command, **options):
        if Command.FromString(command).type == Command.FINISH_RESTORE:
            swaps.append(command)
        return propose(group, command, **options)

    monkeypatch.setattr(engine, "propose", recording)
    await StagedTable(engine, replica, purpose).finish(Command())
    await write(engine, Command(kv={"key": b"later"}))
    with pytest.raises(Aborted):
        await propose(replica, swaps[0], adds_data=False)
    with engine.snapshot() as snapshot:
        assert snapshot.find(TABLE).key_count == 1


@pytest.mark.parametrize("purpose", [Purpose.RESTORE, Purpose.REFILL])
@on_engine
async def test_empty_table_is_swapped_in_on_a_nearly_full_disk(engine, monkeypatch, purpose):
    replica = await engine.tables.for_write(TABLE)
    await write(engine, Command(kv={"key": b"earlier"}))
    monkeypatch.setattr(DiskReserve, "_fits", lambda *_, adds_data, **__: not adds_data)
    with pytest.raises(ResourceExhausted):
        await write(engine, Command(kv={"key": b"rejected", "value": bytes(100_000)}))
    await StagedTable(engine, replica, purpose).finish(Command())
    with engine.snapshot() as snapshot:
        assert snapshot.find(TABLE).key_count == 0
