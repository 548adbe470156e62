"""Watches one table: its current state if requested, then every change, in order and without gaps.

A watch stores only the revision that it has sent, so a slow client uses no extra memory and any
node can resume the watch.
"""

import asyncio
from typing import Any

from regatta.base import clock, limits
from regatta.base.errors import NotFound, OutOfRange, Unavailable
from regatta.cluster.replica.replica import Replica
from regatta.pb.regatta_pb2 import RangeRequest, WatchRequest, WatchResponse
from regatta.storage import ReadSnapshot, TableState
from regatta.storage._env import Environment
from regatta.storage._raftlog import RaftLog
from regatta.tables.history._changes import DeleteListing, encode_changes, read_changes
from regatta.tables.history.entry_batches import PromotionGap, check_no_promotion_gap
from regatta.tables.history.reading import ReadCursor, next_part, pairs_from
from regatta.tables.history.revisions import (
    history_begin,
    index_of,
    newest_revision,
    readable,
    segment_after,
)
from regatta.tables.watch.resume_tokens import WatchPosition, position_of

PAIRS_FIELD = WatchResponse.DESCRIPTOR.fields_by_name["pairs"].number
WAS_REPLACED = "the table was restored or reset"


class TableWatch:
    """The watch of one client. Call its methods on the event loop's thread."""

    def __init__(
        self, replica: Replica, data: Environment, log: RaftLog, request: WatchRequest
    ) -> None:
        self.replica, self._data, self._log = replica, data, log
        self._request, self._start = request, position_of(request)
        self.incarnation = self._start.incarnation
        # The revision of which the client has only the first changes, and their number; or zeroes.
        self._resumed = (0, 0)
        self._revision = self._start.revision  # all changes up to it are sent
        if self._start.sent_count:
            self._resumed = self._start.revision, self._start.sent_count
            self._revision -= 1
        # The matching log index, once it is known. It differs if the table is followed.
        self._index: int | None = None
        self._is_followed = False  # the entries that are being read come from a leader cluster
        # The last key sent, while the state is being sent; otherwise None.
        self._last_key: bytes | None = None
        self._listing = DeleteListing() if request.every_key else None
        self._state_token = b""  # the encoded field, for all responses of an incomplete state

    async def next(self) -> list[bytes]:
        """Advance one step, and return encoded WatchResponses; none if only other keys changed.

        Raises OutOfRange if the changes are no longer known and the request does not set `state`.
        """
        try:
            return await self._next()
        except OutOfRange:
            if not self._request.state:
                raise
            return [self._begin_state()]

    @property
    def revision(self) -> int:
        """The revision up to which all changes were returned."""
        return self._revision

    @property
    def is_current(self) -> bool:
        """Whether the client has everything that this node has applied."""
        is_behind = self._index is None or self._index < self.replica.done
        return self._last_key is None and not is_behind

    @property
    def complete_index(self) -> int | None:
        """The index that the client has reached; None in the middle of a state or a revision."""
        return self._index if self._last_key is None and not any(self._resumed) else None

    def progress(self, lag_ms: int | None, origin_lag_ms: int | None = None) -> bytes:
        """Return a response without changes, with the lags that are known."""
        response = self._place()
        if origin_lag_ms is not None:
            response.origin_lag_ms = origin_lag_ms
        if lag_ms is not None:
            response.lag_ms, response.clock_ms = lag_ms, clock_ms()
        return response.SerializeToString()

    def _place(self) -> WatchResponse:
        """Return a response that only reports the client's position."""
        revision, count = self._resumed if all(self._resumed) else (self._revision, 0)
        token = WatchPosition(revision, self.incarnation, count).token
        return WatchResponse(revision=revision, more=count > 0, resume_token=token)

    # Starting a watch.

    async def first(self) -> list[bytes]:
        """Return the first responses. Raises OutOfRange.

        With a resume token, the first response already has the next changes, if there are any. A
        client thus makes progress even if each of its RPCs ends after one response.
        """
        head = self.begin()
        if not self._request.resume_token or self._last_key is not None:
            return [head]
        found = await self.next() or [self.progress(None)]
        return [found[0] + self._greeting(), *found[1:]]

    def begin(self) -> bytes:
        """Return a first response without changes, which reports where the watch starts."""
        with ReadSnapshot(self._data) as snapshot:
            table = self._find(snapshot)
            if self._start.needs_state or (self._request.state and not self._revision):
                return self._begin_state(table)
            try:
                if self._revision:
                    self._check(snapshot, table)
                else:
                    self._begin_at(table)
            except OutOfRange:
                if not self._request.state:
                    raise
                return self._begin_state(table)
        self.incarnation = table.incarnation
        return self.progress(None) + self._greeting()

    def _greeting(self) -> bytes:
        """Return the extra encoded fields of the first response, and of one that begins a state."""
        greeting = WatchResponse(incarnation=self.incarnation, clock_ms=clock_ms())
        greeting.uses_history = self._request.prev_kv or self._request.every_key
        return greeting.SerializeToString()

    def _begin_at(self, table: TableState) -> None:
        """Position the watch at the applied index of *table*."""
        self._index, self._revision = table.applied_index, newest_revision(table)

    def _begin_state(self, table: TableState | None = None) -> bytes:
        """Start sending the table's state, and return the response that announces it."""
        if table is None:
            with ReadSnapshot(self._data) as snapshot:
                table = self._find(snapshot)
        has_begun = self._index is not None or self._start.revision > 0
        floor = newest_revision(table) if has_begun else 0
        token = WatchPosition(floor, table.incarnation, needs_state=True).token
        self._state_token = WatchResponse(resume_token=token).SerializeToString()
        self._index, self._revision, self._last_key, self._resumed = 0, 0, b"", (0, 0)
        self.incarnation, self._listing = table.incarnation, self._listing and DeleteListing()
        head = WatchResponse(state_begin=True).SerializeToString()
        return head + self._greeting() + self._state_token

    # Waiting in native code.

    def position(self) -> tuple[TableState, int, int] | None:
        """Return the table, and the index and revision that the client has reached.

        Returns None if the client is behind or the table was just replaced. Also returns None while
        the client is ahead of the entries reported to listeners, which would be sent twice.
        """
        index = self.complete_index
        if index is None or index != self.replica.done or self.replica.failure:
            return None
        with ReadSnapshot(self._data) as snapshot:
            table = self._find(snapshot)
            return (table, index, self._revision) if self._goes_on(snapshot, table) else None

    def skip_to(self, index: int, revision: int) -> None:
        """Advance over entries that have not changed the selected keys."""
        self._index, self._revision = index, revision

    # Position checks.

    def _find(self, snapshot: ReadSnapshot) -> TableState:
        """Return the table's state. Raises NotFound if it was deleted."""
        table = snapshot.find(self._request.table)
        if table is None or table.group != self.replica.id:
            raise NotFound("the table was deleted")
        return readable(table)

    def _goes_on(self, snapshot: ReadSnapshot, table: TableState) -> bool:
        """Return whether the log has the changes after the index that was reached."""
        is_same = self.incarnation in (b"", table.incarnation)
        begin = history_begin(snapshot, self.replica)
        return is_same and self._index is not None and self._index >= begin

    def _check(self, snapshot: ReadSnapshot, table: TableState) -> int:
        """Return the log index after which the unsent changes begin. Raises OutOfRange."""
        if self._index is not None and self._goes_on(snapshot, table):
            return self._index
        if self.incarnation and self.incarnation != table.incarnation:
            raise OutOfRange(
                f"{WAS_REPLACED}: read it again, with state set or without since_revision"
            )
        needed = max(self._revision, self._resumed[0])
        if needed > (newest := newest_revision(table)):
            raise OutOfRange(
                f"since_revision: the table only has revision {newest}, so it is not the same "
                "table: read it again, with state set"
            )
        try:
            check_no_promotion_gap(snapshot, self.replica, table, needed)
        except PromotionGap as error:
            raise OutOfRange(f"since_revision: {error}. Read it again, with state set") from None
        self._index = index_of(snapshot, self.replica, table, self._revision)
        return self._index

    def _segment_of(self, snapshot: ReadSnapshot, table: TableState, index: int) -> TableState:
        """Return the table up to the last entry that can be read in one pass after *index*."""
        segment = segment_after(snapshot, table, index)
        self._is_followed = segment.is_followed
        return segment.limit(table)

    # Reading changes and state.

    async def _next(self) -> list[bytes]:
        """Return the next responses, or none if the client has caught up."""
        replica = self.replica
        if replica.is_deleted:
            raise NotFound("the table was deleted")
        if replica.failure:
            raise Unavailable(replica.failure)
        if self.is_current:
            return []
        if self._last_key is None:
            with ReadSnapshot(self._data) as snapshot:
                table = self._find(snapshot)
                if (index := self._check(snapshot, table)) + 1 >= replica.log.recent_index:
                    return self._read_recent(snapshot, table, index)
        try:
            return await asyncio.to_thread(self._read)
        except OutOfRange:
            with ReadSnapshot(self._data) as snapshot:
                self._check(snapshot, self._find(snapshot))  # raises a more specific error
            raise

    def _read_recent(self, snapshot: ReadSnapshot, table: TableState, index: int) -> list[bytes]:
        """Read changes from the entries that are in memory."""
        replica = self.replica
        # An entry may be applied a moment before this thread knows that the log has it.
        table = self._segment_of(snapshot, table, index)
        last = min(replica.done, replica.log.last_index(), table.applied_index)
        entries = replica.log.entries(index + 1, last + 1, limits.slice_bytes_max)
        if not entries:
            return []
        return self._advance(
            *encode_changes(snapshot, table, entries, *self._selected(), **self._options())
        )

    def _options(self) -> dict[str, Any]:
        """Return the keyword arguments for encoding the next changes."""
        return {
            "keys_only": self._request.keys_only,
            "newest_only": self._request.newest_only,
            "leader_revision": self._revision if self._is_followed else 0,
            "incarnation": self.incarnation if self._last_key is None else b"",
            "resumed": self._resumed,
            "prev_kv": self._request.prev_kv,
            "listing": self._listing,
        }

    def _advance(self, found: list[bytes], index: int, revision: int) -> list[bytes]:
        """Record that the changes up to an entry were encoded, and return their responses."""
        self._index, self._revision = index, revision
        if self._listing is not None:
            self._resumed = max(self._resumed, self._listing.position)
        if revision >= self._resumed[0]:
            self._resumed = (0, 0)
        return found if self._last_key is None else [one + self._state_token for one in found]

    def _read(self) -> list[bytes]:
        """Read changes from the stored log, then more of the state if needed. Runs in a thread."""
        assert self._index is not None
        with ReadSnapshot(self._data) as snapshot:
            table = self._find(snapshot)
            is_replaced = table.incarnation != self.incarnation
            if is_replaced or (self._revision and not self._goes_on(snapshot, table)):
                raise OutOfRange("the changes are no longer known: read the table again")
            part = next_part(
                *(snapshot, self._log, table, ReadCursor(self._index, self._last_key)),
                lambda index: self._changes_after(snapshot, table, index),
                lambda last_key: self._pairs_after(snapshot, table, last_key),
            )
            if part.pairs is not None:
                self._begin_at(table)
        found = part.changes or []
        if part.pairs is not None:
            found.append(part.pairs)
            self._last_key = last_key_in(part.pairs) if part.has_more else None
        return found

    def _changes_after(
        self, snapshot: ReadSnapshot, table: TableState, index: int
    ) -> tuple[list[bytes], int]:
        """Return changes to the keys that the client has, and the index of the last entry."""
        table = self._segment_of(snapshot, table, index)
        bytes_max = limits.watch_entries_bytes_max
        if self._request.newest_only:  # the more entries a response covers, the more it omits
            bytes_max = limits.watch_newest_entries_bytes_max
        found, index, revision = read_changes(
            snapshot, self._log, table, index, bytes_max, *self._selected(), **self._options()
        )
        return self._advance(found, index, revision), index

    def _selected(self) -> tuple[bytes, bytes]:
        """Return the key and range_end that select the keys that the client has."""
        if self._last_key is not None:  # later keys have not been sent yet
            return self._request.key, self._last_key + b"\0"
        return self._request.key, self._request.range_end

    def _pairs_after(
        self, snapshot: ReadSnapshot, table: TableState, last_key: bytes
    ) -> tuple[bytes, bool]:
        """Return the next page of the state, as of the snapshot, and whether more follow."""
        request = self._request
        key = last_key + b"\0" if last_key else request.key
        query = RangeRequest(key=key, range_end=request.range_end, keys_only=request.keys_only)
        pairs, more = pairs_from(snapshot, table, query, PAIRS_FIELD, with_leases=False)
        if more:
            return pairs + self._state_token, True
        revision = newest_revision(table)
        token = WatchPosition(revision, table.incarnation).token
        end = WatchResponse(revision=revision, state_end=True, resume_token=token)
        return pairs + end.SerializeToString(), False


def clock_ms() -> int:
    """Return the time for a response; native watchers read the same clock."""
    return clock.monotonic_ns() // 1_000_000


def last_key_in(pairs: bytes) -> bytes:
    """Return the last key in an encoded page of the state."""
    return WatchResponse.FromString(pairs).pairs[-1].key
