"""Keeps the log entries that a snapshot transfer or a full copy needs for its next chunk."""

from regatta.base import clock, limits


class LogHolds:
    """The holds on one log. They expire, and do not apply once the logs are too large."""

    __slots__ = ("_holds",)

    def __init__(self) -> None:
        self._holds: list[tuple[int, float]] = []  # index and expiry time, oldest first

    def add(self, index: int) -> None:
        """Keep the entries after *index* for `chunk_log_hold_s`."""
        self._expire()
        self._holds.append((index, clock.monotonic() + limits.chunk_log_hold_s))

    def remove(self, index: int) -> None:
        """Remove one hold at *index*, if there is any."""
        if hold := next((hold for hold in self._holds if hold[0] == index), None):
            self._holds.remove(hold)

    def limit(self, target: int) -> int:
        """Return the last index, up to *target*, that no hold needs."""
        self._expire()
        return min([target, *(index for index, _ in self._holds)])

    def _expire(self) -> None:
        while self._holds and self._holds[0][1] < clock.monotonic():
            del self._holds[0]
