"""A batch for a reassigned partition is rejected, because it does not match the stored position.

Two nodes of a cluster read a topic in one group. The first node's batches are held back until the
group has moved some of its partitions to the second node, and that node has applied their records.
"""

import asyncio
from pathlib import Path

import pytest

from regatta.kafka.consuming import flows, restarts
from regatta.tables.engine import Applied, Engine
from testing.waiting import wait_until_async
from tests.integration.kafka.consuming import NODES, RECORD_COUNT, TABLE, TOPIC, consuming, pairs_of
from tests.integration.kafka.mock_cluster import MockCluster, partition_count
from tests.unit.cluster.replica.neighbours import Neighbours
from tests.unit.cluster.replica.nodes import pairs


def hold_back(engine: Engine) -> asyncio.Event:
    """Block the engine's Kafka batch proposals until the returned event is set."""
    propose, may_go = engine.propose_batch, asyncio.Event()

    async def held(table: bytes, command: bytes, **options: bool) -> asyncio.Future[Applied]:
        await may_go.wait()
        return await propose(table, command, **options)

    engine.propose_batch = held  # type: ignore[method-assign]
    return may_go


def applied(engine: Engine) -> dict[int, int]:
    """Return how many records were applied, by partition."""
    return {position.partition: position.applied for position in engine.positions(TABLE)}


async def share_and_be_late(nodes: Neighbours, address: str) -> None:
    """Let the first node read all partitions, then lose some before its batches are applied."""
    late, other = nodes.engines[1], nodes.engines[2]
    may_go = hold_back(late)
    expected = {key: value for n in range(partition_count) for key, value in pairs_of(n).items()}
    all_applied = dict.fromkeys(range(partition_count), RECORD_COUNT)
    async with consuming(late, address) as consumer:
        read = consumer._topics[TOPIC]
        await wait_until_async(lambda: read.record_count == partition_count * RECORD_COUNT)
        async with consuming(other, address):
            await wait_until_async(lambda: RECORD_COUNT in applied(other).values())
            assert applied(other) != all_applied
            may_go.set()
            for engine in (late, other):
                await wait_until_async(
                    lambda engine=engine: len(applied(engine)) == partition_count
                )
            await wait_until_async(lambda: consumer._flows.feed.is_empty)
    for engine in (late, other):
        await engine.catch_up(TABLE)
        assert applied(engine) == all_applied
        assert pairs(engine, TABLE) == expected


@pytest.mark.long
def test_batch_of_lost_partition_is_rejected(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(flows, "settle_s", 0.1)  # held batches cannot settle
    # As with a live topic, each node reads only the partitions that the group assigns to it.
    monkeypatch.setattr(restarts, "ends_of", lambda client, topic: {})
    broker = MockCluster()
    for partition in range(partition_count):
        broker.produce(TOPIC, list(pairs_of(partition).items()), partition)

    async def scene() -> None:
        nodes = Neighbours(tmp_path, NODES)
        await nodes.start(*NODES)
        try:
            await share_and_be_late(nodes, broker.address)
        finally:
            await nodes.close()
        assert not nodes.failures

    asyncio.run(scene())
