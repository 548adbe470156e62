"""A promotion that meets the end of an earlier role, in a cluster of three nodes."""

import asyncio
from contextlib import asynccontextmanager

from regatta.replication.roles.events import PromotionRequested, Superseded
from regatta.replication.roles.heard_revisions import HeardRevisions
from regatta.replication.roles.keeper import RoleKeeper
from regatta.replication.roles.locality import LocalFlags
from regatta.replication.roles.machine import step
from regatta.replication.roles.role import Generation
from regatta.replication.roles.settling import latest_states, settle_tables
from regatta.storage.revision_floors import is_jump
from regatta.tables.history.epochs import next_id
from regatta.tables.history.revisions import newest_revision
from testing import virtual_time
from testing.waiting import wait_until_async
from tests.unit.cluster.replica.neighbours import Neighbours
from tests.unit.cluster.replica.nodes import TABLE, put, write


@asynccontextmanager
async def cluster_in(directory):
    """Yield the engine and keeper of a node that does not lead the catalogue."""
    nodes = Neighbours(directory, (1, 2, 3))
    await nodes.start(1, 2, 3)
    keepers = {other: RoleKeeper(other, LocalFlags(), ()) for other in nodes.engines.values()}
    engine = next(keeper for keeper in keepers if not keeper.tables.catalogue.leads)
    await engine.cluster_id()
    await write(engine, put(b"key"))
    yield engine, keepers[engine]
    await asyncio.gather(*(keeper.close() for keeper in keepers.values()))
    await nodes.close()


def replaced_role(keeper):
    news = Superseded(Generation(next_id(keeper.role.identity), 1), ("other",), b"n" * 16)
    return step(keeper.role, news).role


def test_promotion_during_a_step_down_continues_above_the_other_cluster(tmp_path):
    async def run():
        async with cluster_in(tmp_path) as (engine, keeper):
            await keeper._store(replaced := replaced_role(keeper))
            await keeper.handle(PromotionRequested(next_id(replaced.generation.origin), ()))
            [table] = await latest_states(engine, [TABLE])
            assert keeper.role.leads
            assert table.meta.upstream is None
            assert is_jump(0, newest_revision(table))

    virtual_time.run(run())


def test_any_node_reverses_a_late_step_down_of_a_table(tmp_path):
    async def run():
        async with cluster_in(tmp_path) as (engine, keeper):
            replaced = replaced_role(keeper)
            await keeper.handle(PromotionRequested(next_id(replaced.generation.origin), ()))
            await settle_tables(engine, replaced, [TABLE], lambda: True, HeardRevisions(engine))
            assert engine.tables.is_followed(TABLE)
            await wait_until_async(lambda: not engine.tables.is_followed(TABLE))
            await write(engine, put(b"key"))

    virtual_time.run(run())
