"""A leaving node stops serving clients before its groups remove it."""

import asyncio
from functools import partial
from pathlib import Path

from regatta.cluster.members import Reconciler, member_changes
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
    await serving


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
