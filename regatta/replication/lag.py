"""Measures how far a followed table is behind the cluster that accepts its writes, in seconds.

Times are on the monotonic clock. A time that is not known is UNKNOWN, so that the lag is infinite.
"""

import math
from collections import deque
from typing import NamedTuple

from regatta.base import limits
from regatta.pb.following_pb2 import FollowResponse

UNKNOWN = -math.inf
marks_max = 64  # revisions with their times; beyond this, the lag is slightly overestimated


class Shortfall(NamedTuple):
    """How a node's table differs from one that is up to date, as its followers learn it."""

    as_of_s: float = math.inf  # it has all writes up to this time; inf if it does not lag
    problem: str = ""  # why it makes no progress
    delay_s: float = 0.0  # the intended lag


def relative_ms(time_s: float, begun_s: float) -> int:
    """Return a time as a stream that began at *begun_s* carries it."""
    return math.floor(max((time_s - begun_s) * 1000, -limits.unknown_lag_ms))


def absolute_s(time_ms: int, begun_s: float) -> float:
    """Return the time that `relative_ms` has encoded."""
    return begun_s + time_ms / 1000 if time_ms > -limits.unknown_lag_ms else UNKNOWN


def listed_s(beat: FollowResponse, begun_s: float) -> float:
    """Return when the revisions in a heartbeat were current. Older nodes send no `listed_ms`."""
    return absolute_s(beat.listed_ms if beat.HasField("listed_ms") else beat.as_of_ms, begun_s)


class Lag:
    """The revisions that the leader reported and a table still lacks. It reads no clock."""

    def __init__(self) -> None:
        self.leader_revision = 0  # 0 while the leader does not offer the table
        # Each missing revision, with the last time at which the origin did not have it yet.
        self._missing: deque[tuple[int, float]] = deque()
        self._stopped_s: float | None = None
        # The table's revision when the leader may have lost some; None until it is measured.
        self._doubtful_revision: int | None = 0

    @property
    def as_of_s(self) -> float | None:
        """The last time at which the table was up to date; None if it lacks nothing."""
        missing, stopped_s = self._missing.copy(), self._stopped_s  # for other threads
        return missing[0][1] if missing and stopped_s is None else stopped_s

    def hear(self, revision: int, before_s: float) -> None:
        """Record a revision that the origin reached after *before_s*."""
        if revision and not 0 < self.leader_revision <= revision:  # it may have lost revisions
            self._missing = deque((min(mark, revision), at_s) for mark, at_s in self._missing)
            self._doubtful_revision = None
        self.leader_revision = revision
        missing = self._missing
        missing.append((revision, before_s))
        if len(missing) > marks_max:  # merge the two marks that span the shortest time
            at = min(
                range(marks_max - 1), key=lambda number: span(missing[number], missing[number + 2])
            )
            missing[at + 1] = missing[at + 1][0], min(missing[at][1], missing[at + 1][1])
            del missing[at]

    def have(self, revision: int, now_s: float, *, is_stopped: bool) -> None:
        """Record the table's revision. The lag of a stopped table grows from then on.

        So does that of a table that may have lost writes, until the leader has reached them.
        """
        doubtful = revision if self._doubtful_revision is None else self._doubtful_revision
        self._doubtful_revision = doubtful if self.leader_revision < doubtful <= revision else 0
        is_stopped |= bool(self._doubtful_revision)
        if is_stopped and self._stopped_s is None:
            self._stopped_s = now_s if (as_of_s := self.as_of_s) is None else as_of_s
        elif not is_stopped and self._stopped_s is not None:
            self._missing = deque([(self.leader_revision, self._stopped_s)])
            self._stopped_s = None
        while self._missing and self._missing[0][0] <= revision:
            self._missing.popleft()


def span(first: tuple[int, float], later: tuple[int, float]) -> float:
    """Return the time between two marks."""
    return 0.0 if later[1] <= first[1] else later[1] - first[1]
