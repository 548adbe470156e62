"""Finds the keys that a copy of the newest state changes, so that watches of others continue.

This is the fallback for a follower that cannot copy the table as of a swap (see `swap_copies`).
"""

import asyncio
from contextlib import suppress

from regatta.base import limits
from regatta.base.errors import OutOfRange
from regatta.base.threads import in_background
from regatta.pb.following_pb2 import CopyResponse, TablePosition
from regatta.pb.regatta_pb2 import WatchResponse
from regatta.storage import ReadSnapshot, TableState
from regatta.tables.engine import Replica
from regatta.tables.history.compacted import Clearance
from regatta.tables.history.continuation import RevisionPosition, open_log
from regatta.tables.history.entry_batches import position_in
from regatta.tables.history.key_ranges import ALL_KEYS, Span, covering
from regatta.tables.history.log_reader import log_wait_s
from regatta.tables.history.revisions import swaps_of

NO_KEYS = b"\1", b"\1"  # an empty range, whose reader crosses every linked swap


async def add_changed_keys(
    last: CopyResponse,
    snapshot: ReadSnapshot,
    replica: Replica,
    table: TableState,
    known: TablePosition,
) -> None:
    """Add the keys that have changed since *known* to the last chunk, if the log has them all."""
    with suppress(OutOfRange, TimeoutError):
        async with asyncio.timeout(limits.changed_keys_s_max):
            for span in await changed_since(snapshot, replica, table, position_in(known)):
                last.changed.add(key=span.low, range_end=span.range_end)
    if last.changed:  # the follower compacts up to oldest_revision, and that ends watches
        last.oldest_revision = snapshot.compacted_revision(table.group)


async def changed_since(
    snapshot: ReadSnapshot, replica: Replica, table: TableState, position: RevisionPosition
) -> list[Span]:
    """Return spans with all changes after a position, or none if no swap is among them.

    Raises OutOfRange if they are no longer known, or were compacted.
    """
    swaps = (swap for swap in swaps_of(snapshot, table) if 0 < position.revision < swap.revision)
    spans = [span for swap in swaps for span in swap.changed]
    floor = snapshot.compacted_revision(table.group)
    while spans:
        spans = await in_background(covering, spans, limits.changed_ranges_max)
        reader = open_log(snapshot, replica, table, position, Clearance.ALL, NO_KEYS)
        if reader.index >= table.applied_index:
            break
        responses, index, revision = reader.changes(
            table.applied_index, limits.follower_batch_bytes, ALL_KEYS, keys_only=True
        )
        spans += await in_background(spans_in, responses, floor)
        position = RevisionPosition(reader.table.incarnation, revision, log_index=index)
        if index == reader.index:
            await asyncio.sleep(log_wait_s)
    return spans


def spans_in(responses: list[bytes], floor: int) -> set[Span]:
    """Return the keys in WatchResponses. Raises OutOfRange for a change up to revision *floor*."""
    changes = [
        change for response in responses for change in WatchResponse.FromString(response).changes
    ]
    if changes and (changes[0].revision or changes[0].put.mod_revision) <= floor:
        raise OutOfRange("the changes have been compacted")
    return {Span.of(other.deleted or other.put.key, other.range_end) for other in changes}
