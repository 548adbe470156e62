"""Records every state of every replica, and checks that something accounts for each.

- A replica that reaches a known position must have the known state.
- A new state of a writable table must be the effect of a request. It becomes a **version**.
- A new state of a followed table must be a version.

A table's versions form a tree, which forks only through a promotion or a lost disk.
"""

import itertools
import time
from collections import defaultdict
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field

from tests.faults.system import model
from tests.faults.system.invariants import Invariant
from tests.faults.system.model import Change, Effect
from tests.faults.system.states import Sighting, State, difference

Position = tuple[int, int]  # a group, and an index of its log


def now_ms() -> int:
    return int(time.time() * 1000)


@dataclass(eq=False)
class Request:
    """Something that may change a table."""

    name: str
    table: str  # empty for all tables
    effect: Effect
    is_repeatable: bool = False  # it may take several entries
    asked_ms: int = field(default_factory=now_ms)
    is_acknowledged: bool = False
    is_rejected: bool = False

    def __repr__(self) -> str:
        return self.name


@dataclass(eq=False)
class Version:
    """A state that a table has had where it was writable."""

    cluster: str = ""
    state: State = field(default_factory=State)
    parent: "Version | None" = None
    time_ms: int = 0
    causes: list[Request] = field(default_factory=list)  # any one of them accounts for it
    last_revision: int = 0  # the highest revision at which a stopped table had this state
    is_only_copied: bool = False  # its own cluster has lost it, together with its disks
    is_forfeited: bool = False  # its disks are lost, or the operator has discarded it

    @property
    def before(self) -> State:
        return self.parent.state if self.parent else State()

    def lineage(self) -> Iterator["Version"]:
        """Yield this version and its ancestors."""
        version: Version | None = self
        while version is not None:
            yield version
            version = version.parent

    def reclaim(self) -> None:
        """Note that a cluster has this version, even if it was thought to be lost."""
        for version in itertools.takewhile(lambda one: one.is_forfeited, self.lineage()):
            version.is_forfeited = False

    def __str__(self) -> str:
        return f"in {self.cluster}: {difference(self.before, self.state)}"


@dataclass(frozen=True)
class Entry:
    """A state of a table in one cluster, and the version that it is or copies."""

    position: Position
    state: State
    version: Version


NO_ENTRY = Entry((0, 0), State(), Version())
Log = dict[Position, Entry]  # oldest first


def causes_of(change: Change, asked: list[Request]) -> list[Request]:
    """Return the requests that may have made a change."""

    def causes(part: Change) -> list[Request]:
        return [one for one in asked if one.effect(part._replace(asked_ms=one.asked_ms))]

    own = model.own_part(change)
    is_revealed = own != change and causes(change._replace(before=own.after))
    return list(dict.fromkeys(causes(change) + (causes(own) if is_revealed else [])))


class Ledger:
    def __init__(self, is_local: Callable[[str, str], bool]) -> None:
        self._is_local = is_local  # by cluster and table
        self.versions: dict[str, list[Version]] = defaultdict(list)  # by table, oldest first
        self.logs: dict[str, dict[str, Log]] = defaultdict(dict)  # by cluster and table
        self.shown: dict[tuple[str, str], list[Entry]] = defaultdict(list)  # also by lost logs
        self.newest: dict[str, Version] = {}  # of the tables that are not local
        self.pending: list[Request] = []
        self.ended: list[Request] = []
        self.forks: list[object] = []  # the reasons why two clusters may accept writes
        self.replaying: set[str] = set()  # clusters that apply entries of earlier requests again
        self.recovered: dict[str, dict[str, Log]] = {}  # the lost logs, during a recovery
        self.dropped: set[tuple[str, str]] = set()  # deleted on request, by cluster and table
        self.lost_disk_count = 0

    def head(self, cluster: str, table: str) -> Entry:
        return next(reversed(self.logs[cluster].get(table, {}).values()), NO_ENTRY)

    def last_version(self, cluster: str, table: str) -> Version:
        """Return a cluster's version of a table; without a table, the last deletion of its line."""
        head = self.head(cluster, table).version
        newest = self.newest.get(table, head)
        if head.state.exists or newest.state.exists:
            return head
        return newest if not head.parent or head in newest.lineage() else head

    def at(self, table: str, revision: int) -> list[Version]:
        """Return the versions that were current at a revision: one for each line of history."""
        versions = self.versions[table]
        return [
            *(
                version.parent
                for version in versions
                if version.before.revision < revision < version.state.revision
            ),
            *(
                version
                for version in versions
                if version.state.revision < revision <= version.last_revision
            ),
            *(version for version in versions if version.state.revision == revision),
        ]

    def record(self, cluster: str, sighting: Sighting) -> Entry | None:
        """Check a replica's state. Return its entry if no replica was so far before."""
        table, state, position = sighting.table, sighting.state, sighting[1:3]
        log, lost = self.logs[cluster].setdefault(table, {}), self.recovered.get(cluster, {})
        if not log and position in lost.get(table, ()):
            log[position] = lost[table][position]
            self.shown[cluster, table].append(log[position])
            log[position].version.reclaim()
        head = self.head(cluster, table)
        is_recovered = cluster in self.replaying and state.revision > head.state.revision
        if position < head.position or (position == head.position and not is_recovered):
            known = log[position].state if position in log and sighting.applied else state
            Invariant.AGREEMENT.check(
                (known[:4], known.offsets) == (state[:4], state.offsets),
                "two replicas differ",
                *(f"table {table} in {cluster} at {position}", known, state),
            )
            return None
        if state.is_followed and state.exists:
            version = self._copied_version(cluster, table, head, state)
        elif not state.exists and (head.state.is_followed or not head.state.exists):
            version = Version(cluster) if head.state.exists else head.version
        else:
            version = self._new_version(cluster, head, sighting)
        had_copy = head.state.is_followed and head.state.exists
        if state.exists:
            version.reclaim()
        elif self.forks and had_copy and (cluster, table) in self.dropped:
            self.forfeit_table(cluster, table)
        entry = log[position] = Entry(position, state, version)
        self.shown[cluster, table].append(entry)
        return entry

    def _copied_version(self, cluster: str, table: str, head: Entry, state: State) -> Version:
        before, where = head.state, f"table {table} in {cluster}"
        is_unchanged = before[:2] == state[:2]
        is_stopped = (
            state.has_diverged or state.revision == before.revision or not before.is_followed
        )
        if is_unchanged and is_stopped:
            head.version.last_revision = max(head.version.last_revision, state.revision)
            return head.version
        Invariant.EFFECTS.check(
            is_unchanged or not (before.is_held and state.is_held),
            "a held table has changed",
            where,
            before,
            state,
        )
        candidates = self.at(table, state.revision)
        equal = [candidate for candidate in candidates if self._is_copy(table, state, candidate)]
        Invariant.AGREEMENT.check(
            equal,
            "a follower has a state that its table never had",
            *(
                f"{where} went from",
                before,
                "to",
                state,
                "instead of",
                *(candidate.state for candidate in candidates),
            ),
        )
        version = next((one for one in reversed(equal) if head.version in one.lineage()), equal[-1])
        Invariant.LOCALITY.check(
            not self._is_local(version.cluster, table), "a local table was replicated", where
        )
        is_older = version is not head.version and version in head.version.lineage()
        Invariant.AGREEMENT.check(
            self.forks or is_unchanged or not is_older,
            "a follower went back in time",
            where,
            before,
            state,
        )
        return version

    def _is_copy(self, table: str, state: State, version: Version) -> bool:
        """A copy as of a swap may already have later renewals, since no history records them."""
        own = version.state
        if own[:2] == state[:2]:
            return True
        if not own.exists or own.records.keys() != state.records.keys():
            return False
        later = [
            one.state.records
            for one in self.versions[table]
            if one.state.revision > own.revision and version in one.lineage()
        ]
        return all(
            own.records[key]._replace(expires_ms=record.expires_ms) == record
            and 0 < own.records[key].expires_ms < record.expires_ms
            and any(one.get(key) == record for one in later)
            for key, record in state.records.items() - own.records.items()
        )

    def _new_version(self, cluster: str, head: Entry, sighting: Sighting) -> Version:
        table, before, state = sighting.table, head.state, sighting.state
        parent = self.last_version(cluster, table)
        if state.revision < parent.before.revision:  # a lost disk has made the table start over
            parent = head.version
        version = Version(cluster, state, parent, sighting.time_ms)
        self.versions[table].append(version)
        is_change = before[:3] != state[:3] or (before.offsets != state.offsets and state.offsets)
        if (is_change or before.is_followed) and not self._is_local(cluster, table):
            newest = self.newest.get(table, head.version)
            Invariant.ONE_WRITER.check(
                self.forks
                or newest.state[:3] == before[:3]
                or self._has_late_options(table, newest, before),
                "a cluster accepts writes to an outdated table",
                *(
                    f"table {table} in {cluster} has",
                    before,
                    f"but {newest.cluster} had",
                    newest.state,
                ),
            )
            self.newest[table] = version
        if is_change:
            replayed = self.ended if cluster in self.replaying else []
            asked = [one for one in self.pending + replayed if one.table in ("", table)]
            version.causes = causes_of(Change(before, state, 0, version.time_ms), asked)
            Invariant.EFFECTS.check(
                version.causes, "no request accounts for a change", table, version, asked
            )
            self._check_once(version)
        return version

    def _has_late_options(self, table: str, newest: Version, copy: State) -> bool:
        """Return whether a copy differs only in options that were set during the switchover."""
        handed = (one.state for one in self.shown[newest.cluster, table] if one.version is newest)
        if not any(one.is_followed and one[:3] == copy[:3] for one in handed):
            return False
        change = Change(newest.state, newest.state._replace(options=copy.options), 0, now_ms())
        asked = [one for one in self.pending + self.ended if one.table == table]
        return any(not (one.is_acknowledged or one.is_rejected) for one in causes_of(change, asked))

    def _check_once(self, version: Version) -> None:
        if len(version.causes) == 1 and not version.causes[0].is_repeatable:
            for earlier in itertools.islice(version.lineage(), 1, None):
                Invariant.EFFECTS.check(
                    earlier.causes != version.causes,
                    "a request took effect twice",
                    version.causes,
                    earlier,
                    version,
                )

    def end(self, request: Request) -> None:
        """Note that a request has no further effects."""
        if request in self.pending:
            self.pending.remove(request)
            self.ended.append(request)

    def withdraw(self, request: Request, error: object) -> None:
        """Check that a request has had no effect."""
        self.end(request)
        request.is_rejected = True
        for version in self.versions[request.table]:
            if request in version.causes:
                version.causes.remove(request)
                Invariant.EFFECTS.check(
                    version.causes, "a rejected request took effect", request, error, version
                )

    def go_back(self, cluster: str, logs: dict[str, Log]) -> None:
        """Note that a cluster has lost its disks, and continues from earlier *logs*."""
        self.forks.append(f"{cluster} has lost its disks")
        self.replaying.add(cluster)
        self.lost_disk_count += 1
        for table in self.versions:
            self.forfeit_table(cluster, table)
            for version in self.versions[table]:
                version.is_only_copied |= version.cluster == cluster
        self.logs[cluster] = {table: dict(log) for table, log in logs.items()}
        for table in self.versions:
            self.shown[cluster, table].append(head := self.head(cluster, table))
            head.version.reclaim()

    def forfeit_table(self, cluster: str, table: str) -> None:
        """Give up the versions that no other cluster has."""
        others = [self.head(log, table).version for log in list(self.logs) if log != cluster]
        kept = {version for head in others for version in head.lineage()}
        for version in self.head(cluster, table).version.lineage():
            version.is_forfeited |= version not in kept


class Window:
    """What a table goes through from now on."""

    def __init__(self, ledger: Ledger, table: str) -> None:
        self._ledger, self._table, self._begun_ms = ledger, table, now_ms()
        self._heads = {cluster: ledger.head(cluster, table) for cluster in list(ledger.logs)}
        self._counts = {cluster: len(ledger.shown[cluster, table]) for cluster in self._heads}
        self._last = ledger.versions[table][-1:]  # during a switchover, no table is writable

    def entries(self, cluster: str) -> list[Entry]:
        later = self._ledger.shown[cluster, self._table][self._counts.get(cluster, 0) :]
        return [self._heads.get(cluster, NO_ENTRY), *later]

    def states(self, cluster: str) -> list[State]:
        return [entry.state for entry in self.entries(cluster)]

    def changes(self) -> Iterator[Change]:
        """Yield the changes of the writable table, and each of its states as an empty change."""
        for cluster in self._heads:
            states = self.states(cluster)
            for before, after in [*itertools.pairwise(states), *zip(states, states, strict=True)]:
                if not after.is_followed:
                    yield Change(before, after, self._begun_ms, now_ms())
        for version in self._last:
            yield Change(version.state, version.state, self._begun_ms, now_ms())


def standing_requests() -> list[Request]:
    """Return what nodes do to any table without being asked."""
    extension = model.renewing(b"", model.OUTAGE_MS_MAX / 1000)
    return [Request("expiry", "", model.expiry, True), Request("outage", "", extension, True)]
