"""A reference for the history of one table name, which keeps a full copy of every revision."""

import math
from bisect import bisect_right
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from regatta.pb.mvcc_pb2 import KeyValue
from regatta.pb.regatta_pb2 import Change, Difference, HistoryChange

END = b"\0"
LISTED_KEYS_MAX = 1000  # watchers get a larger delete as a range


class Keys(NamedTuple):
    """A key or a range, as in a RangeRequest."""

    key: bytes
    range_end: bytes = b""

    def has(self, key: bytes) -> bool:
        if not self.range_end:
            return key == self.key
        return self.key <= key and (self.range_end == END or key < self.range_end)

    def overlap(self, other: "Keys") -> "Keys | None":
        """Return the part of the range *other* that is selected."""
        if not self.range_end:
            return self if other.has(self.key) else None
        ends = {self.range_end, other.range_end} - {END}
        common = Keys(max(self.key, other.key), min(ends, default=END))
        return common if common.has(common.key) else None


ALL_KEYS = Keys(END, END)


@dataclass
class Version:
    """One value of a key. A renewal changes its expiry time in all revisions that have it."""

    key: bytes
    value: bytes
    create_revision: int
    mod_revision: int
    deadline_ms: int


State = dict[bytes, Version]


def pair_of(version: Version | None, keys_only: bool = False) -> KeyValue | None:
    if version is None:
        return None
    return KeyValue(**{**vars(version), "value": b"" if keys_only else version.value})


def identity(version: Version | None) -> tuple[int, bool] | None:
    """Return what a change of a key alters, and a renewal does not."""
    return version and (version.mod_revision, version.deadline_ms > 0)


def selected(state: State, keys: Keys) -> list[Version]:
    candidates = state if keys.range_end else state.keys() & {keys.key}
    return [state[key] for key in sorted(filter(keys.has, candidates))]


class Deletion(NamedTuple):
    """A delete operation, and the keys that it found."""

    keys: Keys
    found: list[bytes]


@dataclass
class Step:
    """A revision that changed the table."""

    revision: int
    before: State
    after: State
    kind: int = HistoryChange.PUT  # also EXPIRE, TTL_ADDED, or a table event
    operations: list[Version | Deletion] = field(default_factory=list)
    time_ms: int = 0  # 0 if unknown

    @property
    def is_table_event(self) -> bool:
        return HistoryChange.Kind.Name(self.kind).startswith("TABLE_")

    def put(self, key: bytes, value: bytes, deadline_ms: int | None = 0) -> None:
        """Write a key. None keeps its expiry time."""
        old = self.after.get(key) or Version(key, b"", self.revision, 0, 0)
        deadline_ms = old.deadline_ms if deadline_ms is None else deadline_ms
        self.after[key] = Version(key, value, old.create_revision, self.revision, deadline_ms)
        self.operations.append(replace(self.after[key]))

    def add_ttl(self, key: bytes, deadline_ms: int) -> None:
        """Give a key its first expiry time. It keeps its mod_revision."""
        self.after[key] = replace(self.after[key], deadline_ms=deadline_ms)
        self.operations.append(self.after[key])

    def delete(self, keys: Keys) -> None:
        if found := [version.key for version in selected(self.after, keys)]:
            self.operations.append(Deletion(keys, found))
        for key in found:
            del self.after[key]

    def written_keys(self) -> list[bytes]:
        """Return the key of each put and each deleted key, in order."""
        lists = (one.found if isinstance(one, Deletion) else [one.key] for one in self.operations)
        return [key for keys in lists for key in keys]

    def changes(self, keys: Keys, keys_only: bool) -> Iterator[HistoryChange]:
        """Yield this revision's entries in a list of changes."""
        if self.is_table_event and keys.range_end:
            yield HistoryChange(revision=self.revision, kind=self.kind)
            return
        for key in [keys.key] if self.is_table_event else sorted({*self.written_keys()}):
            if not keys.has(key):
                continue
            before, after = (pair_of(one.get(key), keys_only) for one in (self.before, self.after))
            kind = self.kind or (HistoryChange.DELETE if after is None else HistoryChange.PUT)
            if identity(self.before.get(key)) != identity(self.after.get(key)):
                yield HistoryChange(
                    revision=self.revision, kind=kind, key=key, before=before, after=after
                )

    def events(
        self, keys: Keys, *, keys_only: bool, prev_kv: bool, every_key: bool
    ) -> Iterator[Change]:
        """Yield what a watcher receives for this revision."""

        def event(key: bytes, **fields: object) -> Change:
            previous = pair_of(self.before.get(key), keys_only) if prev_kv else None
            return Change(prev_kv=previous, **fields)

        deleted = {"revision": self.revision, "expired": self.kind == HistoryChange.EXPIRE}
        for one in self.operations if self.kind != HistoryChange.TTL_ADDED else ():
            if isinstance(one, Version):
                if keys.has(one.key):
                    yield event(one.key, put=pair_of(one, keys_only))
            elif every_key or len(one.found) <= LISTED_KEYS_MAX:
                yield from (
                    event(key, deleted=key, **deleted) for key in one.found if keys.has(key)
                )
            elif (common := keys.overlap(one.keys)) and common.range_end:
                yield Change(deleted=common.key, range_end=common.range_end, **deleted)
            elif common:
                yield event(common.key, deleted=common.key, **deleted)


class Reference:
    """All revisions of a table name, across restores and deletions."""

    def __init__(self, created: int) -> None:
        self.steps = [Step(created, {}, {})]

    @property
    def state(self) -> State:
        return self.steps[-1].after

    def draft(self, revision: int, kind: int = HistoryChange.PUT) -> Step:
        """Return the next step, for the caller to fill in and to append."""
        last = self.steps[-1].revision
        assert revision > last, f"revision {revision} follows {last}"
        return Step(revision, self.state, dict(self.state), kind)

    def index_at(self, revision: int) -> int:
        return max(bisect_right(self.steps, revision, key=lambda step: step.revision) - 1, 0)

    def at(self, revision: int) -> Step:
        """Return the last step up to a revision."""
        return self.steps[self.index_at(revision)]

    def between(self, after: int, last: int) -> list[Step]:
        return self.steps[self.index_at(after) + 1 : self.index_at(last) + 1]

    def differences(
        self,
        first: int,
        second: int,
        keys: Keys,
        keys_only: bool = False,
        ttls_after_ms: float = math.inf,
    ) -> list[Difference]:
        """Keys also differ in a written expiry time, if the second one is after *ttls_after_ms*."""

        def has_other_ttl(old: Version, new: Version) -> bool:
            is_written = old.mod_revision != new.mod_revision
            return is_written and old.deadline_ms != new.deadline_ms > ttls_after_ms

        def content(version: Version | None) -> tuple[bytes, bool] | None:
            return version and (version.value, version.deadline_ms > 0)

        before, after = self.at(first).after, self.at(second).after
        return [
            Difference(
                key=key,
                before=pair_of(before.get(key), keys_only),
                after=pair_of(after.get(key), keys_only),
            )
            for key in sorted(filter(keys.has, {*before, *after}))
            if content(before.get(key)) != content(after.get(key))
            or has_other_ttl(before[key], after[key])
        ]
