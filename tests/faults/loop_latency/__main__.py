"""Print how long the largest request of each kind blocks the event loop and the data thread.

    python -m tests.faults.loop_latency

For the event loop, this is the CPU time of the longest callback. For the data thread, it is the
mean duration of its transactions during the request.
"""

import asyncio
import sys
import tempfile
from pathlib import Path

from tests.faults.loop_latency import largest
from tests.faults.loop_latency.node import Held, measure

TIMES = 5


def report(held: Held) -> None:
    """Print one line of the table."""
    kind = held.kind
    print(
        f"{kind.name:44} {kind.size:>9,} {1000 * held.loop_s:>8.1f} {1000 * held.loop_most_s:>8.1f}"
        f" {1000 * held.writer_most_s:>8.1f}  {held.what[:100] if held.loop_most_s > 0.01 else ''}"
        f"{'' if held.response == kind.good else f'  returned {held.response}'}",
        flush=True,
    )


sys.setswitchinterval(0.0005)
print(f"{'ms blocked':44} {'bytes':>9} {'loop':>8} {'at most':>8} {'writer':>8}")
with tempfile.TemporaryDirectory(prefix="regatta-held-") as directory:
    asyncio.run(measure(Path(directory), largest.kinds(), TIMES, report))
