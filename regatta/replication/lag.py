"""Tells how far a table is behind its leader's, as a time."""

from collections import deque

marks_max = 64  # revisions with their times; more make the lag seem a little longer


class Lag:
    """What a table lacks of the revisions that the leader has told of. It has no clock."""

    def __init__(self) -> None:
        self.leader_revision = 0  # 0 while the leader offers none
        # Each revision that is missing, with the last time at which the leader had no more than
        # the one before.
        self._missing: deque[tuple[int, float]] = deque()
        self._stopped_s: float | None = None

    @property
    def as_of_s(self) -> float | None:
        """When the leader had no more than the table has; None if it lacks nothing."""
        missing = self._missing.copy()  # for other threads
        return missing[0][1] if missing else self._stopped_s

    def hear(self, revision: int, before_s: float) -> None:
        """Note a revision of the leader, which it had not yet at *before_s*."""
        self.leader_revision = revision
        if len(self._missing) >= marks_max:
            before_s = self._missing.pop()[1]
        self._missing.append((revision, before_s if self._stopped_s is None else self._stopped_s))

    def have(self, revision: int, now_s: float, *, is_stopped: bool) -> None:
        """Note the table's revision. One that *is stopped* may lack all from then on."""
        if not is_stopped:
            self._stopped_s = None
        elif self._stopped_s is None:
            self._stopped_s = now_s if (as_of_s := self.as_of_s) is None else as_of_s
        while self._missing and self._missing[0][0] <= revision:
            self._missing.popleft()
