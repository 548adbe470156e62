"""Watches one table: its current state if requested, then every change, in order and without gaps.

A watch stores only the revision that it has sent, so a slow client uses no extra memory and any
node can resume the watch.
"""

from contextlib import suppress
from typing import Any

from regatta.base import clock, limits
from regatta.base.errors import NotFound, OutOfRange, Reason, RegattaError, Unavailable
from regatta.base.threads import in_background
from regatta.cluster.replica.replica import Replica
from regatta.pb.regatta_pb2 import RangeRequest, WatchRequest, WatchResponse
from regatta.storage import ReadSnapshot, TableState
from regatta.storage._env import Environment
from regatta.storage._raftlog import RaftLog
from regatta.storage.table_meta import LastWrite
from regatta.tables.history._changes import DeleteListing
from regatta.tables.history.compacted import Clearance
from regatta.tables.history.continuation import (
    Diverged,
    IndexPosition,
    RevisionPosition,
    TableReplaced,
    is_on_line,
    open_log,
)
from regatta.tables.history.lineage import last_write
from regatta.tables.history.log_reader import Changes, LogReader
from regatta.tables.history.reading import (
    ReadCursor,
    last_key_in,
    next_part,
    pairs_from,
    stored_index,
    wait_for_log,
)
from regatta.tables.history.revisions import is_logged, line_of, newest_revision, readable, swaps_of
from regatta.tables.history.waiting import wait_for_revision
from regatta.tables.watch.resume_tokens import WatchPosition, position_of

PAIRS_FIELD = WatchResponse.DESCRIPTOR.fields_by_name["pairs"].number


class TableWatch:
    """The watch of one client. Call its methods on the event loop's thread."""

    def __init__(
        self, replica: Replica, data: Environment, log: RaftLog, request: WatchRequest
    ) -> None:
        self.replica, self._data, self._log = replica, data, log
        self._request, self._start = request, position_of(request)
        self.incarnation = self._reported_incarnation = self._start.incarnation
        # Whether the client's position has been accepted, by this watch or one that it continues.
        self.is_running = False
        # The revision of which the client has only the first changes, and their number; or zeroes.
        self._resumed = (0, 0)
        self._revision = self._start.revision  # all changes up to it are sent
        if self._start.sent_count:
            self._resumed = self._start.revision, self._start.sent_count
            self._revision -= 1
        # The matching log index, once it is known. It differs if the table is followed.
        self._index: int | None = None
        self.line: int | None = None  # stands for that index while the watch waits in native code
        self.replacement_count = replica.replacement_count  # when the client got its state
        self._first_done = replica.done  # the last applied index when the watch was created
        self._last_write = self._start.last_write
        # The last key sent, while the state is being sent; otherwise None.
        self._last_key: bytes | None = None
        self._listing = DeleteListing() if request.every_key else None
        self._state_token = b""  # the encoded field, for all responses of an incomplete state

    async def next(self) -> list[bytes]:
        """Advance one step, and return encoded WatchResponses; none if only other keys changed.

        Raises OutOfRange if the changes are no longer known and the request does not set `state`.
        """
        try:
            found = await self._next()
        except OutOfRange:
            if not self._request.state:
                raise
            return [self._begin_state()]
        if self.incarnation != self._reported_incarnation:  # it has crossed a swap
            if not found and self._last_key is None:
                found = [self.progress(None)]
            if found:
                found[0] += self._greeting()
        return found

    @property
    def revision(self) -> int:
        """The revision up to which all changes were returned."""
        return self._revision

    @property
    def is_current(self) -> bool:
        """Whether the client has everything that this node has applied."""
        is_behind = self._index is None or self._index < self.replica.done
        return self._last_key is None and not is_behind and not self._has_suspect_state

    @property
    def _has_suspect_state(self) -> bool:
        """Whether the client has its state from a replica that was repaired since."""
        return self._request.state and self.replacement_count != self.replica.replacement_count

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
        response = WatchResponse(revision=revision, more=count > 0, resume_token=token)
        response.written_ms = self._written_ms()
        return response

    def _written_ms(self) -> int:
        """Return the time of the last write up to the revision that the client has, or 0."""
        if (index := self.complete_index) is None:
            return 0
        if self._last_write.revision != self._revision:
            with suppress(RegattaError), ReadSnapshot(self._data) as snapshot:
                table = line_at(snapshot, self._find(snapshot), index)
                if is_on_line(snapshot, self.replica, table, self.incarnation, index):
                    self._last_write = last_write(snapshot, self.replica, table, self._revision)
        return self._last_write.written_ms if self._last_write.revision == self._revision else 0

    async def _wait_for_entry(self) -> bool:
        """Wait until `_written_ms` can read the client's last entry; return False if it could.

        It cannot while the replica is about to install a snapshot.
        """
        index = self.complete_index
        if index is None or is_logged(self.replica, index):
            return False
        await wait_for_revision(self.replica, index)
        return True

    # Starting a watch.

    async def first(self) -> list[bytes]:
        """Return the first responses. Raises OutOfRange.

        With a resume token, the first response already has the next changes, if there are any. A
        client thus makes progress even if each of its RPCs ends after one response.
        """
        head = self.begin()
        if await self._wait_for_entry():
            head = self.progress(None) + self._greeting()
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
                    self._open(snapshot, table)
                else:
                    self._begin_at(table)
            except OutOfRange:
                if not self._request.state:
                    raise
                return self._begin_state(table)
        return self.progress(None) + self._greeting()

    def _greeting(self) -> bytes:
        """Return the extra encoded fields of the first response of a call, a state or a line."""
        self._reported_incarnation = self.incarnation
        greeting = WatchResponse(incarnation=self.incarnation, clock_ms=clock_ms())
        greeting.uses_history = self._request.prev_kv or self._request.every_key
        return greeting.SerializeToString()

    def _begin_at(self, table: TableState) -> None:
        """Position the watch at the applied index of *table*."""
        self._index, self._revision = table.applied_index, newest_revision(table)
        self.incarnation, self.is_running, self._last_write = table.incarnation, True, LastWrite()

    def _begin_state(self, table: TableState | None = None) -> bytes:
        """Start sending the table's state, and return the response that announces it."""
        if table is None:
            with ReadSnapshot(self._data) as snapshot:
                table = self._find(snapshot)
        self.replacement_count = self.replica.replacement_count
        has_begun = self._index is not None or self._start.revision > 0
        floor = newest_revision(table) if has_begun else 0
        token = WatchPosition(floor, table.incarnation, needs_state=True).token
        self._state_token = WatchResponse(resume_token=token).SerializeToString()
        self._index, self._revision, self._last_key, self._resumed = 0, 0, b"", (0, 0)
        self.incarnation, self._listing = table.incarnation, self._listing and DeleteListing()
        head = WatchResponse(state_begin=True).SerializeToString()
        return head + self._greeting() + self._state_token

    # Waiting in native code.

    def position(self) -> tuple[TableState, int, int, int] | None:
        """Return the table, the index and revision that the client has reached, and its last write.

        Returns None if the client is behind or the table was just replaced. Also returns None while
        the client is ahead of the entries reported to listeners, which would be sent twice.
        """
        index = self.complete_index
        if index is None or index != self.replica.done or self.replica.failure:
            return None
        with ReadSnapshot(self._data) as snapshot:
            table = self._find(snapshot)
            if not is_on_line(snapshot, self.replica, table, self.incarnation, index):
                return None
            self.line = line_of(snapshot, table)
        return table, index, self._revision, self._written_ms()

    def skip_to(self, index: int, revision: int) -> None:
        """Advance over entries that have not changed the selected keys."""
        self._index, self._revision = index, revision

    # Position checks.

    def _find(self, snapshot: ReadSnapshot) -> TableState:
        """Return the table's state. Raises NotFound if it was deleted."""
        table = snapshot.find(self._request.table)
        if table is None or table.group != self.replica.id:
            raise NotFound("the table was deleted", reason=Reason.TABLE_GONE)
        return readable(table)

    def _open(self, snapshot: ReadSnapshot, table: TableState) -> LogReader:
        """Return a reader of the unsent changes. Raises OutOfRange."""
        request = self._request
        verifies = request.verify_written or bool(request.state and request.written_ms)
        position = RevisionPosition(
            self.incarnation,
            self._revision,
            last_write=self._last_write,
            needs_proof=verifies and self._index is None,
            is_partial=self._resumed[0] > self._revision,
            log_index=self._index,
            line=self.line,
        )
        clearance = Clearance.IN_FLIGHT if self.is_running else Clearance.NONE
        keys = request.key, request.range_end
        try:
            reader = open_log(snapshot, self.replica, table, position, clearance, keys)
        except TableReplaced as error:
            advice = "read it again, with state set or without since_revision"
            raise OutOfRange(f"{error}: {advice}", reason=Reason.TABLE_REPLACED) from None
        except Diverged as error:
            raise OutOfRange(
                f"since_revision: {error}: read it again, with state set", reason=Reason.DIVERGED
            ) from None
        self._index, self._revision = reader.index, reader.revision
        self.incarnation, self.is_running = reader.table.incarnation, True
        return reader

    # Reading changes and state.

    async def _next(self) -> list[bytes]:
        """Return the next responses, or none if the client has caught up."""
        replica = self.replica
        if replica.is_deleted:
            raise NotFound("the table was deleted", reason=Reason.TABLE_GONE)
        if replica.failure:
            raise Unavailable(replica.failure, reason=Reason.REPLICA_FAILED)
        if self._has_suspect_state:
            return [self._begin_state()]
        if self.is_current:
            return []
        is_sending_state = self._last_key is not None
        is_recent = False
        if self._revision or not is_sending_state:
            with ReadSnapshot(self._data) as snapshot:
                reader = self._open(snapshot, self._find(snapshot))
                is_recent = reader.index + 1 >= replica.log.recent_index and not is_sending_state
                if is_recent and not self._needs_old_values(reader.index):
                    arguments = replica.done, limits.slice_bytes_max, self._selected()
                    return self._advance(reader.changes(*arguments, **self._options()))
        try:
            found = await in_background(self._read, is_recent=is_recent)
        except OutOfRange:
            with ReadSnapshot(self._data) as snapshot:
                self._open(snapshot, self._find(snapshot))  # raises a more specific error
            raise
        if is_sending_state and self._last_key is None:
            await self._wait_for_entry()
            found[-1] += WatchResponse(written_ms=self._written_ms()).SerializeToString()
        return found

    def _needs_old_values(self, index: int) -> bool:
        """Return whether the previous values after an index may have left the page cache."""
        is_earlier = self._request.prev_kv and index < self._first_done
        return is_earlier and index < stored_index(self._log, self.replica.id)

    def _options(self) -> dict[str, Any]:
        """Return the keyword arguments for encoding the next changes."""
        return {
            "keys_only": self._request.keys_only,
            "newest_only": self._request.newest_only,
            "incarnation": self.incarnation if self._last_key is None else b"",
            "resumed": self._resumed,
            "prev_kv": self._request.prev_kv,
            "listing": self._listing,
        }

    def _advance(self, changes: Changes) -> list[bytes]:
        """Record that the changes up to an entry were encoded, and return their responses."""
        found, self._index, self._revision = changes
        if self._listing is not None:
            self._resumed = max(self._resumed, self._listing.position)
        if self._revision >= self._resumed[0]:
            self._resumed = (0, 0)
        return (
            found if self._last_key is None else [message + self._state_token for message in found]
        )

    def _read(self, *, is_recent: bool) -> list[bytes]:
        """Read changes from the stored log, then more of the state if needed. Runs in a thread.

        If the changes are recent, the event loop has those that the stored log still lacks.
        """
        assert self._index is not None
        with ReadSnapshot(self._data) as snapshot:
            table = self._find(snapshot)
            index = self._index if self._revision else table.applied_index
            line = line_at(snapshot, table, index)
            if not is_on_line(snapshot, self.replica, line, self.incarnation, index):
                raise OutOfRange(
                    "the changes are no longer known: read the table again",
                    reason=Reason.CHANGES_UNAVAILABLE,
                )
            if is_recent:
                return self._next_changes(snapshot, line)[0]
            if line is not table:  # at its end, `_open` decides whether to cross the swap
                wait_for_log(self._log, line)
                return self._next_changes(snapshot, line)[0]
            part = next_part(
                *(snapshot, self._log, table, ReadCursor(self._index, self._last_key)),
                lambda: self._next_changes(snapshot, table),
                lambda last_key: self._pairs_after(snapshot, table, last_key),
            )
            if part.pairs is not None:
                self._begin_at(table)
        found = part.changes or []
        if part.pairs is not None:
            found.append(part.pairs)
            self._last_key = last_key_in(part.pairs, PAIRS_FIELD) if part.has_more else None
        return found

    def _next_changes(self, snapshot: ReadSnapshot, table: TableState) -> tuple[list[bytes], int]:
        """Return changes to the keys that the client has, and the index of the last entry."""
        bytes_max = limits.watch_entries_bytes_max
        if self._request.newest_only:  # the more entries a response covers, the more it omits
            bytes_max = limits.watch_newest_entries_bytes_max
        assert self._index is not None
        position = IndexPosition(self.incarnation, self._index, revision=self._revision)
        reader = open_log(snapshot, self.replica, table, position)
        changes = reader.stored_changes(self._log, bytes_max, self._selected(), **self._options())
        return self._advance(changes), changes.last_index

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


def line_at(snapshot: ReadSnapshot, table: TableState, index: int) -> TableState:
    """Return *table*, or its state at the end of the earlier line that has an index."""
    if index >= line_of(snapshot, table):
        return table
    ending = next((swap for swap in swaps_of(snapshot, table) if swap.begin <= index), None)
    return ending.table_before(table) if ending else table


def clock_ms() -> int:
    """Return the time for a response; native watchers read the same clock."""
    return clock.monotonic_ns() // 1_000_000
