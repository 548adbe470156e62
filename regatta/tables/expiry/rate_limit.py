"""Limits the rate of expiry while clients are writing, since large steps would delay them."""

from collections.abc import Callable

from regatta.base import limits

step_pairs_min = 32  # smaller steps would fill the log
quiet_s = 2.0  # time after the last client write until steps are large again


class Pace:
    """Tracks how many keys may expire now, across all tables of a node.

    Each new expiry time allows one more key, so that expiry keeps up with any writer.
    """

    def __init__(self, counts: Callable[[], tuple[float, int, int]]) -> None:
        """*counts* returns the time and the total numbers of log entries and expiry times."""
        self._counts = counts
        self._allowed = 0.0
        self._noted_s, self._entries, self._expiries = counts()
        self._written_s = self._noted_s - quiet_s

    def step_pairs(self) -> int:
        """Return how many keys the next step may delete."""
        self._note()
        return max(int(self._allowed), step_pairs_min)

    def take(self, pairs: int) -> None:
        """Record a step that deletes *pairs* keys. Its entry does not count as a client write."""
        self._allowed -= pairs
        self._entries += pairs > 0

    def add_entries(self, count: int) -> None:
        """Record that a step takes further entries."""
        self._entries += count

    def wait_s(self) -> float:
        """Return how long to wait before the next step."""
        self._note()
        return max(step_pairs_min - self._allowed, 0) / limits.expiry_pairs_per_s

    def _note(self) -> None:
        now_s, entries, expiries = self._counts()
        if entries > self._entries:
            self._entries, self._written_s = entries, now_s
        more = (now_s - self._noted_s) * limits.expiry_pairs_per_s + expiries - self._expiries
        is_quiet = now_s - self._written_s >= quiet_s
        most = limits.expiry_step_pairs_max
        self._allowed = most if is_quiet else min(self._allowed + more, most)
        self._noted_s, self._expiries = now_s, expiries
