"""Shortens the steps of a touch, so that the disk has space for the records that each rewrites.

The space of the old records is only reused after a checkpoint, and an entry is applied as a whole.
"""

from collections.abc import Hashable
from contextlib import suppress

from regatta.base import limits
from regatta.base.errors import RegattaError
from regatta.pb.regatta_pb2 import TouchRequest
from regatta.storage import ReadSnapshot
from regatta.storage._undo_costs import range_cost
from regatta.tables.engine.engine import Engine
from regatta.tables.history.write_search import SteppedRead, Steps

keys_per_read = 128
# Of the space, for one step. Pages may be half empty or split, and the expiry index changes too.
step_share = 1 / 8
step_bytes_min = 64 * limits.KIB
step_bytes_max = int(limits.disk_reserve_bytes_max * step_share)  # other replicas may have no more


async def step_key_count(engine: Engine, client: Hashable, request: TouchRequest) -> int:
    """Return how many keys the next entry for the valid range of *request* may visit."""
    share_bytes = int(engine.rewritable_bytes() * step_share)
    bytes_max = min(max(share_bytes, step_bytes_min), step_bytes_max)
    with suppress(RegattaError):  # a touch must not fail for want of a reader
        with engine.snapshot() as snapshot:
            table = snapshot.find(request.table)
        if table is not None and table.byte_count > bytes_max:

            def start(snapshot: ReadSnapshot) -> tuple[None, SteppedRead[int]]:
                return None, SteppedRead(count_keys(snapshot, table.table_id, request, bytes_max))

            async with engine.reading(client) as reading:
                _, count = await reading.begin(start)
            return count.result
    return limits.touch_step_pairs_max


def count_keys(
    snapshot: ReadSnapshot, table_id: int, request: TouchRequest, left_bytes: int
) -> Steps[int]:
    """Return how many of the first keys fit into *left_bytes*, but at least 1."""
    key, count, read_count = request.key, 0, keys_per_read
    while read_count and count < limits.touch_step_pairs_max:
        size, next_key = range_cost(snapshot, table_id, key, request.range_end, 0, read_count)
        if size > left_bytes:
            read_count //= 2
        elif next_key is None:
            return limits.touch_step_pairs_max
        else:
            key, count, left_bytes = next_key, count + read_count, left_bytes - size
        yield
    return min(max(count, 1), limits.touch_step_pairs_max)
