"""Rejects a touch of a range if the disk has no space for the records that it rewrites."""

from collections.abc import Hashable

from regatta.base import limits
from regatta.base.errors import Reason, ResourceExhausted
from regatta.pb.regatta_pb2 import TouchRequest
from regatta.storage import ReadSnapshot
from regatta.storage._undo_costs import range_cost
from regatta.tables.engine.engine import Engine
from regatta.tables.history.write_search import SteppedRead, Steps

keys_per_read = 100


async def check_touch_space(engine: Engine, client: Hashable, request: TouchRequest) -> None:
    """Raise ResourceExhausted unless the next entry of a valid *request* fits on this node."""
    if not request.range_end:
        return
    with engine.snapshot() as snapshot:
        table = snapshot.find(request.table)
    space_bytes = engine.rewritable_bytes()
    if table is None or 2 * table.byte_count <= space_bytes:  # pages may be half empty
        return

    def start(snapshot: ReadSnapshot) -> tuple[None, SteppedRead[int]]:
        return None, SteppedRead(entry_cost(snapshot, table.table_id, request))

    async with engine.reading(client) as reading:
        _, cost = await reading.begin(start)
    if cost.result > space_bytes:
        raise ResourceExhausted(
            f"the disk has no space to rewrite {cost.result // limits.MIB + 1:,} MiB of records: "
            "touch a smaller range, or free disk space",
            reason=Reason.DISK_FULL,
        )


def entry_cost(snapshot: ReadSnapshot, table_id: int, request: TouchRequest) -> Steps[int]:
    """Add up the sizes of the records that one entry may rewrite."""
    key: bytes | None = request.key
    total, left_count = 0, limits.touch_step_pairs_max
    while key is not None and left_count > 0:
        count = min(left_count, keys_per_read)
        size, key = range_cost(snapshot, table_id, key, request.range_end, 0, count)
        total, left_count = total + size, left_count - count
        yield
    return total
