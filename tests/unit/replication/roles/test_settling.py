"""A change of role that meets other changes of a table."""

from regatta.pb.mvcc_pb2 import Command
from regatta.replication.roles.heard_revisions import HeardRevisions
from regatta.replication.roles.role import Generation, ReplicationRole, RoleCause, RoleState
from regatta.replication.roles.settling import latest_states, settle_table, settle_tables
from testing import virtual_time
from tests.unit.cluster.replica.neighbours import Neighbours
from tests.unit.cluster.replica.nodes import TABLE, put, write


def test_table_that_is_being_deleted_is_read_again(tmp_path):
    async def run():
        nodes = Neighbours(tmp_path, (1,))
        await nodes.start(1)
        engine = nodes.engines[1]
        await write(engine, put(b"key"))
        [table] = await latest_states(engine, [TABLE])
        replica = engine.tables.intact[TABLE]
        await engine.change(replica, Command(type=Command.CLOSE_TABLE))
        generation = Generation(origin=b"o" * 16, number=1)
        role = ReplicationRole(RoleState.HANDING_OVER, RoleCause.SWITCHOVER, b"i" * 16, generation)
        assert not await settle_table(engine, role, table, 0)
        assert await settle_tables(engine, role, [TABLE], lambda: True, HeardRevisions(engine))
        assert not engine.tables.has(TABLE)
        await nodes.close()

    virtual_time.run(run())
