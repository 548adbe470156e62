"""Copies a table as of a swap, so that a follower cluster skips no write before or after the swap.

The follower receives the log up to the swap, then this copy, and then the rest of the log. The
keys come from the sender's history, which lacks two things:

- Leases and the state of the etcd key space. A swap keeps them, so the follower adds its own.
- Renewals of TTLs. A key may arrive with an expiry time that it only got after the swap. Renewals
  never shorten a TTL, so the follower has the same record once it has applied them.

Every part of such a copy is also a valid part of an ordinary copy at that revision. So a sender
that lacks the history continues with an ordinary copy.
"""

from bisect import bisect
from collections.abc import AsyncGenerator
from contextlib import aclosing, suppress
from itertools import islice
from typing import NamedTuple

from regatta.base import limits
from regatta.base.errors import Aborted, DataLoss, OutOfRange
from regatta.base.threads import in_background
from regatta.pb.following_pb2 import CopyRequest, CopyResponse, TablePosition
from regatta.pb.mvcc_pb2 import Command
from regatta.pb.regatta_pb2 import RangeRequest
from regatta.replication.copy_gaps import copy_gap
from regatta.replication.known_values import PAIRS_FIELD
from regatta.replication.offers import Offer
from regatta.storage import ReadSnapshot, TableState, leases
from regatta.storage._history_reads import era_from
from regatta.tables.engine import Engine, Moment, Timeline
from regatta.tables.history import last_key_in, pairs_from
from regatta.tables.history.continuation import open_log
from regatta.tables.history.entry_batches import position_in, position_message
from regatta.tables.history.key_ranges import NO_END
from regatta.tables.history.revisions import swaps_of
from regatta.tables.history.swaps import Swap
from regatta.tables.history.timeline import View

# At the leader.


class PendingSwap(NamedTuple):
    """The next swap that a follower lacks."""

    swap: Swap
    old: TableState  # at the end of the line before the swap
    new: TableState  # at the end of the line after it
    view: View  # of the swap's revision


def pending_swap(snapshot: ReadSnapshot, offer: Offer, known: TablePosition) -> PendingSwap | None:
    """Return the first swap after a follower's position, if the table can be copied as of it."""
    new = table = offer.table
    if known.incarnation == table.incarnation:
        return None
    with suppress(OutOfRange, DataLoss):
        for swap in islice(swaps_of(snapshot, table), limits.pending_swaps_max):
            if not swap.is_one_write or swap.revision < snapshot.compacted_revision(table.group):
                break
            old = swap.table_before(table)
            if known.incarnation == old.incarnation and known.revision <= swap.last_revision:
                view = Timeline(snapshot, table.name).view(Moment(swap.revision))
                return PendingSwap(swap, old, new, view)
            new = old
    return None


async def swap_chunk(
    snapshot: ReadSnapshot, offer: Offer, known: TablePosition, at: TablePosition, last_key: bytes
) -> CopyResponse | None:
    """Return the next chunk as of the swap that directly follows *known*, if that is possible.

    *at* and *last_key* describe the part of the copy that the follower has.
    """
    pending = pending_swap(snapshot, offer, known)
    if pending is None or known.revision != pending.swap.last_revision:
        return None
    swap = pending.swap
    if at.revision and (at.incarnation, at.revision) != (swap.incarnation, swap.revision):
        return None
    try:
        open_log(snapshot, offer.replica, pending.old, position_in(known))  # verifies the position
        position = position_message(snapshot, offer.replica, pending.new, swap.revision)
        chunk = CopyResponse(position=position, last_key=last_key, is_as_of_swap=True)
        await in_background(add_past_pairs, chunk, snapshot, offer.table, pending.view)
        if chunk.is_last:
            describe_swap(chunk, snapshot, offer.table, swap)
    except (OutOfRange, DataLoss):
        return None
    return chunk


def add_past_pairs(
    chunk: CopyResponse, snapshot: ReadSnapshot, table: TableState, view: View
) -> None:
    """Add the records of a view after the last key to a chunk, except leases. Runs in a thread."""
    count = limits.follower_chunk_bytes * table.key_count // max(table.byte_count, 1)
    query = RangeRequest(key=chunk.last_key + b"\0", range_end=NO_END, limit=count)
    table = table._replace(table_id=view.table_id)
    chunk.pairs, has_more = pairs_from(
        snapshot, table, query, PAIRS_FIELD, with_leases=False, past=view.past
    )
    chunk.is_last = not has_more
    if has_more:
        chunk.last_key = last_key_in(chunk.pairs, PAIRS_FIELD)


def describe_swap(
    last: CopyResponse, snapshot: ReadSnapshot, table: TableState, swap: Swap
) -> None:
    """Add the changed keys and the time of a swap to the last chunk."""
    for span in swap.changed:
        last.changed.add(key=span.low, range_end=span.range_end)
    era = (era_from(snapshot, table.name, swap.revision, or_detached=True) or table).era
    last.gap.CopyFrom(copy_gap(Timeline(snapshot, table.name), swap.last_revision))
    last.gap.new_since, last.gap.new_since_ms = swap.revision, era.floor_ms


# At the follower.


async def with_kept_state(
    engine: Engine, request: CopyRequest, chunks: AsyncGenerator[CopyResponse]
) -> AsyncGenerator[CopyResponse]:
    """Yield *chunks*, and add the table's leases and key space to those that are as of a swap."""
    last_key = request.last_key
    async with aclosing(chunks):
        async for chunk in chunks:
            if chunk.is_as_of_swap:
                with engine.snapshot() as snapshot:
                    key_space = table_before_swap(snapshot, request).meta.key_space
                if chunk.is_last and key_space.changed:
                    chunk.key_space.changed = chunk.position.revision
                    chunk.key_space.compacted = key_space.compacted
                reaches_leases = chunk.is_last or chunk.last_key > leases.PREFIX
                if reaches_leases and last_key < leases.PREFIX_END:
                    # Keys are stored in order, since a copy resumes after the greatest one.
                    yield split_before_leases(chunk)
                    last_key = max(last_key, leases.PREFIX)
                    while own := await in_background(lease_chunk, engine, request, last_key):
                        own.position.CopyFrom(chunk.position)
                        last_key = own.last_key
                        yield own
                last_key = chunk.last_key
            yield chunk


def table_before_swap(snapshot: ReadSnapshot, request: CopyRequest) -> TableState:
    """Return the table that a copy replaces. Raises Aborted if it has changed since *request*."""
    table = snapshot.find(request.position.table)
    upstream = table.meta.upstream if table else None
    if (
        not (table and upstream)
        or upstream.needs_copy
        or upstream.revision != request.known.revision
    ):
        raise Aborted("the table changed during the copy")
    return table


def split_before_leases(chunk: CopyResponse) -> CopyResponse:
    """Move the keys that precede the leases from *chunk* to a new chunk, and return that."""
    pairs = Command.FromString(chunk.pairs).batch
    count = bisect(pairs, leases.PREFIX, key=lambda pair: pair.key)
    first, chunk.pairs = (
        Command(batch=part).SerializeToString() for part in (pairs[:count], pairs[count:])
    )
    return CopyResponse(position=chunk.position, pairs=first, last_key=leases.PREFIX)


def lease_chunk(engine: Engine, request: CopyRequest, last_key: bytes) -> CopyResponse | None:
    """Return the table's next leases after *last_key*, if it has any. Runs in a thread."""
    query = RangeRequest(
        key=last_key + b"\0", range_end=leases.PREFIX_END, limit=limits.slice_pairs_max
    )
    with engine.snapshot() as snapshot:
        pairs, _ = pairs_from(snapshot, table_before_swap(snapshot, request), query, PAIRS_FIELD)
    batch = Command.FromString(pairs).batch
    return CopyResponse(pairs=pairs, last_key=batch[-1].key) if batch else None
