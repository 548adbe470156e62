"""A cluster that no longer has a leader cluster can replace the tables that it has followed."""

import pytest

from regatta.base.errors import FailedPrecondition
from regatta.pb.mvcc_pb2 import Command
from regatta.tables.engine.write_policy import WritePolicy
from regatta.tables.staging.policy import Purpose
from regatta.tables.staging.staged_table import StagedTable
from tests.unit.cluster.replica.nodes import TABLE, put, write
from tests.unit.tables.replacement.running import on_engine
from tests.unit.tables.staging.scene import observe


@pytest.mark.parametrize("has_leader", [False, True])
@pytest.mark.parametrize("purpose", [Purpose.RESTORE, Purpose.REFILL, Purpose.ROLLBACK])
@pytest.mark.quick_cases(1)
@on_engine
async def test_only_restore_and_refill_end_following(engine, monkeypatch, purpose, has_leader):
    replica = await engine.tables.create_followed(TABLE, 0)
    monkeypatch.setattr(WritePolicy, "accepts_writes", lambda *_: not has_leader)
    staged = StagedTable(engine, replica, purpose)
    batch = Command(type=Command.PUT_BATCH, batch=[{"key": b"staged"}])
    staging = staged.append([staged.step(batch.SerializeToString())])
    if has_leader or purpose == Purpose.ROLLBACK:
        with pytest.raises(FailedPrecondition, match="follows a leader cluster"):
            await staging
    else:
        await staging
        await staged.finish(Command())
        await write(engine, put(b"written", b""))
        assert set(observe(engine).records) == {b"staged", b"written"}
