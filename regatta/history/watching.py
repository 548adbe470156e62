"""Follows one table: its pairs if they are wanted, then every change, in order and without a gap.

A watch remembers only the revision that it has sent, so that it takes no memory while its client
reads slowly, and any node can continue it.
"""

import asyncio
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import suppress

from regatta import clock
from regatta import limits
from regatta.errors import NotFound
from regatta.errors import OutOfRange
from regatta.errors import RegattaError
from regatta.errors import Unavailable
from regatta.history._changes import encode_changes
from regatta.history._changes import read_changes
from regatta.history.batches import Parted
from regatta.history.batches import check_not_parted
from regatta.history.reading import Cursor
from regatta.history.reading import next_part
from regatta.history.reading import pairs_from
from regatta.history.revisions import RevisionMap
from regatta.history.revisions import history_begin
from regatta.history.revisions import readable
from regatta.history.waiting import wait_for_revision
from regatta.pb.regatta_pb2 import RangeRequest
from regatta.pb.regatta_pb2 import WatchRequest
from regatta.pb.regatta_pb2 import WatchResponse
from regatta.replica.replica import Replica
from regatta.store import ReadSnapshot
from regatta.store import TableState
from regatta.store._env import Environment
from regatta.store._raftlog import RaftLog

PAIRS_FIELD = WatchResponse.DESCRIPTOR.fields_by_name["pairs"].number
WAS_REPLACED = "the table was restored or reset"


class TableWatch:
    """The watch of one client. Its methods belong to the event loop's thread."""

    def __init__(
        self,
        replica: Replica,
        data: Environment,
        log: RaftLog,
        request: WatchRequest,
        catch_up: Callable[[], Awaitable[None]],
    ) -> None:
        """*catch_up* returns once this node has all that any node has acknowledged by now."""
        self.replica, self._data, self._log = replica, data, log
        self._request, self._catch_up = request, catch_up
        self._incarnation = request.incarnation
        self._revision = request.since_revision  # all changes up to it are sent
        # The same in the table's log, once it is known: another number if the table is followed.
        self._index: int | None = None
        self.is_followed = False  # the entries after that index are of another cluster
        # The last key whose pair was sent while the state is being sent; else None.
        self._last_key: bytes | None = None
        # When this node had all that any had acknowledged, and when the last response was sent.
        self._current_s = self._sent_s = clock.monotonic()

    async def responses(self) -> AsyncGenerator[bytes]:
        """Yield encoded WatchResponses until the client goes. Raises OutOfRange."""
        yield self.begin()
        while True:
            found = await self.next()
            for response in found:
                yield response
            if not found and (progress := await self._wait()) is not None:
                yield progress

    async def next(self) -> list[bytes]:
        """Return the responses that follow now, none if the client has everything.

        Raises OutOfRange if the changes are no longer known, and the state isn't wanted.
        """
        try:
            found = await self._next()
            while not found and not self.is_current:  # what changed were other keys
                await asyncio.sleep(0)
                found = await self._next()
        except OutOfRange:
            if not self._request.state:
                raise
            found = [self._begin_state()]
        if found:
            self._sent_s = clock.monotonic()
        return found

    @property
    def is_current(self) -> bool:
        """Whether the client has everything that this node has applied."""
        return self._last_key is None and not self._is_behind

    @property
    def _is_behind(self) -> bool:
        return self._index is None or self._index < self.replica.done

    # The beginning.

    def begin(self) -> bytes:
        """Return the first response, which says from where on changes are sent."""
        with ReadSnapshot(self._data) as snapshot:
            table = self._find(snapshot)
            try:
                if self._revision:
                    self._check(snapshot, table)
                    return self._head(table, self._revision)
            except OutOfRange:
                if not self._request.state:
                    raise
            if self._request.state:
                return self._begin_state(table)
            self._begin_at(table)
            return self._head(table, self._revision)

    def _begin_at(self, table: TableState) -> None:
        """Send the changes after the state of a snapshot."""
        self._index, self._revision = table.applied_index, RevisionMap(table).newest
        self.is_followed = RevisionMap(table).upstream_until(self._index) > 0

    def _head(self, table: TableState, revision: int) -> bytes:
        self._incarnation = table.incarnation
        return WatchResponse(revision=revision, incarnation=table.incarnation).SerializeToString()

    def _begin_state(self, table: TableState | None = None) -> bytes:
        """Send the table's pairs from now on, and return the response that says so."""
        if table is None:
            with ReadSnapshot(self._data) as snapshot:
                table = self._find(snapshot)
        self._index, self._revision, self._last_key = 0, 0, b""
        self._incarnation = table.incarnation
        return WatchResponse(incarnation=table.incarnation, state_begin=True).SerializeToString()

    def position(self) -> tuple[TableState, int] | None:
        """Return the table, and the revision of it that the client has.

        Returns None if it lacks something, if the table was just replaced, or as long as this node
        hasn't told all that the client has: that would be sent again.
        """
        if not self.is_current or self._index != self.replica.done:
            return None
        with ReadSnapshot(self._data) as snapshot:
            table = self._find(snapshot)
            return (table, self._revision) if self._goes_on(snapshot, table) else None

    def _find(self, snapshot: ReadSnapshot) -> TableState:
        """Return the table's state. Raises NotFound if it was deleted."""
        table = snapshot.find(self._request.table)
        if table is None or table.group != self.replica.id:
            raise NotFound("the table was deleted")
        return readable(table)

    def _goes_on(self, snapshot: ReadSnapshot, table: TableState) -> bool:
        """Return whether the log has the changes after the index that was reached."""
        is_same = self._incarnation in (b"", table.incarnation)
        begin = history_begin(snapshot, self.replica)
        return is_same and self._index is not None and self._index >= begin

    def _check(self, snapshot: ReadSnapshot, table: TableState) -> int:
        """Return the index after which the log has what is yet to be sent. Raises OutOfRange."""
        if self._index is not None and self._goes_on(snapshot, table):
            return self._index
        if self._incarnation and self._incarnation != table.incarnation:
            raise OutOfRange(
                f"{WAS_REPLACED}: read it anew, with state set or without since_revision"
            )
        if self._revision > (newest := RevisionMap(table).newest):
            raise OutOfRange(
                f"since_revision: the table only has revision {newest}, so that it is "
                "another one: read it anew, with state set"
            )
        try:
            check_not_parted(snapshot, self.replica, table, self._revision)
        except Parted as error:
            raise OutOfRange(f"since_revision: {error}. Read it anew, with state set") from None
        self._index = RevisionMap(table).index_of(snapshot, self.replica, self._revision)
        self.is_followed = RevisionMap(table).upstream_until(self._index) > 0
        return self._index

    def _last_alike(self, table: TableState, index: int) -> int:
        """Return up to which index the entries after *index* can be read at once."""
        end = RevisionMap(table).upstream_until(index) if self.is_followed else 0
        self.is_followed = end > 0
        return min(end or table.applied_index, table.applied_index)

    # Changes and pairs.

    async def _next(self) -> list[bytes]:
        """Return what follows now, nothing if the client has all of it."""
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
                self._check(snapshot, self._find(snapshot))  # this names the cause
            raise

    def _read_recent(self, snapshot: ReadSnapshot, table: TableState, index: int) -> list[bytes]:
        """Read changes from the entries that are in memory."""
        replica = self.replica
        # An entry may be applied a moment before this thread knows that the log has it.
        last = min(replica.done, replica.log.last_index(), self._last_alike(table, index))
        entries = replica.log.entries(index + 1, last + 1, limits.slice_bytes_max)
        if not entries:
            return []
        found, self._index, self._revision = encode_changes(
            *(snapshot, table, entries, *self._selected()),
            keys_only=self._request.keys_only,
            newest_only=self._request.newest_only,
            leader_revision=self._revision if self.is_followed else 0,
        )
        return found

    def _read(self) -> list[bytes]:
        """Read changes from the log's environment, then pairs if they are wanted; for a thread."""
        assert self._index is not None
        with ReadSnapshot(self._data) as snapshot:
            table = self._find(snapshot)
            if self._revision and not self._goes_on(snapshot, table):
                raise OutOfRange("the changes are no longer known: read the table anew")
            part = next_part(
                *(snapshot, self._log, table, Cursor(self._index, self._last_key)),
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
        """Return changes of the pairs that the client has, and the index of the last entry."""
        table = table._replace(applied_index=self._last_alike(table, index))
        found, self._index, self._revision = read_changes(
            *(snapshot, self._log, table, index, limits.watch_entries_bytes_max),
            *self._selected(),
            keys_only=self._request.keys_only,
            newest_only=self._request.newest_only,
            leader_revision=self._revision if self.is_followed else 0,
        )
        return found, self._index

    def _selected(self) -> tuple[bytes, bytes]:
        """Return the key and range_end that select the pairs that the client has."""
        if self._last_key is not None:  # later pairs are yet to be sent
            return self._request.key, self._last_key + b"\0"
        return self._request.key, self._request.range_end

    def _pairs_after(
        self, snapshot: ReadSnapshot, table: TableState, last_key: bytes
    ) -> tuple[bytes, bool]:
        """Return the next pairs of the state, as of the snapshot, and whether more follow."""
        request = self._request
        key = last_key + b"\0" if last_key else request.key
        query = RangeRequest(key=key, range_end=request.range_end, keys_only=request.keys_only)
        pairs, more = pairs_from(snapshot, table, query, PAIRS_FIELD)
        if not more:
            end = WatchResponse(revision=RevisionMap(table).newest, state_end=True)
            pairs += end.SerializeToString()
        return pairs, more

    # Waiting.

    async def _wait(self) -> bytes | None:
        """Wait for the next change, or return the progress if that takes too long."""
        replica, interval_ms = self.replica, self._request.progress_interval_ms
        assert self._index is not None
        if not interval_ms:
            await wait_for_revision(replica, self._index + 1)
            return None
        with suppress(TimeoutError):
            left_s = self._sent_s + interval_ms / 1000 - clock.monotonic()
            async with asyncio.timeout(max(left_s, 0.0)):
                await wait_for_revision(replica, self._index + 1)
                return None
        return await self._progress()

    async def _progress(self) -> bytes | None:
        """Return the progress, or None if there are changes that come first."""
        asked_s = clock.monotonic()
        with suppress(RegattaError, TimeoutError):
            async with asyncio.timeout(limits.watch_progress_wait_s):
                await self._catch_up()
                self._current_s = asked_s
        if self._is_behind:
            return None
        self._sent_s = clock.monotonic()
        lag_ms = int((self._sent_s - self._current_s) * 1000)
        return WatchResponse(revision=self._revision, lag_ms=lag_ms).SerializeToString()


def last_key_in(pairs: bytes) -> bytes:
    """Return the last key of encoded pairs."""
    return WatchResponse.FromString(pairs).pairs[-1].key
