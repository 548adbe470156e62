"""Chooses the revision at which a table continues after its cluster was lost.

That cluster may have issued revisions, and thus fencing tokens, that neither a backup nor a
surviving node has seen. But no table sustains a million writes per second, so a revision that is
below the Unix time in microseconds stays below it. That time is therefore a safe floor, however
often the same backup is restored. Only a promotion or RaiseRevision moves a table ahead of it.
"""

from regatta.base import clock, limits


def clock_revision() -> int:
    """Return the Unix time in microseconds."""
    return int(clock.unix_time() * 1e6)


def restored_floor(taken_ms: int, lead: int) -> int:
    """Return the floor for a backup whose revision was *lead* ahead of the clock at *taken_ms*."""
    # A backup from the future shows that one of the two clocks is wrong: the later one is safe.
    return min(max(clock_revision(), taken_ms * 1000) + lead, limits.revision_floor_max)


def recovered_floor(revision: int) -> int:
    """Return the floor for a table of which a surviving node has *revision*."""
    now = clock_revision()
    return min(
        now if revision < now else revision + limits.lost_writes_max, limits.revision_floor_max
    )
