"""Limits how fast pairs expire while clients write: those would wait for large steps."""

from collections.abc import Callable

from regatta.base import limits

step_pairs_min = 32  # smaller steps would fill the log
quiet_s = 2.0  # after the last write of a client, until steps are large again


class Pace:
    """Counts how many pairs may expire now, in all tables of a node.

    Each new deadline allows for one more, so that expiry keeps up with any writer.
    """

    def __init__(self, counts: Callable[[], tuple[float, int, int]]) -> None:
        """*counts* returns the time, and how many log entries and deadlines there have been."""
        self._counts = counts
        self._allowed = 0.0
        self._noted_s, self._entries, self._deadlines = counts()
        self._written_s = self._noted_s - quiet_s

    def step_pairs(self) -> int:
        """Return how many pairs the next step may delete."""
        self._note()
        return max(int(self._allowed), step_pairs_min)

    def take(self, pairs: int) -> None:
        """Note a step, unless it has no pairs; its entry will not be that of a client."""
        self._allowed -= pairs
        self._entries += pairs > 0

    def wait_s(self) -> float:
        """Return how long to wait before the next step."""
        self._note()
        return max(step_pairs_min - self._allowed, 0) / limits.expiry_pairs_per_s

    def _note(self) -> None:
        now_s, entries, deadlines = self._counts()
        if entries > self._entries:
            self._entries, self._written_s = entries, now_s
        more = (now_s - self._noted_s) * limits.expiry_pairs_per_s + deadlines - self._deadlines
        is_quiet = now_s - self._written_s >= quiet_s
        most = limits.expiry_step_pairs_max
        self._allowed = most if is_quiet else min(self._allowed + more, most)
        self._noted_s, self._deadlines = now_s, deadlines
