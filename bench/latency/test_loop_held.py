"""The largest request of every kind blocks the event loop for less than 10 ms.

The test allows three times as long. It measures the CPU time of the loop's thread, so waiting does
not count. `make loop-held` prints the figures.
"""

import asyncio
from pathlib import Path

from tests.faults.loop_latency import largest
from tests.faults.loop_latency.node import Held, measure

HELD_S_MAX = 0.03


def test_no_request_blocks_event_loop(tmp_path: Path) -> None:
    found: list[Held] = []
    asyncio.run(measure(tmp_path, largest.kinds(), 3, found.append))
    slow = {one.kind.name: (one.loop_s, one.what) for one in found if one.loop_s > HELD_S_MAX}
    assert slow == {}
    assert len(found) > 40
