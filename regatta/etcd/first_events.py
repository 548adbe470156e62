"""Finds the events of the revision at which a watch starts, if the log cannot provide them.

A client reads, and then watches from the revision in the header. That is the table's last change,
which may be older than its log and its history. Reading again would return the same revision, so
the watch must be accepted.
"""

from collections import OrderedDict
from collections.abc import AsyncGenerator, Awaitable, Callable, Iterator
from contextlib import aclosing

from regatta.base import clock, limits
from regatta.base.threads import in_background
from regatta.etcd.callers import Caller
from regatta.etcd.key_space import KeySpace
from regatta.etcd.pb.rpc_pb2 import RangeRequest, RangeResponse
from regatta.etcd.ranges import Ranges
from regatta.pb.mvcc_pb2 import StoredKeyValue
from regatta.pb.regatta_pb2 import WatchResponse
from regatta.storage import ReadSnapshot, TableState
from regatta.storage._history_reads import ChangedKeys, change_before, era_before, version_at
from regatta.tables.engine import TableWatch, newest_revision
from regatta.tables.history.revisions import (
    known_effects_begin,
    line_of,
    revision_at_index,
    swaps_of,
)

Source = AsyncGenerator[bytes]  # of encoded WatchResponses with changes; raises OutOfRange


class FirstEvents:
    """Knows the revisions that reads have recently returned, and where to find their events."""

    def __init__(self, space: KeySpace, watch: Callable[..., Awaitable[TableWatch]]) -> None:
        """*watch* opens a reader of the log, like that of WatchHub."""
        self._space, self._watch, self._ranges = space, watch, Ranges(space)
        self._line = 0, 0  # the group, and the index at which its line of history begins
        # By recent change: a later revision that still had it as the last one, and when that was.
        self._idle = OrderedDict[int, tuple[int, float]]()

    def note_idle(self) -> None:
        """Remember the last change, for watches that start there after the next one."""
        now_s = clock.monotonic()
        with self._space.engine.snapshot() as snapshot:
            table = self._space.state(snapshot)
            line = table.group, line_of(snapshot, table)
        if line != self._line:
            self._line, self._idle = line, OrderedDict()
        idle = self._idle
        idle[table.meta.key_space.changed] = newest_revision(table), now_s
        while next(iter(idle.values()))[1] < now_s - limits.etcd_idle_kept_s:
            idle.popitem(last=False)

    def idle_end(self, group: int, start: int) -> int:
        """Return a revision up to which *start* was the last change, or 0 if it is not recent."""
        self.note_idle()
        with self._space.engine.snapshot() as snapshot:
            table = self._space.state(snapshot)
            # A watch that has only seen the change before a swap would resume at its revision.
            if table.group != group or is_swap_after_change(snapshot, table, start):
                return 0
            if start in self._idle:
                return self._idle[start][0]
            if is_swap(snapshot, table, start):
                return start
            return self._log_begin_after(snapshot, table, start)

    def _log_begin_after(self, snapshot: ReadSnapshot, table: TableState, start: int) -> int:
        """Return the log's first revision if the history has *start* as the last change by then."""
        replica = self._space.replica
        if replica is None or start <= table.era.floor:
            return 0
        if (index := known_effects_begin(snapshot, replica, table)) > table.applied_index:
            return 0
        begin = revision_at_index(snapshot, replica, table, index)
        return begin if change_before(snapshot, table.table_id, begin + 1)[0] == start else 0

    def sources(
        self, keys: RangeRequest, end: int, caller: Caller, *, prev_kv: bool
    ) -> Iterator[Source]:
        """Yield the sources of the changes to *keys* at their revision, the most complete first."""
        with self._space.engine.snapshot() as snapshot:
            has_replaced = is_swap(snapshot, self._space.state(snapshot), keys.revision)
        if prev_kv and not has_replaced:
            yield recorded_changes(self._space, keys, prev_kv=True)
        yield self._logged_changes(keys)
        if has_replaced:
            yield no_changes()
            return
        yield recorded_changes(self._space, keys, prev_kv=False)
        # Both have the same keys. A new replica can only read the later one after a further change.
        for revision in keys.revision, end:
            unchanged = RangeRequest(key=keys.key, range_end=keys.range_end, revision=revision)
            yield stored_puts(self._ranges, unchanged, keys.revision, caller)

    async def _logged_changes(self, keys: RangeRequest) -> Source:
        """Yield the changes from the log, without previous values."""
        selected, revision = (keys.key, keys.range_end), keys.revision
        watch = await self._watch(revision - 1, *selected, prev_kv=False, is_running=False)
        while watch.revision < revision and not watch.is_current:
            for encoded in await watch.next():
                yield await in_background(only_revision, encoded, revision)


def is_swap(snapshot: ReadSnapshot, table: TableState, revision: int) -> bool:
    """Return whether a revision is known to have replaced the table, and so has no events."""
    ended = era_before(snapshot, table.name, revision + 1)
    return (ended is not None and ended.end == revision) or any(
        swap.revision == revision for swap in swaps_of(snapshot, table)
    )


def is_swap_after_change(snapshot: ReadSnapshot, table: TableState, revision: int) -> bool:
    """Return whether a revision has replaced the table, and the one before it has changed keys."""
    ended = era_before(snapshot, table.name, revision + 1)
    if ended is None or not ended.end == revision == ended.era.changed + 1:
        return False
    # A copy moves `changed` to the last revision at which the former table was current.
    changed, _ = change_before(snapshot, ended.table_id, revision)
    return max(changed, ended.era.floor) + 1 == revision


async def no_changes() -> Source:
    """Yield a response without changes."""
    yield b""


def only_revision(encoded: bytes, revision: int) -> bytes:
    """Return a WatchResponse with only the changes of one revision."""
    changes = WatchResponse.FromString(encoded).changes
    kept = (
        change for change in changes if (change.revision or change.put.mod_revision) == revision
    )
    return WatchResponse(changes=kept).SerializeToString()


async def recorded_changes(space: KeySpace, request: RangeRequest, *, prev_kv: bool) -> Source:
    """Yield the changes of a request's keys at its revision, from the history."""
    start: bytes | None = request.key
    while start is not None:
        response, start = await in_background(recorded_page, space, request, start, prev_kv)
        yield response


def recorded_page(
    space: KeySpace, request: RangeRequest, start: bytes, prev_kv: bool
) -> tuple[bytes, bytes | None]:
    """Return the changes from the key *start* on, and the key at which more may follow."""
    revision, response, size = request.revision, WatchResponse(), 0
    with space.engine.snapshot() as snapshot:
        table = space.state(snapshot)
        table_id, _ = space.place_of(snapshot, table, revision - 1)
        selected = request.key, request.range_end or request.key + b"\0"
        keys = ChangedKeys(snapshot, table_id, *selected, revision - 1, revision, start)
        while (key := keys.next(limits.history_visits_max)) is not None:
            if size > limits.history_page_bytes:
                return response.SerializeToString(), key
            change = response.changes.add(revision=revision)
            current = version_at(snapshot, table_id, key, revision, False)[0]
            if current is None:
                change.deleted = key
            else:
                change.put.MergeFromString(current)
            previous = prev_kv and version_at(snapshot, table_id, key, revision - 1, False)[0]
            if previous:
                change.prev_kv.MergeFromString(previous)
            size += change.ByteSize() + 200
    return response.SerializeToString(), None


async def stored_puts(
    ranges: Ranges, request: RangeRequest, revision: int, caller: Caller
) -> Source:
    """Yield the puts of a revision, which the keys of a request still show.

    If they are more than a write can have, the revision has replaced the table, and has no events.
    """
    request.min_mod_revision = request.max_mod_revision = revision
    found, size = [], 0
    async with aclosing(ranges.read(request, caller).pages()) as pages:
        async for page in pages:
            found.append(page)
            if (size := size + len(page)) > limits.txn_response_bytes_max:
                return
    for page in found:
        yield await in_background(as_changes, page)


def as_changes(page: bytes) -> bytes:
    """Convert the keys of a RangeResponse to the puts of a WatchResponse."""
    response = WatchResponse()
    for pair in RangeResponse.FromString(page).kvs:
        stored = StoredKeyValue(**{field.name: value for field, value in pair.ListFields()})
        change = response.changes.add()
        change.put.MergeFromString(stored.SerializeToString())  # keeps the version and the lease
    return response.SerializeToString()
