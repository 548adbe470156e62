"""What the clients and the operator observed. All times are on the monotonic clock."""

import math
import threading
import time
from bisect import bisect_left
from collections import Counter, defaultdict
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any, NamedTuple

REVISION_JUMP = 10**13  # a promotion continues above a higher multiple of this


def time_of_day(time_s: float) -> str:
    """Return a monotonic time as the logs of the nodes show it."""
    moment = datetime.fromtimestamp(time.time() - time.monotonic() + time_s, UTC)
    return moment.time().isoformat("milliseconds")


@dataclass(slots=True)
class Write:
    """A put or a delete. A key has one writer, which gives it up after a failure."""

    table: str
    key: str
    value: str | None  # unique; None for a delete
    node: str = ""
    sent_s: float = 0.0
    ttl_s: float = math.inf
    revision: int = 0  # 0 unless acknowledged
    acknowledged_s: float = math.inf
    has_previous: bool = False  # the writer asked for the value that it replaced
    previous: str | None = None
    error: str = ""

    @property
    def is_change(self) -> bool:
        """Whether the write was acknowledged, and was not the delete of a missing key."""
        return bool(self.revision) and (self.value, self.previous) != (None, None)


class Read(NamedTuple):
    """The value that a node returned for a key, and the revision of its table."""

    node: str
    table: str
    key: str
    value: str | None
    revision: int
    answered_s: float


class Claim(NamedTuple):
    """A node is said to have all writes to a table from before `asked_s - lag_s`."""

    source: str
    cluster: str
    asked_s: float
    lag_s: float
    revision: int  # of the table when the claim was made, or else just afterwards
    read: Read  # of the key that was written last before that time
    origin: str = ""  # the cluster that is said to accept the writes, if the claim names one


class Switchover(NamedTuple):
    """A planned change of the leader."""

    kind: str
    begun_s: float
    ended_s: float
    pause_s: float  # the longest time between two writes of a client at either cluster
    copies: list[str]  # the log lines about tables that were replaced meanwhile


@dataclass
class Promotion:
    """An unplanned promotion. The dictionaries of revisions have an entry for each table."""

    former: str
    successor: str
    old_side: set[str]  # the clusters that could reach the former leader during the partition
    begun_s: float = math.inf  # of the command
    healed_s: float = math.inf
    stepped_down_s: float = math.inf  # by then, the former leader was known to reject writes
    kept: dict[str, int] = field(default_factory=dict)  # the last revisions that the successor had
    reached: dict[str, dict[str, int]] = field(default_factory=dict)  # by each cluster
    saved: dict[str, list[dict[str, Any]]] = field(default_factory=dict)  # by each cluster

    def end(self, table: str) -> int:
        """Return the revision between those of the former leader and those of the successor."""
        return (self.reached[self.former][table] // REVISION_JUMP + 1) * REVISION_JUMP

    def discards(self, table: str, revision: int) -> bool:
        """Return whether a revision is among those that the successor never received."""
        return self.kept[table] < revision < self.end(table)


class Record:
    """Everything that is checked afterwards. Thread-safe."""

    def __init__(self) -> None:
        self.writes: list[Write] = []
        self.reads: list[Read] = []
        self.claims: list[Claim] = []
        self.switchovers: list[Switchover] = []
        self.promotions: list[Promotion] = []
        self.faults: list[str] = []  # that need no comparison, such as a failed read
        self.counts: Counter[str] = Counter()
        self._changes: dict[str, list[Write]] = defaultdict(list)  # in order of acknowledgement
        self._lock = threading.Lock()

    def count(self, name: str, count: int = 1) -> None:
        with self._lock:
            self.counts[name] += count

    def acknowledge(self, write: Write, revision: int) -> None:
        with self._lock:
            write.acknowledged_s, write.revision = time.monotonic(), revision
            if write.is_change:
                self._changes[write.table].append(write)

    def last_key(self, table: str, before_s: float) -> str:
        """Return the key of the last write that was acknowledged before a time."""
        changes = self._changes[table]
        count = bisect_left(changes, before_s, key=lambda one: one.acknowledged_s)
        return changes[count - 1].key if count else "none"
