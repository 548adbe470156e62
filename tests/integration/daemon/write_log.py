"""The write log of a table, reconstructed from what its writers and watchers observed."""

from bisect import bisect_right
from collections.abc import Iterable
from dataclasses import dataclass, field
from functools import cached_property
from typing import NamedTuple


class Change(NamedTuple):
    """A put of one key, or a delete of a key or a range."""

    key: bytes
    value: bytes | None = None  # None: deleted
    range_end: bytes = b""  # if set, all keys in [key, range_end) were deleted


Write = tuple[Change, ...]  # all changes of one revision
ZERO = b"\0"  # as range_end: no end


class Selection(NamedTuple):
    """A key or a key range, as in a RangeRequest."""

    key: bytes = ZERO
    range_end: bytes = ZERO

    def has(self, key: bytes) -> bool:
        """Return whether a key is selected."""
        if not self.range_end:
            return key == self.key
        return self.key <= key and (self.range_end == ZERO or key < self.range_end)


EVERYTHING = Selection()


@dataclass
class Written:
    """The writes of one client, as far as it knows their outcome. All values are unique."""

    by_revision: dict[int, Write] = field(default_factory=dict)
    in_doubt: list[Write] = field(default_factory=list)  # may or may not have taken effect
    newest: int = 0  # the highest acknowledged revision
    faults: list[str] = field(default_factory=list)

    def note(self, revision: int, *write: Change) -> None:
        """Record a write that was acknowledged or read, with its revision."""
        if revision and self.by_revision.setdefault(revision, write) != write:
            both = f"{self.by_revision[revision]} and {write}"
            self.faults.append(f"two writes have revision {revision}: {both}")
        self.newest = max(self.newest, revision)


class Pair(NamedTuple):
    """The value and revisions of a key."""

    value: bytes
    create_revision: int
    revision: int


class Reported(NamedTuple):
    """A change as watchers receive it. Deletes of absent keys are not reported."""

    revision: int
    change: Change
    create_revision: int = 0  # only for a put


class Log:
    """The writes of a table by revision: acknowledged ones, and resolved writes in doubt."""

    def __init__(self, clients: Iterable[Written]) -> None:
        """Merge the writes that the clients recorded."""
        known = Written()
        self.faults: list[str] = []
        for client in clients:
            for revision, write in client.by_revision.items():
                known.note(revision, *write)
            known.in_doubt += client.in_doubt
            self.faults += client.faults
        self.faults += known.faults
        self.writes = known.by_revision
        # A write that was read is no longer in doubt. Deletes stay, as they are indistinguishable.
        seen = {write for write in self.writes.values() if has_value(write)}
        self._in_doubt = [write for write in known.in_doubt if write not in seen]

    def find(self, revision: int, reported: Write) -> None:
        """Resolve a write in doubt if it matches the changes that a watcher received.

        All writes must be resolved before the log is read.
        """
        if revision in self.writes:
            return
        wanted = {change for change in reported if change.value is not None} or set(reported)
        for write in self._in_doubt:
            if wanted & set(write):
                self.writes[revision] = write
                self._in_doubt.remove(write)
                return

    @cached_property
    def _changes(self) -> list[Reported]:
        table: dict[bytes, Pair] = {}
        return [
            reported
            for revision in sorted(self.writes)
            for change in self.writes[revision]
            for reported in apply(table, change, revision)
        ]

    def changes(
        self, selection: Selection, after: int = 0, last: int | None = None
    ) -> list[Reported]:
        """Return the selected changes with revisions in (after, last], in order."""
        begin = bisect_right(self._changes, after, key=revision_of)
        end = None if last is None else bisect_right(self._changes, last, key=revision_of)
        return [
            reported for reported in self._changes[begin:end] if selection.has(reported.change.key)
        ]

    def state(self, selection: Selection, revision: int) -> dict[bytes, Pair]:
        """Return the selected keys and their values as of a revision."""
        table: dict[bytes, Pair] = {}
        for reported in self.changes(selection, last=revision):
            apply(table, reported.change, reported.revision)
        return table

    def superseded(self, selection: Selection) -> set[Reported]:
        """Return the changes of keys that were written or deleted again later."""
        last: dict[bytes, Reported] = {}
        found = set()
        for reported in self.changes(selection):
            if reported.change.key in last:
                found.add(last[reported.change.key])
            last[reported.change.key] = reported
        return found


def revision_of(reported: Reported) -> int:
    """Return the revision of a change."""
    return reported.revision


def has_value(write: Write) -> bool:
    """Return whether a write contains a put, whose unique value identifies it."""
    return any(change.value is not None for change in write)


def apply(table: dict[bytes, Pair], change: Change, revision: int) -> list[Reported]:
    """Apply a change to a table; return the changes that watchers receive."""
    if change.value is not None:
        old = table.get(change.key)
        created = revision if old is None else old.create_revision
        table[change.key] = Pair(change.value, created, revision)
        return [Reported(revision, change, created)]
    gone = Selection(change.key, change.range_end)
    keys = sorted(filter(gone.has, table))
    for key in keys:
        del table[key]
    return [Reported(revision, Change(key)) for key in keys]
