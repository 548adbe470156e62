"""A linearizable read completes although the leader's response is late or lost."""

import asyncio
from pathlib import Path

import pytest

from regatta.raft import MessageType
from testing import virtual_time
from tests.unit.cluster.replica.neighbours import Neighbours
from tests.unit.cluster.replica.nodes import TABLE, put, write

NEVER_S = 3600


@pytest.mark.parametrize(("first_delay_s", "later_delay_s"), [(2, 2), (NEVER_S, 0), (NEVER_S, 2)])
@pytest.mark.quick_cases(1)
def test_read_accepts_response_to_any_attempt(
    tmp_path: Path, first_delay_s: float, later_delay_s: float
) -> None:
    async def run() -> None:
        nodes = Neighbours(tmp_path, (1, 2, 3))
        await nodes.start(1, 2, 3)
        await write(nodes.engines[1], put(b"key"))
        leader = (await nodes.engines[1].tables.for_write(TABLE)).core.leader
        nodes.delays_s[MessageType.READ_INDEX_RESP] = first_delay_s
        read = asyncio.create_task(nodes.engines[leader % 3 + 1].catch_up(TABLE))
        await asyncio.sleep(0.5)
        assert not read.done()
        nodes.delays_s[MessageType.READ_INDEX_RESP] = later_delay_s
        await asyncio.wait_for(read, 3)  # virtual seconds
        await nodes.close()

    virtual_time.run(run())
