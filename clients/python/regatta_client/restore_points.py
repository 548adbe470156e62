"""Finds the part of a backup that restores a table as it was at a revision or a time.

A table's files form a chain: a full backup, then incremental ones. The full backup is consistent
only at its end. In an incremental file, a marker precedes the changes of each revision, so a
restore can stop before any marker. Files that older nodes wrote have no markers, which divides the
chain into spans.
"""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from datetime import datetime

from regatta_client.backup_files import (
    NO_OPTIONS,
    File,
    FileEnd,
    Folder,
    SavedOptions,
    SavedTable,
    check_restorable,
    revision_block,
)
from regatta_client.records import Marker, markers_in
from regatta_client.times import time_text, unix_ms

# The ends of consecutive files by file number. A restore can stop anywhere from the first end to
# the last.
Span = dict[int, FileEnd]


@dataclass(frozen=True, slots=True)
class RestorePoint:
    """Where the restore of a table stops."""

    table: str  # its name in the backup
    files: list[File]
    revision: int
    time_ms: int  # keys keep the TTL that they had left at this time
    key_count: int | None  # known only at the end of a file
    cut: int | None = None  # the offset in the last file's records; None for its end
    revision_lead: int = 0  # how far the revisions of any file were ahead of the clock
    may_lag: bool = False  # a follower cluster may have lacked changes from before the time
    options: SavedOptions = NO_OPTIONS
    highest_revision: int = 0  # at the last run, which was at highest_ms; 0 if unknown
    highest_ms: int = 0

    def with_state_of(self, table: SavedTable) -> "RestorePoint":
        """Return the point with what applies to all points of its chain."""
        return replace(
            self,
            options=table.options,
            highest_revision=table.highest_revision,
            highest_ms=table.taken_ms,
        )


def points_for(
    directory: Folder, tables: list[SavedTable], to: int | datetime | None
) -> list[RestorePoint]:
    """Return the point of each table at *to*, or at the end of its backup.

    Raises ValueError if the backup does not have that point, or OSError.
    """
    if to is None:
        return [
            RestorePoint(
                other.name, other.files, other.index, other.taken_ms, other.key_count
            ).with_state_of(other)
            for other in tables
        ]
    if isinstance(to, datetime):
        return [Chain(directory, table).at_time(to) for table in tables]
    return [Chain(directory, table).at_revision(to) for table in tables]


class Chain:
    """The files of one table."""

    def __init__(self, directory: Folder, table: SavedTable) -> None:
        self._directory, self._table = directory, table
        self._files = table.files
        ends = {end.file_name: end for end in table.ends}
        self._ends = {
            number: ends[file.file_name]
            for number, file in enumerate(self._files)
            if file.file_name in ends
        }

    def at_revision(self, revision: int) -> RestorePoint:
        """Return the point after all changes up to *revision*. Raises ValueError or OSError."""
        spans = self._spans()
        bounds = [(span[min(span)].revision, span[max(span)].revision) for span in spans]
        for span, (first, last) in zip(spans, bounds, strict=True):
            if first <= revision <= last:
                return self._find_revision(span, revision)
        ranges = [f"{first} to {last}" if first < last else f"{last}" for first, last in bounds]
        noun = "revision" if bounds[0][0] == bounds[-1][1] else "revisions"
        raise self._missing(f"revision {revision}", f"{noun} {', '.join(ranges)}")

    def at_time(self, time: datetime) -> RestorePoint:
        """Return the point before the first change after *time*. Raises ValueError or OSError."""
        time_ms, ranges = unix_ms(time), []
        for span in self._spans():
            first_ms, last_ms = span[min(span)].taken_ms, span[max(span)].taken_ms
            if max(span) == len(self._files) - 1:  # later backups may have found no changes
                last_ms = max(last_ms, self._table.taken_ms)
            if first_ms <= time_ms <= last_ms:
                return self._find_time(span, time_ms)
            ranges.append(" to ".join(map(time_text, sorted({first_ms, last_ms}))))
        raise self._missing(time_text(time_ms), ", ".join(ranges))

    def _spans(self) -> list[Span]:
        """Return the spans, oldest first. Raises ValueError if there are none."""
        spans: list[Span] = []
        for number, end in self._ends.items():
            if end.has_markers and spans and number - 1 in spans[-1]:
                spans[-1][number] = end
            elif end.revision:
                spans.append({number: end})
        if not spans:
            raise ValueError(
                f"{self._table.name}: the backup does not record revisions and times, since an "
                "older version took it: it can only be restored whole"
            )
        return spans

    def _missing(self, wanted: str, available: str) -> ValueError:
        return ValueError(
            f"{self._table.name}: cannot restore to {wanted}: the backup covers only {available}"
        )

    def _find_revision(self, span: Span, revision: int) -> RestorePoint:
        number = max(number for number, end in span.items() if end.revision <= revision)
        time_ms = span[number].taken_ms
        if span[number].revision == revision:
            return self._point(number, None, revision, time_ms)
        before, after, cut = span[number].revision, span[number + 1].revision, None
        for marker in self._markers(number + 1):
            if marker.revision > revision:
                after, cut = marker.revision, marker.offset
                break
            before, time_ms = marker.revision, marker.written_ms or time_ms
        if before < revision <= after - revision_block:
            raise ValueError(
                f"{self._table.name}: cannot restore to revision {revision}: it was skipped by a "
                f"promotion, or cannot be told from one that was: restore to revision {before} "
                "for the last saved state before it"
            )
        return self._point(number + 1, cut, revision, time_ms)

    def _find_time(self, span: Span, time_ms: int) -> RestorePoint:
        start = max(number for number, end in span.items() if end.taken_ms <= time_ms)
        revision = span[start].revision  # the last one known to be written by that time
        is_unsure = False  # revisions without a time follow it
        # A change may be in a later file than its time suggests, if a follower cluster lagged.
        for number in range(start + 1, max(span) + 1):
            for marker in self._markers(number):
                if marker.written_ms > time_ms:
                    self._check_sure(is_unsure, revision)
                    return self._point(number, marker.offset, revision, time_ms)
                is_unsure = not marker.written_ms
                revision = revision if is_unsure else marker.revision
        self._check_sure(is_unsure, revision)
        point = self._point(max(span), None, revision, time_ms)
        return replace(point, may_lag=self._table.is_followed)

    def _check_sure(self, is_unsure: bool, revision: int) -> None:
        if is_unsure:
            raise ValueError(
                f"{self._table.name}: the changes after revision {revision} have no time, since "
                "an older node accepted them: restore to a revision instead"
            )

    def _markers(self, number: int) -> Iterator[Marker]:
        file = self._files[number]
        check_restorable(self._directory, self._table.name, [file])
        return markers_in(self._directory / file.file_name)

    def _point(self, number: int, cut: int | None, revision: int, time_ms: int) -> RestorePoint:
        """Return the point at the offset *cut* of a file, or at its end."""
        if cut == 0:
            number, cut = number - 1, None
        key_count = self._ends[number].key_count if cut is None else None
        lead = max(0, *(end.revision - end.taken_ms * 1000 for end in self._table.ends))
        files = self._files[: number + 1]
        point = RestorePoint(self._table.name, files, revision, time_ms, key_count, cut, lead)
        return point.with_state_of(self._table)
