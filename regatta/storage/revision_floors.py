"""Chooses the revision at which a table continues after a restore, a recovery or a promotion.

A lost cluster may have issued revisions, and thus fencing tokens, that neither a backup nor a
surviving node has seen. But a revision that is below a **revision clock** stays below it, unless
its table is written faster than that clock runs. The clock is therefore a safe floor, however often
the same backup is restored. Only a promotion or RaiseRevision moves a table ahead of it.

There are two clocks. The short one stays below 10**14 until 2059, so Lua prints its revisions
exactly. The long one is that of version 0.8, and is needed wherever that may have been used.
"""

from typing import NamedTuple

from regatta.base import clock, limits

# A follower cluster's log may begin at a multiple of this, above the leader cluster's revisions.
# After a promotion its log indexes become revisions, so revisions keep increasing.
REVISION_BLOCK = 10**13


class RevisionClock(NamedTuple):
    """A revision that rises with the time."""

    origin_ms: int
    per_ms: int

    def at(self, time_ms: int) -> int:
        """Return the revision at a Unix time."""
        return max(time_ms - self.origin_ms, 0) * self.per_ms

    def time_of(self, revision: int) -> int:
        """Return the first Unix time at which the clock has reached a revision."""
        return self.origin_ms - revision // -self.per_ms

    def now(self) -> int:
        """Return the present revision."""
        return self.at(now_ms())


SHORT_CLOCK = RevisionClock(1_577_836_800_000, 80)  # since 2020
LONG_CLOCK = RevisionClock(0, 1000)  # the Unix time in microseconds


def now_ms() -> int:
    """Return the Unix time in milliseconds."""
    return int(clock.unix_time() * 1000)


def is_short(revision: int) -> bool:
    """Return whether a revision has at most 14 digits."""
    return revision < limits.short_revisions_end


def is_jump(before: int, after: int) -> bool:
    """Return whether two revisions are farther apart than a node or a reader can lag."""
    return after - before >= limits.lost_writes_max


class RestoreFloor:
    """The floor of a restore, from what its backup says about the revisions of its cluster."""

    def __init__(self, taken_ms: int = 0, long_lead: int = 0) -> None:
        """*long_lead* is how far the table is known to have been ahead of the long clock."""
        self._taken_ms, self._long_lead = taken_ms, long_lead
        self._is_long = long_lead > 0
        self._short_lead: int | None = None  # until the backup shows that it had short revisions

    def note(self, revision: int, time_ms: int) -> None:
        """Take into account that the backup's cluster had at most *revision* at a time."""
        self._is_long |= not is_short(revision)
        self._long_lead = max(self._long_lead, revision - LONG_CLOCK.at(time_ms))
        lead = revision - SHORT_CLOCK.at(time_ms)
        if lead > SHORT_CLOCK.per_ms:  # the table may be written faster than the clock runs
            lead += limits.lost_writes_max
        self._short_lead = max(self._short_lead or 0, lead)

    def resume(self, floor: int) -> None:
        """Take into account the floor with which an interrupted restore has begun."""
        if floor and is_short(floor):
            self._short_lead = self._short_lead or 0

    def current(self) -> int:
        """Return the floor for a swap at this moment."""
        # If the backup's time is in the future, a system clock is wrong. The later time is safe.
        time_ms = max(now_ms(), self._taken_ms)
        if self._is_long or self._short_lead is None:
            floor = LONG_CLOCK.at(time_ms) + self._long_lead
        else:
            floor = SHORT_CLOCK.at(time_ms) + self._short_lead
        return min(floor, limits.revision_floor_max)


class MigrationFloor(RestoreFloor):
    """The floor of a copy whose source has stated all revisions that it has issued."""

    def __init__(self, floor: int) -> None:
        super().__init__()
        self._floor = floor

    def note(self, revision: int, time_ms: int) -> None:
        """Take into account that the source has reached *revision*."""
        self._floor = max(self._floor, revision)

    def current(self) -> int:
        """Return the floor."""
        return min(self._floor, limits.revision_floor_max)


def recovered_floor(revision: int, *, may_be_long: bool) -> int:
    """Return the floor for a table of which a surviving node has *revision*."""
    now = (LONG_CLOCK if may_be_long or not is_short(revision) else SHORT_CLOCK).now()
    return min(
        now if revision < now else revision + limits.lost_writes_max, limits.revision_floor_max
    )


def next_block(revision: int, count: int = 1) -> int:
    """Return the start of the block that is *count* blocks after that of a revision."""
    return (revision // REVISION_BLOCK + count) * REVISION_BLOCK


def promoted_floor(revision: int, time_ms: int, *, needs_block: bool) -> int:
    """Return the floor for a table that is promoted at *revision*; `is_jump` holds for the two.

    It grows by a revision per millisecond, which separates followers that are promoted in
    succession. Version 0.8 only recognizes a promotion to the next block. It may run in other
    clusters, so a table's first promotion goes there, which is still below the short clock.
    """
    step = limits.lost_writes_max
    start = (revision // step + 3) * step  # the same in all followers, however they lag
    distance = SHORT_CLOCK.at(time_ms) + REVISION_BLOCK - start
    if needs_block or revision < REVISION_BLOCK or distance < 0:
        return next_block(revision) + time_ms
    return start + distance // SHORT_CLOCK.per_ms
