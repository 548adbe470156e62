"""Tells when a table could not be written to. Who could not renew a pair then must not lose it."""

from typing import NamedTuple

detection_ms = 2000  # that a node may take to notice that a leader is gone
grace_ms = 60_000  # that a pair is given after an outage, at most


class Outage(NamedTuple):
    """A time in which nobody could write to a table."""

    begin_ms: int  # 0 if that is unknown
    end_ms: int

    @property
    def length_ms(self) -> int:
        """How long it was."""
        return self.end_ms - self.begin_ms

    def __str__(self) -> str:
        return f"{self.length_ms / 1000:.1f} s" if self.begin_ms else "an unknown time"

    @property
    def last_ms(self) -> int:
        """The last deadline that it moves."""
        return self.end_ms + grace_ms - 1

    def moved(self, deadline_ms: int) -> int:
        """Return a later deadline: after the outage a pair has as long as before it, or the grace.

        The limit keeps those short that are moved twice, or were renewed since.
        """
        return min(deadline_ms + self.length_ms, self.end_ms + grace_ms)


class Uptime:
    """When a table could be written to, as far as this node knows."""

    def __init__(self, alive_ms: int) -> None:
        """*alive_ms* is the last time when it could; 0 if that is unknown."""
        self._alive_ms = alive_ms
        self.is_alive = True  # at the last note
        self._end_ms = 0  # of the last outage that was made up for
        self.outage: Outage | None = None  # that is yet to be made up for

    @property
    def made_up_ms(self) -> int:
        """Up to when nothing is yet to be made up for."""
        return self._alive_ms if self.outage is None else self.outage.begin_ms + detection_ms

    def note(self, now_ms: int, *, is_alive: bool, goes_on: bool) -> None:
        """Note whether the table can be written to.

        *goes_on* says that it could all the time since the last note, if it could then.
        """
        goes_on = goes_on or self._alive_ms == now_ms  # it is new
        if is_alive and not (self.is_alive and goes_on):
            begin_ms = max(self._alive_ms - detection_ms, self._end_ms, 0)
            if self.outage is not None:
                begin_ms = min(begin_ms, self.outage.begin_ms)
            if begin_ms < now_ms:  # else the time has gone back
                self.outage = Outage(begin_ms, now_ms)
        if is_alive:
            self._alive_ms = now_ms
        self.is_alive = is_alive

    def make_up(self, outage: Outage) -> None:
        """Forget an outage that was made up for, but no later one."""
        self._end_ms = outage.end_ms
        if self.outage is not None:
            later = Outage(outage.end_ms, self.outage.end_ms)
            self.outage = later if later.length_ms > 0 else None
