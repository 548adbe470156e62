"""The log of a table, as far as its writers know it, and with what watchers saw of it."""

from bisect import bisect_right
from collections.abc import Iterable
from dataclasses import dataclass, field
from functools import cached_property
from typing import NamedTuple


class Change(NamedTuple):
    """A pair that was written, or keys that were deleted."""

    key: bytes
    value: bytes | None = None  # None: deleted
    range_end: bytes = b""  # with it, all keys from *key* up to it were deleted


Write = tuple[Change, ...]  # all that one revision changes
ZERO = b"\0"  # as range_end: no end
# What an error says if the write has not happened and never will.
NOTHING_HAPPENED = "nothing was written"


class Selection(NamedTuple):
    """Keys, as in a RangeRequest."""

    key: bytes = ZERO
    range_end: bytes = ZERO

    def has(self, key: bytes) -> bool:
        """Tell whether a key is selected."""
        if not self.range_end:
            return key == self.key
        return self.key <= key and (self.range_end == ZERO or key < self.range_end)


EVERYTHING = Selection()


@dataclass
class Written:
    """The writes of one client, as it knows them. No value is written twice."""

    by_revision: dict[int, Write] = field(default_factory=dict)
    in_doubt: list[Write] = field(default_factory=list)  # nobody knows whether they took effect
    newest: int = 0  # revision that was acknowledged
    faults: list[str] = field(default_factory=list)

    def note(self, revision: int, *write: Change) -> None:
        """Note what was acknowledged, or read, with its revision."""
        if revision and self.by_revision.setdefault(revision, write) != write:
            both = f"{self.by_revision[revision]} and {write}"
            self.faults.append(f"two writes have revision {revision}: {both}")
        self.newest = max(self.newest, revision)


class Pair(NamedTuple):
    """What a key has."""

    value: bytes
    create_revision: int
    revision: int


class Told(NamedTuple):
    """A change as watchers are told it: never of keys that were not there."""

    revision: int
    change: Change
    create_revision: int = 0  # of a pair


class Log:
    """The writes of a table by their revisions: those that writers know, and those found since."""

    def __init__(self, clients: Iterable[Written]) -> None:
        """Begin with what the writers know."""
        known = Written()
        self.faults: list[str] = []
        for client in clients:
            for revision, write in client.by_revision.items():
                known.note(revision, *write)
            known.in_doubt += client.in_doubt
            self.faults += client.faults
        self.faults += known.faults
        self.writes = known.by_revision
        # What was seen since is in doubt no more. Deletes look alike, and any may have been it.
        seen = {write for write in self.writes.values() if has_value(write)}
        self._in_doubt = [write for write in known.in_doubt if write not in seen]

    def find(self, revision: int, told: Write) -> None:
        """Take a write in doubt for done if it explains what a watcher was told.

        All of them must be found before the log is read.
        """
        if revision in self.writes:
            return
        wanted = {change for change in told if change.value is not None} or set(told)
        for write in self._in_doubt:
            if wanted & set(write):
                self.writes[revision] = write
                self._in_doubt.remove(write)
                return

    @cached_property
    def _changes(self) -> list[Told]:
        table: dict[bytes, Pair] = {}
        return [
            told
            for revision in sorted(self.writes)
            for change in self.writes[revision]
            for told in apply(table, change, revision)
        ]

    def changes(self, selection: Selection, after: int = 0, last: int | None = None) -> list[Told]:
        """Return the selected changes after one revision up to another, in their order."""
        begin = bisect_right(self._changes, after, key=revision_of)
        end = None if last is None else bisect_right(self._changes, last, key=revision_of)
        return [told for told in self._changes[begin:end] if selection.has(told.change.key)]

    def state(self, selection: Selection, revision: int) -> dict[bytes, Pair]:
        """Return the selected pairs as of a revision."""
        table: dict[bytes, Pair] = {}
        for told in self.changes(selection, last=revision):
            apply(table, told.change, told.revision)
        return table

    def superseded(self, selection: Selection) -> set[Told]:
        """Return the changes of keys that were written or deleted again later."""
        last: dict[bytes, Told] = {}
        found = set()
        for told in self.changes(selection):
            if told.change.key in last:
                found.add(last[told.change.key])
            last[told.change.key] = told
        return found


def revision_of(told: Told) -> int:
    """Return the revision of a change."""
    return told.revision


def has_value(write: Write) -> bool:
    """Tell whether a write can't be taken for another one."""
    return any(change.value is not None for change in write)


def apply(table: dict[bytes, Pair], change: Change, revision: int) -> list[Told]:
    """Change a table; return what watchers are told."""
    if change.value is not None:
        old = table.get(change.key)
        created = revision if old is None else old.create_revision
        table[change.key] = Pair(change.value, created, revision)
        return [Told(revision, change, created)]
    gone = Selection(change.key, change.range_end)
    keys = sorted(filter(gone.has, table))
    for key in keys:
        del table[key]
    return [Told(revision, Change(key)) for key in keys]
