"""The quorum is lost at the moment at which it matters most."""

import asyncio

import pytest

from regatta.base.errors import Outcome
from regatta.pb.mvcc_pb2 import Command
from testing import virtual_time
from tests.unit.cluster.replica.neighbours import Neighbours
from tests.unit.cluster.replica.nodes import TABLE
from tests.unit.tables.staging.operations import OPERATIONS
from tests.unit.tables.staging.scene import Paused, fill, observe, spoil


@pytest.mark.parametrize("name", ["large Rollback", "large Sync", "large Replacement", "Restore"])
@pytest.mark.quick_cases(1)
def test_logged_swap_is_not_reported_as_not_applied(tmp_path, name):
    async def run():
        nodes = Neighbours(tmp_path, (1, 2, 3))
        await nodes.start(1, 2, 3)
        good = await fill(nodes.engines[1])
        engine = nodes.engines[leader := nodes.engines[1].tables.intact[TABLE].core.leader]
        await engine.catch_up(TABLE)
        operation = OPERATIONS[name][0](engine, is_large=True)
        await operation.remember()
        operation.revision = good
        await spoil(engine)
        before = observe(engine)
        paused = Paused(engine, operation.run(), lambda one: one.type == Command.FINISH_RESTORE)
        assert await paused.reach()
        nodes.deaf = {leader}  # the others receive the entry, but it hears of no commit
        error = await paused.finish()
        nodes.deaf = set()
        await asyncio.sleep(2)
        assert observe(engine).table.incarnation != before.table.incarnation
        assert error.outcome is Outcome.UNKNOWN
        await nodes.close()

    virtual_time.run(run())
