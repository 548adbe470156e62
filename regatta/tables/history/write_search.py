"""Searches a table's history for the revisions in which clients have changed some keys."""

from collections.abc import Generator
from typing import Generic, NamedTuple, TypeAlias, TypeVar

from regatta.storage._client_writes import ClientWrites
from regatta.storage._diff import DiffScan
from regatta.storage._history_reads import era_from, version_at
from regatta.storage.eras import EndedEra
from regatta.tables.history.change_pages import KeySelection
from regatta.tables.history.timeline import Timeline, View, has_gap

Result = TypeVar("Result")
Steps: TypeAlias = Generator[None, None, Result]  # yields whenever other reads may run

steps_per_slice = 50
visits_per_step = 2000  # undo records
comparison_step_ns = 100_000


class SteppedRead(Generic[Result]):
    """Runs the steps of a read in a reader thread; a SlicedRead."""

    result: Result

    def __init__(self, steps: Steps[Result]) -> None:
        self._steps = steps

    def work(self, slice_ns: int) -> bool:
        """Take some more steps, and return whether the read has its result."""
        try:
            for _ in range(steps_per_slice):
                next(self._steps)
        except StopIteration as end:
            self.result = end.value
            return True
        return False


class FoundWrite(NamedTuple):
    """A revision that has changed the selected keys."""

    revision: int
    previous: int  # the last readable revision before it
    first: int  # the revision at which its change began
    has_id: bool
    author: bytes
    is_gap: bool = False  # it is a follower's copy, which stands for unknown changes


class WriteSearch:
    """Skips expiry, and table events that have left the selected keys as they were."""

    def __init__(self, timeline: Timeline, keys: KeySelection) -> None:
        self._timeline, self._snapshot = timeline, timeline.snapshot
        self._key, self._range_end = keys.key, keys.range_end

    def last(self, after: int, up_to: int, change_id: int = 0) -> Steps[FoundWrite | None]:
        """Return the last write between two revisions, or None if the history has none.

        With a *change_id*, other changes are skipped, except for table events.
        """
        if table := self._timeline.current:
            floor = max(after, table.era.floor)
            if found := (yield from self._in_era(table.table_id, floor, up_to, change_id)):
                return found
        for ended in self._timeline.ended_eras(up_to):
            if ended.end <= after:
                break
            self._snapshot.check_intact(ended.table_id)
            if ended.end <= up_to and (yield from self._has_changed_keys(ended)):
                is_gap = has_gap(ended)
                return FoundWrite(ended.end, ended.last, ended.end, False, ended.author, is_gap)
            floor, last = max(after, ended.era.floor), min(up_to, ended.last)
            if found := (yield from self._in_era(ended.table_id, floor, last, change_id)):
                return found
        return None

    def _in_era(
        self, table_id: int, after: int, up_to: int, change_id: int
    ) -> Steps[FoundWrite | None]:
        if up_to > after and not self._range_end:  # a key's record names its last change
            newest = self._timeline.newest
            up_to = min(up_to, version_at(self._snapshot, table_id, self._key, newest, True)[1])
        writes = ClientWrites(self._snapshot, table_id)
        while up_to > after:
            yield
            up_to, is_found = writes.find(
                self._key, self._range_end, after, up_to, change_id, visits_per_step
            )
            if is_found:
                return FoundWrite(up_to, up_to - 1, *writes.describe(up_to))
        return None

    def _has_changed_keys(self, ended: EndedEra) -> Steps[bool]:
        """Return whether the keys differ between the end of an era and the start of the next."""
        following = era_from(self._snapshot, self._timeline.name, ended.last + 1)
        table = following or self._timeline.current
        if table is None:
            return True
        self._snapshot.check_intact(table.table_id)
        before = View.of(ended.last, ended.table_id, ended.era)
        after = View.of(table.era.floor, table.table_id, table.era)
        key: bytes | None = self._key
        while key is not None:
            scan = DiffScan(
                *(self._snapshot, before[1:], after[1:], key, self._range_end),
                number=0,
                listed_max=0,
                changes_max=1,
                with_ttls=True,
            )
            yield
            while not scan.work(comparison_step_ns):
                yield
            if scan.created or scan.changed or scan.deleted:
                return True
            key = scan.take()[-1]
        return False
