"""A leaving node stops serving clients before its groups remove it."""

import asyncio
from functools import partial
from pathlib import Path

import pytest

from regatta.cluster.members import Reconciler, member_changes
from regatta.cluster.members.steps import to_change
from regatta.cluster.replica import opening
from regatta.raft import ChangeKind, Config
from regatta.storage import META_GROUP
from testing import virtual_time
from testing.waiting import wait_until_async
from tests.unit.cluster.replica.neighbours import Neighbours
from tests.unit.cluster.replica.nodes import TABLE, put, write


def reconciler_of(nodes: Neighbours, node: int) -> Reconciler:
    reconciler = nodes.engines[node].peers.reconciler
    assert reconciler is not None
    return reconciler


async def begin_to_leave(nodes: Neighbours) -> None:
    """Start removing node 3 of three, and return once it is asked to stop serving clients."""
    await nodes.start(1, 2, 3)
    await write(nodes.engines[1], put(b"key"))
    await wait_until_async(lambda: reconciler_of(nodes, 1).record.index)
    serving = asyncio.create_task(reconciler_of(nodes, 3).serve())
    await wait_until_async(lambda: reconciler_of(nodes, 1)._driver.conditions.serves(3))
    await reconciler_of(nodes, 1).change(partial(member_changes.remove, node=3))
    await asyncio.sleep(2)
    assert not serving.done()  # clients have no other node yet
    reconciler_of(nodes, 1)._driver.conditions.own.serves = True
    await serving


@pytest.mark.long
def test_groups_remove_node_after_it_stops_serving(tmp_path: Path) -> None:
    async def run() -> None:
        nodes = Neighbours(tmp_path, (1, 2, 3))
        await begin_to_leave(nodes)
        table = await nodes.engines[1].tables.for_write(TABLE)
        await asyncio.sleep(0.5)  # much longer than a step takes
        assert set(table.core.conf_state.voters) == {1, 2, 3}
        reconciler_of(nodes, 3).end_service()
        await wait_until_async(lambda: reconciler_of(nodes, 1).record.members.removed == [3])
        assert set(table.core.conf_state.voters) == {1, 2}
        await nodes.close()

    virtual_time.run(run())


def test_node_must_restart_if_removal_is_cancelled_late(tmp_path: Path) -> None:
    async def run() -> None:
        nodes = Neighbours(tmp_path, (1, 2, 3))
        await begin_to_leave(nodes)
        await reconciler_of(nodes, 1).change(partial(member_changes.promote, node=3))
        await wait_until_async(lambda: nodes.failures)
        assert nodes.failures == ["its removal was cancelled after it stopped serving: restart it"]
        await nodes.close()

    virtual_time.run(run())


@pytest.mark.long
def test_late_step_of_cancelled_change_is_undone(tmp_path: Path) -> None:
    async def run() -> None:
        nodes = Neighbours(tmp_path, (1, 2, 3))
        await nodes.start(1, 2, 3)
        await write(nodes.engines[1], put(b"key"))
        await asyncio.sleep(3)  # until all groups count as reconciled
        tables = [await engine.tables.for_write(TABLE) for engine in nodes.engines.values()]
        (table,) = (other for other in tables if other.leads)
        table.core.propose_conf_change(to_change((ChangeKind.REMOVE_NODE, table.node % 3 + 1)))
        reconciler_of(nodes, table.node)._driver.schedule(table)
        await wait_until_async(lambda: len(table.core.conf_state.voters) == 2)
        await wait_until_async(lambda: len(table.core.conf_state.voters) == 3)
        await nodes.close()

    virtual_time.run(run())


async def remove_leader(nodes: Neighbours, group: int) -> None:
    """Make node 3 apply its own removal as a group's leader, and expect another leader.

    This happens if a node is elected while its removal is in the log.
    """
    drivers = {node: reconciler_of(nodes, node)._driver for node in (1, 2, 3)}
    first, leaving = (drivers[node].handler.by_group[group] for node in (1, 3))

    def is_elected() -> bool:
        for driver in drivers.values():
            replica = driver.handler.by_group[group]
            if replica.leads and replica is not leaving:
                replica.core.transfer_leader(3)
                driver.schedule(replica)
        return leaving.leads and leaving.has_begun_term

    await reconciler_of(nodes, 3).close()  # it would hand the group over again
    await wait_until_async(is_elected)
    leaving.core.propose_conf_change(to_change((ChangeKind.REMOVE_NODE, 3)))
    drivers[3].schedule(leaving)
    await wait_until_async(lambda: 3 not in first.core.conf_state.voters)
    await wait_until_async(lambda: first.is_asleep)
    reconciler_of(nodes, 3).end_service()
    async with asyncio.timeout(3):  # virtual seconds
        await wait_until_async(lambda: reconciler_of(nodes, 1).record.members.removed == [3])
        await nodes.engines.pop(3).close()
        await wait_until_async(lambda: first.core.leader in (1, 2))


@pytest.mark.long
def test_catalogue_replaces_leader_that_was_removed(tmp_path: Path) -> None:
    async def run() -> None:
        nodes = Neighbours(tmp_path, (1, 2, 3))
        await begin_to_leave(nodes)
        await remove_leader(nodes, META_GROUP)
        await nodes.close()

    virtual_time.run(run())


@pytest.mark.parametrize("is_older_version", [False, True])
@pytest.mark.quick_cases(1)
def test_idle_table_replaces_leader_that_was_removed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, is_older_version: bool
) -> None:
    if is_older_version:
        older = {"steps_down_on_removal": False}
        monkeypatch.setattr(opening, "Config", lambda **fields: Config(**fields | older))

    async def run() -> None:
        nodes = Neighbours(tmp_path, (1, 2, 3))
        await begin_to_leave(nodes)
        await remove_leader(nodes, (await nodes.engines[1].tables.for_write(TABLE)).id)
        await write(nodes.engines[1], put(b"more"))
        await nodes.close()

    virtual_time.run(run())
