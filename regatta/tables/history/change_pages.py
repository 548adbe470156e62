"""Lists the changes of a key or a range, newest first, one page at a time."""

from collections.abc import Iterator
from contextlib import suppress
from itertools import islice
from typing import NamedTuple

from regatta.base import limits
from regatta.base.errors import OutOfRange
from regatta.pb.mvcc_pb2 import KeyValue
from regatta.pb.regatta_pb2 import HistoryChange
from regatta.storage._client_writes import ClientWrites
from regatta.storage._history_reads import ChangedKeys, undo_record, version_at
from regatta.storage.eras import EndedEra
from regatta.tables.history.timeline import Moment, Timeline, has_gap

changes_per_slice = 50
visits_per_step = 1000  # undo records of other keys that one step skips


class ChangeCursor(NamedTuple):
    """The next change to list: the first of this revision at or after the key."""

    revision: int
    key: bytes = b""


class KeySelection(NamedTuple):
    """A key or a range, as in a RangeRequest."""

    key: bytes
    range_end: bytes
    keys_only: bool = False


# A change, or None after a step that found none. The listing can resume at the cursor, which is
# before that change.
Found = tuple[ChangeCursor, HistoryChange | None]


class ChangePage:
    """Reads one page of changes in a reader thread; a SlicedRead."""

    def __init__(
        self, timeline: Timeline, keys: KeySelection, start: ChangeCursor, after: int, limit: int
    ) -> None:
        """The page has up to *limit* changes from *start* on, of revisions above *after*."""
        self._timeline, self._keys, self._after, self._limit = timeline, keys, after, limit
        self._found = self._all(start)
        self._size = 0
        self._steps_left = limits.history_visits_max // visits_per_step
        self.changes: list[HistoryChange] = []
        self.rest: ChangeCursor | None = None  # where the next page begins

    def work(self, slice_ns: int) -> bool:
        """Read some more changes, and return whether the page is complete."""
        count = 0
        for cursor, change in islice(self._found, changes_per_slice):
            count += 1
            self._size += change.ByteSize() if change else 0
            self._steps_left -= change is None
            is_full = len(self.changes) == self._limit or self._size > limits.history_page_bytes
            if self._steps_left < 0 or (change and self.changes and is_full):
                self.rest = cursor
                return True
            if change:
                self.changes.append(change)
        return count < changes_per_slice

    def _all(self, start: ChangeCursor) -> Iterator[Found]:
        if table := self._timeline.current:
            yield from self._in_era(table.table_id, table.era.floor, start)
        for ended in self._timeline.ended_eras(start.revision):
            if ended.end <= self._after:
                return
            if ended.end <= start.revision:
                yield ChangeCursor(ended.end), self._event(ended)
            self._timeline.snapshot.check_intact(ended.table_id)
            first = start if start.revision <= ended.last else ChangeCursor(ended.last)
            yield from self._in_era(ended.table_id, ended.era.floor, first)

    def _in_era(self, table_id: int, floor: int, start: ChangeCursor) -> Iterator[Found]:
        after = max(floor, self._after)
        if start.revision <= after:
            return
        if self._keys.range_end:
            found = self._of_range(table_id, after, start)
        else:
            found = self._of_key(table_id, after, start.revision)
        writes, revision, first = ClientWrites(self._timeline.snapshot, table_id), 0, 0
        for cursor, change in found:
            if change and cursor.revision != revision:
                revision, first = cursor.revision, writes.describe(cursor.revision)[0]
            if change and first < revision:
                change.first_revision = first
            yield cursor, change

    def _of_key(self, table_id: int, after: int, revision: int) -> Iterator[Found]:
        """Follow the chain of one key's versions."""
        key = self._keys.key
        version, revision = self._version(table_id, key, revision)
        while revision > after:
            before, change = self._change(table_id, revision, key, version)
            yield ChangeCursor(revision), change
            if before is None or before.deadline_ms:  # a TTL may have been added after its put
                version, revision = self._version(table_id, key, revision - 1)
            else:
                version, revision = before, before.mod_revision

    def _of_range(self, table_id: int, after: int, start: ChangeCursor) -> Iterator[Found]:
        keys = ChangedKeys(self._timeline.snapshot, table_id, *self._keys[:2], after, *start)
        versions: dict[bytes, KeyValue | None] = {}  # each key before its oldest listed change
        while True:
            key = keys.next(visits_per_step)
            if key is None and keys.revision <= after:
                return
            if key is None:
                yield ChangeCursor(keys.revision), None
                continue
            if key not in versions:
                versions[key] = self._version(table_id, key, keys.revision)[0]
            versions[key], change = self._change(table_id, keys.revision, key, versions[key])
            yield ChangeCursor(keys.revision, key), change

    def _version(self, table_id: int, key: bytes, revision: int) -> tuple[KeyValue | None, int]:
        snapshot, keys_only = self._timeline.snapshot, self._keys.keys_only
        encoded, changed = version_at(snapshot, table_id, key, revision, keys_only)
        return decoded(encoded), changed

    def _change(
        self, table_id: int, revision: int, key: bytes, after: KeyValue | None
    ) -> tuple[KeyValue | None, HistoryChange | None]:
        """Return a key before a revision, and its change; none if it was created and deleted."""
        time_ms, author, has_expired, encoded = undo_record(
            self._timeline.snapshot, table_id, revision, key, self._keys.keys_only
        )
        before = decoded(encoded)
        if before is None and after is None:
            return None, None
        if after is None:
            kind = HistoryChange.EXPIRE if has_expired else HistoryChange.DELETE
        else:
            kind = HistoryChange.PUT if after.mod_revision == revision else HistoryChange.TTL_ADDED
        return before, HistoryChange(
            revision=revision,
            time_ms=time_ms,
            author=author.decode(errors="replace"),
            kind=kind,
            key=key,
            before=before,
            after=after,
        )

    def _event(self, ended: EndedEra) -> HistoryChange | None:
        """Return the event that ended an era, unless it left the one selected key as it was."""
        key, before, after = b"", None, None
        if not self._keys.range_end:
            key = self._keys.key
            before = self._version(ended.table_id, key, ended.last)[0]
            if ended.cause not in (HistoryChange.TABLE_DELETED, HistoryChange.TABLE_EMPTIED):
                with suppress(OutOfRange):
                    view = self._timeline.view(Moment(ended.end))
                    after = self._version(view.table_id, key, ended.end)[0]
            if without_renewals(before) == without_renewals(after):
                return None
        return HistoryChange(
            revision=ended.end,
            first_revision=ended.last + 1 if has_gap(ended) else 0,
            time_ms=ended.end_ms,
            author=ended.author.decode(errors="replace"),
            kind=HistoryChange.Kind.Name(ended.cause),
            key=key,
            before=before,
            after=after,
        )


def without_renewals(pair: KeyValue | None) -> tuple[int, bytes, bool] | None:
    """Return what only a change of a key can alter."""
    return None if pair is None else (pair.mod_revision, pair.value, pair.deadline_ms > 0)


def decoded(encoded: bytes | None) -> KeyValue | None:
    """Return an encoded KeyValue as a message."""
    return None if encoded is None else KeyValue.FromString(encoded)
