"""A node may propose a swap again, even if nothing was staged."""

import pytest

from regatta.base.errors import Aborted
from regatta.pb.mvcc_pb2 import Command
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
