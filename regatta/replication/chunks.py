"""Sends a whole table to a follower, in pieces that each have a snapshot of their own.

A piece begins with the log entries since the one before, so that any node can continue the copy.
"""

import asyncio
from collections.abc import AsyncGenerator
from contextlib import suppress

from regatta.base import limits
from regatta.base.errors import FailedPrecondition, OutOfRange, Unavailable
from regatta.pb.following_pb2 import CopyRequest, CopyResponse, TablePosition
from regatta.pb.mvcc_pb2 import Command
from regatta.pb.regatta_pb2 import RangeRequest
from regatta.replication.downgrade import without_added_ttls
from regatta.replication.known_values import PAIRS_FIELD, leave_out
from regatta.replication.offers import Offer, Offers
from regatta.storage import ReadSnapshot, TableState
from regatta.tables.engine import Engine
from regatta.tables.history import pairs_from
from regatta.tables.history.entry_batches import BatchCursor, check_not_parted, checksum_of
from regatta.tables.watch.watching import WAS_REPLACED

log_wait_s = 0.001  # for an entry that is applied, until the event loop knows of it


class TableSender:
    """Sends one copy. Its methods belong to the event loop's thread."""

    def __init__(self, engine: Engine, offers: Offers, request: CopyRequest) -> None:
        self._engine, self._offers = engine, offers
        self._position, self._last_key = request.position, request.last_key
        self._origin, self._known = request.origin, request.known
        self._knows_added_ttls = request.knows_added_ttls
        self._cursor: BatchCursor | None = None

    async def pieces(self) -> AsyncGenerator[CopyResponse]:
        """Yield the pieces. Raises OutOfRange if the copy has to begin anew, and Unavailable."""
        position = self._position
        if (await self._offers.path())[0] != self._origin:
            raise FailedPrecondition("origin: its tables are of another cluster")
        with suppress(Unavailable):  # then it is another table, as far as this node can tell
            await self._engine.wait_for_revision(position.table, position.revision)
        piece, throttle = CopyResponse(), self._offers.throttle
        while not piece.is_last:
            piece = CopyResponse()  # an empty one is a sign of life
            if await throttle.wait_for_copy(limits.leader_silence_s_max / 3):
                # Not closed here: after a cancellation a thread may still read it.
                piece = await self._next(self._engine.snapshot())
                throttle.count(len(piece.entries) + len(piece.pairs), is_copy=True)
            yield piece

    async def _next(self, snapshot: ReadSnapshot) -> CopyResponse:
        offer = self._offers.require(snapshot, self._position.table)
        table, cursor = offer.table, self._cursor_of(snapshot, offer)
        entries = bytearray()
        while cursor.index < table.applied_index and len(entries) < limits.follower_piece_bytes:
            index = cursor.index
            entries += b"".join(one.entries for one in cursor.read(snapshot, table.applied_index))
            await asyncio.sleep(log_wait_s if cursor.index == index else 0)
        position = TablePosition(incarnation=table.incarnation, revision=cursor.revision)
        piece = CopyResponse(position=position, entries=bytes(entries), last_key=self._last_key)
        if not self._knows_added_ttls:
            piece.entries = await asyncio.to_thread(without_added_ttls, piece.entries)
        if cursor.index >= table.applied_index:
            await asyncio.to_thread(add_pairs, piece, snapshot, table)
            self._last_key, known = piece.last_key, self._known
            if known.incarnation == table.incarnation and 0 < known.revision <= offer.revision:
                await asyncio.to_thread(leave_out, piece, known.revision)
        if piece.is_last:
            piece.position.checksum = checksum_of(snapshot, offer.replica, table, cursor.revision)
        return piece

    def _cursor_of(self, snapshot: ReadSnapshot, offer: Offer) -> BatchCursor:
        """Return how far the follower has the changes of its pairs."""
        position = self._position
        if not position.revision:
            position.revision, position.incarnation = offer.revision, offer.table.incarnation
        if position.incarnation != offer.table.incarnation or position.revision > offer.revision:
            raise OutOfRange(WAS_REPLACED)
        if self._cursor is None:
            check_not_parted(snapshot, offer.replica, offer.table, position.revision)
            self._cursor = BatchCursor(snapshot, offer.replica, offer.table, position.revision)
        return self._cursor


def add_pairs(piece: CopyResponse, snapshot: ReadSnapshot, table: TableState) -> None:
    """Add the pairs behind the last key to a piece; for a thread."""
    average = max(table.byte_count // max(table.key_count, 1), 1)
    limit = max(limits.follower_piece_bytes // average, 1)
    query = RangeRequest(key=piece.last_key + b"\0", range_end=b"\0", limit=limit)
    piece.pairs, has_more = pairs_from(snapshot, table, query, PAIRS_FIELD)
    piece.is_last, piece.key_count = not has_more, table.key_count
    if has_more:
        piece.last_key = Command.FromString(piece.pairs).batch[-1].key
