"""Finds the history that a table's undo points need, and the history that can be trimmed instead.

A point needs the keys of its era, and that era's later undo records. It does not need later eras.
"""

from collections.abc import Sequence
from heapq import nlargest
from itertools import groupby
from operator import attrgetter
from typing import NamedTuple

from regatta.storage._history_reads import era_from, history_usage
from regatta.storage.eras import Era, HistoryUsage
from regatta.tables.history.holds import NO_HOLD
from regatta.tables.history.timeline import Timeline
from regatta.tables.history.undo_points import UndoPoint


class ProtectedEra(NamedTuple):
    """An era with undo points that can be read."""

    points: list[UndoPoint]  # oldest first
    last: int | None  # its last revision, if it has ended
    table_bytes: int  # of its keys, if it has ended
    table_id: int
    era: Era

    @property
    def undo_bytes(self) -> int:
        """The size of all its undo records, including those before the points."""
        return self.era.byte_count

    @property
    def revision(self) -> int:
        """The oldest protected revision."""
        return self.points[0].revision

    @property
    def reserved_bytes(self) -> int:
        """The space that the protected changes were promised."""
        expected = [point.byte_count for point in self.points]
        # Changes that have failed take no space, but one may still be under way.
        most = self.undo_bytes + (max(expected) if self.last is None else self.table_bytes)
        return max(self.table_bytes, min(sum(expected), most))

    @property
    def promised_bytes(self) -> int:
        """The space of the protected changes without compression, whatever this node has stored."""
        newest = self.era.changed if self.last is None else self.last + 1
        total = 0
        for revision, points in groupby(self.points, attrgetter("revision")):
            # Each change takes a revision, so any further points are attempts that had no effect.
            change_count = max(1, newest - revision)
            total += sum(nlargest(change_count, (point.byte_count for point in points)))
        return total

    @property
    def unplanned_bytes(self) -> int:
        """The space that changes without protection have added."""
        return self.table_bytes + self.undo_bytes - self.reserved_bytes

    def needed_bytes(self, pinned_bytes: int, next_bytes: int = 0) -> int:
        """Return the part of the budget that no other change may be promised.

        *pinned_bytes* of its undo records follow a point. The next change adds *next_bytes*.
        """
        awaited = (point.byte_count for point in self.points if point.revision >= self.era.changed)
        other_bytes = max([next_bytes, *awaited]) if self.last is None else self.table_bytes
        return max(self.reserved_bytes, pinned_bytes + other_bytes)


class Stretch(NamedTuple):
    """A part of a table's history that is trimmed from its beginning."""

    step_bytes: int  # as in HistoryUsage
    first: int = 0  # it begins with the first era that reaches this revision
    protected: int = NO_HOLD  # it ends where this revision would become unreadable


class TrimPlan(NamedTuple):
    """What a table gives up if the budget is exceeded."""

    spare_bytes: int  # an upper bound for the history that no point needs
    spare: Stretch | None  # the oldest such history
    # The oldest point of each era, with the era's unplanned bytes.
    last_resorts: Sequence[tuple[int, Stretch]] = ()


def protected_eras(timeline: Timeline, points: Sequence[UndoPoint]) -> list[ProtectedEra]:
    """Return the eras of a table's sorted points, without the points that are already lost."""
    eras: dict[int | None, ProtectedEra] = {}
    for point in points:
        ended = era_from(timeline.snapshot, timeline.name, point.revision, or_detached=True)
        owner = ended or timeline.current
        if owner is not None and owner.era.floor <= point.revision:
            last = ended.last if ended else None
            table_bytes = ended.byte_count - ended.era.byte_count if ended else 0
            era = ProtectedEra([], last, table_bytes, owner.table_id, owner.era)
            eras.setdefault(last, era).points.append(point)
    return list(eras.values())


def trim_plan(timeline: Timeline, usage: HistoryUsage, eras: Sequence[ProtectedEra]) -> TrimPlan:
    """Return the plan for a table with that *usage*."""
    revisions = [point.revision for era in eras for point in era.points]
    spare_bytes, last_resorts = usage.byte_count, []
    for era in eras:
        spare_bytes -= era.table_bytes
        rest = history_usage(timeline.snapshot, timeline.name, era.revision)
        if rest and rest.oldest_revision >= era.revision:
            spare_bytes -= era.undo_bytes
            following = next(
                (revision for revision in revisions if revision > rest.oldest_revision), NO_HOLD
            )
            stretch = Stretch(rest.step_bytes, era.revision, following)
            last_resorts.append((era.unplanned_bytes, stretch))
    return TrimPlan(spare_bytes, oldest_spare(timeline, usage, eras), last_resorts)


def oldest_spare(
    timeline: Timeline, usage: HistoryUsage | None, eras: Sequence[ProtectedEra]
) -> Stretch | None:
    """Return the first history before, between or after the protected parts of the eras."""
    first = 0
    for era in eras:
        if usage and usage.oldest_revision < era.revision:
            return Stretch(usage.step_bytes, first, era.revision)
        if era.last is None:
            return None
        first = era.last + 1
        usage = history_usage(timeline.snapshot, timeline.name, first)
    return usage and Stretch(usage.step_bytes, first)
