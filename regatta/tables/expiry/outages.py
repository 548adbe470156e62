"""Tracks when a table was not writable, so that keys which could not be renewed do not expire."""

from typing import NamedTuple

detection_ms = 2000  # time that a node may take to notice that a leader is gone
grace_ms = 60_000  # keys are extended to at most this long after the end of an outage


class Outage(NamedTuple):
    """A period in which a table was not writable."""

    begin_ms: int  # 0 if unknown
    end_ms: int

    @property
    def length_ms(self) -> int:
        """The duration of the outage."""
        return self.end_ms - self.begin_ms

    def __str__(self) -> str:
        return f"{self.length_ms / 1000:.1f} s" if self.begin_ms else "an unknown time"

    @property
    def last_ms(self) -> int:
        """The latest expiry time that the outage extends."""
        return self.end_ms + grace_ms - 1

    def moved(self, deadline_ms: int) -> int:
        """Return an expiry time extended by the outage, to at most `grace_ms` after its end.

        The cap limits the extension of keys that are extended twice, or were renewed meanwhile.
        """
        return min(deadline_ms + self.length_ms, self.end_ms + grace_ms)


class Uptime:
    """Tracks when a table was writable, as far as this node knows."""

    def __init__(self, alive_ms: int) -> None:
        """*alive_ms* is the last time when the table was writable; 0 if unknown."""
        self._alive_ms = alive_ms
        self.is_alive = True  # as of the last call to `note`
        self._end_ms = 0  # end of the last outage that was compensated for
        self.outage: Outage | None = None  # the outage that is not compensated for yet

    @property
    def made_up_ms(self) -> int:
        """The time up to which there is no uncompensated outage."""
        return self._alive_ms if self.outage is None else self.outage.begin_ms + detection_ms

    def note(self, now_ms: int, *, is_alive: bool, goes_on: bool) -> None:
        """Record whether the table is writable.

        *goes_on* means that the table, if it was writable at the last call, has stayed writable.
        """
        goes_on = goes_on or self._alive_ms == now_ms  # the table is new
        if is_alive and not (self.is_alive and goes_on):
            begin_ms = max(self._alive_ms - detection_ms, self._end_ms, 0)
            if self.outage is not None:
                begin_ms = min(begin_ms, self.outage.begin_ms)
            if begin_ms < now_ms:  # otherwise the time has gone backwards
                self.outage = Outage(begin_ms, now_ms)
        if is_alive:
            self._alive_ms = now_ms
        self.is_alive = is_alive

    def make_up(self, outage: Outage) -> None:
        """Mark an outage as compensated for, keeping any later outage."""
        self._end_ms = outage.end_ms
        if self.outage is not None:
            later = Outage(outage.end_ms, self.outage.end_ms)
            self.outage = later if later.length_ms > 0 else None
