"""Sends a full copy of a table to a follower cluster, in chunks with one read snapshot each.

Each chunk starts with the log entries since the previous one, so any node can resume the copy.
"""

import asyncio
from collections.abc import AsyncGenerator
from contextlib import nullcontext, suppress

from regatta.base import limits
from regatta.base.errors import FailedPrecondition, Reason, Unavailable
from regatta.base.threads import in_background
from regatta.pb.following_pb2 import CopyRequest, CopyResponse, TablePosition
from regatta.replication.changed_keys import add_changed_keys
from regatta.replication.copy_gaps import copy_gap
from regatta.replication.downgrade import CannotHaveKeySpace, without_added_ttls
from regatta.replication.known_values import PAIRS_FIELD, leave_out
from regatta.replication.offers import Offer, Offers
from regatta.replication.swap_copies import swap_chunk
from regatta.storage import ReadSnapshot, TableState
from regatta.tables.engine import Engine, Timeline
from regatta.tables.history import chunk_after, last_key_in
from regatta.tables.history.compacted import Clearance
from regatta.tables.history.entry_batches import BatchCursor, position_in, position_message
from regatta.tables.history.log_reader import log_wait_s


class TableSender:
    """Sends one full copy. Use it only on the event loop's thread."""

    def __init__(
        self, engine: Engine, offers: Offers, request: CopyRequest, clearance: Clearance
    ) -> None:
        self._engine, self._offers, self._clearance = engine, offers, clearance
        self._position, self._last_key = request.position, request.last_key
        self._origin, self._known = request.origin, request.known
        self._knows_added_ttls = request.knows_added_ttls
        self._knows_key_spaces = request.knows_key_spaces
        self._stops_at_swap = request.stops_at_swap
        self._cursor: BatchCursor | None = None
        self._sent = TablePosition()  # of the cursor, in the previous chunk

    async def chunks(self) -> AsyncGenerator[CopyResponse]:
        """Yield the chunks. Raises Unavailable, or OutOfRange if the copy must start again."""
        position = self._position
        await self._check_origin()
        with suppress(Unavailable):  # `_cursor_of` then treats the table as replaced
            await self._engine.wait_for_revision(position.table, position.revision)
        chunk = await self._next_or_keepalive()
        while not chunk.is_last:
            with self._cursor.holding_log() if self._cursor else nullcontext():
                yield chunk
                chunk = await self._next_or_keepalive()
        yield chunk

    async def _next_or_keepalive(self) -> CopyResponse:
        """Return the next chunk, or an empty one if the rate limit delays it for long."""
        throttle = self._offers.throttle
        if not await throttle.wait_for_copy(limits.leader_silence_s_max / 3):
            return CopyResponse()
        await self._check_origin()
        # Not closed here: after a cancellation a thread may still read it.
        chunk = await self._next(self._engine.snapshot())
        throttle.count(len(chunk.entries) + len(chunk.pairs), is_copy=True)
        return chunk

    async def _check_origin(self) -> None:
        if (await self._offers.path())[0] != self._origin:
            raise FailedPrecondition(
                "origin: its tables belong to another cluster", reason=Reason.OTHER_CLUSTER
            )

    async def _next(self, snapshot: ReadSnapshot) -> CopyResponse:
        offer = self._offers.require(snapshot, self._position.table)
        self._engine.peers.comparer.check_source(offer.table.group)
        if offer.table.meta.key_space.changed and not self._knows_key_spaces:
            raise FailedPrecondition(str(CannotHaveKeySpace()), reason=Reason.UPGRADE_REQUIRED)
        chunk = await self._as_of_swap(snapshot, offer) or await self._newest(snapshot, offer)
        self._last_key = chunk.last_key
        if changed_ms := chunk.gap.new_since_ms:
            chunk.unchanged_ms = max(self._offers.origin_time_ms() - changed_ms, 0)
        return chunk

    async def _as_of_swap(self, snapshot: ReadSnapshot, offer: Offer) -> CopyResponse | None:
        """Return the next chunk as of the follower's next swap, if the copy can stop there."""
        if not self._stops_at_swap or self._cursor is not None:
            return None
        if chunk := await swap_chunk(snapshot, offer, self._known, self._position, self._last_key):
            self._position.CopyFrom(chunk.position)
        return chunk

    async def _newest(self, snapshot: ReadSnapshot, offer: Offer) -> CopyResponse:
        """Return the entries since the previous chunk and, if those are all, the next keys."""
        table, cursor = offer.table, self._cursor_of(snapshot, offer)
        entries = bytearray()
        while cursor.index < table.applied_index and len(entries) < limits.follower_chunk_bytes:
            index = cursor.index
            batches = cursor.read(snapshot, table, table.applied_index)
            entries += b"".join(batch.entries for batch in batches)
            await asyncio.sleep(log_wait_s if cursor.index == index else 0)
        # Finding the checksum reads a log entry, which may be large.
        if self._sent.revision != cursor.revision or not self._sent.checksum:
            self._sent = position_message(snapshot, offer.replica, table, cursor.revision)
        chunk = CopyResponse(position=self._sent, entries=bytes(entries), last_key=self._last_key)
        if not self._knows_added_ttls:
            chunk.entries = await in_background(without_added_ttls, chunk.entries)
        if cursor.index >= table.applied_index:
            await in_background(add_pairs, chunk, snapshot, table)
            known = self._known
            if known.incarnation == table.incarnation and 0 < known.revision <= offer.revision:
                await in_background(leave_out, chunk, known.revision)
        if chunk.is_last:
            timeline = Timeline(snapshot, table.name)
            chunk.oldest_revision = timeline.oldest.floor
            chunk.gap.CopyFrom(copy_gap(timeline, self._known.revision))
            if table.meta.key_space.changed:
                chunk.key_space.changed, chunk.key_space.compacted = table.meta.key_space
            await add_changed_keys(chunk, snapshot, offer.replica, table, self._known)
        return chunk

    def _cursor_of(self, snapshot: ReadSnapshot, offer: Offer) -> BatchCursor:
        """Return the log position up to which the follower's keys are current."""
        position = self._position
        if not position.revision:
            position.revision, position.incarnation = offer.revision, offer.table.incarnation
        if self._cursor is None:
            self._cursor = BatchCursor(
                snapshot, offer.replica, offer.table, position_in(position), self._clearance
            )
        else:
            self._cursor.open(snapshot, offer.table)
        return self._cursor


def add_pairs(chunk: CopyResponse, snapshot: ReadSnapshot, table: TableState) -> None:
    """Add the records after the last key to a chunk. Runs in a thread."""
    chunk.pairs, has_more = chunk_after(
        snapshot, table, chunk.last_key, PAIRS_FIELD, limits.follower_chunk_bytes
    )
    chunk.is_last, chunk.key_count = not has_more, table.key_count
    if has_more:
        chunk.last_key = last_key_in(chunk.pairs, PAIRS_FIELD)
