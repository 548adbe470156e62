"""Starts a cluster on the files left by a power cut, and verifies all acknowledged writes."""

import asyncio
from collections.abc import Sequence
from pathlib import Path

from tests.faults.powercut.check import NEW_KEY, check_found
from tests.integration.daemon.history import History
from tests.unit.cluster.replica.neighbours import Neighbours
from tests.unit.cluster.replica.nodes import pairs, put, write


def check_cluster(
    root: Path,
    nodes: Sequence[int],
    tables: Sequence[bytes],
    histories: list[History],
    timeout_s: float = 40.0,
) -> None:
    """Assert that two of *nodes* have all acknowledged writes, and that the third catches up.

    Call this in a separate process: the nodes only stop when it exits.
    """
    asyncio.run(asyncio.wait_for(start_and_check(root, nodes, tables, histories), timeout_s))


async def start_and_check(
    root: Path, nodes: Sequence[int], tables: Sequence[bytes], histories: list[History]
) -> None:
    """Start two nodes, read and write, and check that the third reaches the same state."""
    neighbours = Neighbours(root, nodes)
    await neighbours.start(*nodes[:2])
    found = await read(neighbours, nodes[0], tables)
    check_found(found, histories)
    assert await read(neighbours, nodes[1], tables) == found, "two nodes have different keys"
    await write(neighbours.engines[nodes[1]], put(NEW_KEY), table=tables[0])
    await neighbours.start(nodes[2])
    found[NEW_KEY] = b"value"
    third = await read(neighbours, nodes[2], tables)
    assert third == found, "the third node has different keys"
    assert not neighbours.failures, neighbours.failures


async def read(neighbours: Neighbours, node: int, tables: Sequence[bytes]) -> dict[bytes, bytes]:
    """Return the contents of *tables*, read linearizably through one node."""
    engine, found = neighbours.engines[node], {}
    for table in tables:
        await engine.catch_up(table)
        if table in engine.tables:
            found |= pairs(engine, table)
    return found
