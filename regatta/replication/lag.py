"""Measures how far a followed table is behind the leader cluster, in seconds."""

from collections import deque

marks_max = 64  # revisions with their times; beyond this, the lag is slightly overestimated


class Lag:
    """The revisions that the leader reported and a table still lacks. It reads no clock."""

    def __init__(self) -> None:
        self.leader_revision = 0  # 0 while the leader does not offer the table
        # Each missing revision, with the last time at which the leader did not have it yet.
        self._missing: deque[tuple[int, float]] = deque()
        self._stopped_s: float | None = None

    @property
    def as_of_s(self) -> float | None:
        """The last time at which the table was up to date; None if it lacks nothing."""
        missing = self._missing.copy()  # for other threads
        return missing[0][1] if missing else self._stopped_s

    def hear(self, revision: int, before_s: float) -> None:
        """Record a revision that the leader reached after *before_s*."""
        self.leader_revision = revision
        if len(self._missing) >= marks_max:
            before_s = self._missing.pop()[1]
        self._missing.append((revision, before_s if self._stopped_s is None else self._stopped_s))

    def have(self, revision: int, now_s: float, *, is_stopped: bool) -> None:
        """Record the table's revision. The lag of a stopped table grows from then on."""
        if not is_stopped:
            self._stopped_s = None
        elif self._stopped_s is None:
            self._stopped_s = now_s if (as_of_s := self.as_of_s) is None else as_of_s
        while self._missing and self._missing[0][0] <= revision:
            self._missing.popleft()
