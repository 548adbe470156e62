"""Finds the table id and the undo records that hold a table's state at a revision or a time."""

import time
from collections.abc import Iterator
from contextlib import suppress
from functools import cached_property
from typing import NamedTuple

from regatta.base.errors import (
    TABLE_NOT_FOUND,
    InvalidArgument,
    NotFound,
    OutOfRange,
    Reason,
    table_not_found,
)
from regatta.pb.regatta_pb2 import HistoryChange
from regatta.storage import ReadSnapshot
from regatta.storage._history_reads import era_before, era_from, history_usage, revision_at
from regatta.storage.eras import EndedEra, Era
from regatta.storage.revision_floors import is_jump
from regatta.tables.history.revisions import newest_revision, readable, readable_revision

clock_error_ms_max = 60_000  # a later time than the present is accepted by this much
searched_eras_max = 1000


class Moment(NamedTuple):
    """A revision or a time in a request. The default selects the newest revision."""

    revision: int = 0
    time_ms: int = 0

    def checked(self, prefix: str = "") -> "Moment":
        """Return the moment, or raise InvalidArgument. Its fields' names begin with *prefix*."""
        if self.time_ms < 0:
            raise InvalidArgument(f"{prefix}time_ms must not be negative")
        if self.revision and self.time_ms:
            raise InvalidArgument(
                f"{prefix}revision and {prefix}time_ms must not be set at the same time"
            )
        return self


NEWEST = Moment()


class View(NamedTuple):
    """Where a table's state at one revision is stored."""

    revision: int
    table_id: int
    past: int  # the revision for scans of that table id; 0 if no key has changed since

    @classmethod
    def of(cls, revision: int, table_id: int, era: Era) -> "View":
        """Return the view of a revision within an era."""
        return cls(revision, table_id, revision if revision < era.changed else 0)


class Timeline:
    """The history of a table name in one read snapshot. The table may have been deleted."""

    def __init__(self, snapshot: ReadSnapshot, name: bytes) -> None:
        self.snapshot, self.name = snapshot, name
        self.table = snapshot.find(name)
        # The table, unless it is deleted or awaits its initial copy.
        self.current = None if self.table is None or self.table.meta.is_awaited else self.table

    @property
    def group(self) -> int:
        """The table's group; 0 if it is deleted."""
        return self.table.group if self.table else 0

    @property
    def newest(self) -> int:
        """The table's revision, or that of its deletion. Raises NotFound without any history."""
        if self.current is not None:
            return readable_revision(self.current)
        ended = self.deleted or self.remnant
        return ended.end if ended else newest_revision(readable(self.table))

    @cached_property
    def deleted(self) -> EndedEra | None:
        """The last era of a deleted table."""
        return era_before(self.snapshot, self.name) if self.table is None else None

    @cached_property
    def remnant(self) -> EndedEra | None:
        """The last era of a deleted table of which only detached eras are left."""
        if self.table is not None or self.deleted:
            return None
        return era_before(self.snapshot, self.name, or_detached=True)

    @property
    def retention_option(self) -> int:
        """The table's history_retention_ms, as it is stored."""
        if self.table is not None:
            return self.table.meta.options.history_retention_ms
        return self.deleted.options.history_retention_ms if self.deleted else 0

    @property
    def byte_count(self) -> int:
        """The disk space that the history takes."""
        usage = history_usage(self.snapshot, self.name)
        return usage.byte_count if usage else 0

    @property
    def oldest(self) -> Era:
        """The oldest era, whose floor is the oldest revision that can be read."""
        ended = era_from(self.snapshot, self.name, 0)
        return ended.era if ended else readable(self.table).era

    def view(self, moment: Moment = NEWEST) -> View:
        """Return the state at *moment*. Raises NotFound, and OutOfRange if it cannot be read."""
        if moment.time_ms:
            self._check_has_passed(moment.time_ms)
        revision = self.revision_at(moment.time_ms) if moment.time_ms else moment.revision
        if not revision:
            table = readable(self.table)
            return View(readable_revision(table), table.table_id, 0)
        if revision > self.newest and self.current is not None:
            raise OutOfRange(
                f"revision {revision} is in the future: the table's revision is {self.newest}",
                reason=Reason.FUTURE_REVISION,
            )
        self._check_not_lost(revision)
        if self.current is not None and revision >= self.current.era.floor:
            return View.of(revision, self.current.table_id, self.current.era)
        ended = era_from(self.snapshot, self.name, revision, or_detached=True)
        if ended is None or revision < ended.era.floor:
            raise self._compacted(f"revision {revision}", self._era_of(ended))
        self.snapshot.check_intact(ended.table_id)
        return View.of(revision, ended.table_id, ended.era)

    def bound(self, moment: Moment, default: int | None = None) -> int:
        """Return the revision of one end of a list of changes, which need not be readable.

        Without a *default*, a missing *moment* stands for the newest revision.
        """
        if not any(moment):
            return self.newest if default is None else default
        if moment.revision > self.newest:
            self.view(moment)  # raises
        if moment.revision:
            return moment.revision
        with suppress(OutOfRange, NotFound):
            return self.revision_at(moment.time_ms)
        before = era_before(self.snapshot, self.name, time_ms=moment.time_ms, or_detached=True)
        if before is None:
            return 0
        return before.end if moment.time_ms >= before.end_ms else before.last

    def revision_at(self, time_ms: int) -> int:
        """Return the revision of the last change up to a time. Raises the errors of `view`."""
        table = self.current
        if table is not None and time_ms >= table.era.floor_ms:
            # Revision 0, at which the first table of a cluster begins, would mean the newest.
            return revision_at(self.snapshot, table.table_id, table.era, time_ms) or 1
        ended = era_before(self.snapshot, self.name, time_ms=time_ms, or_detached=True)
        if ended is not None and time_ms <= known_until_ms(ended):
            found = revision_at(self.snapshot, ended.table_id, ended.era, time_ms) or 1
            return min(found, ended.last)
        following = era_from(self.snapshot, self.name, ended.last + 1 if ended else 0)
        era = self._era_of(following)
        since = f", which can be read from time {era.floor_ms}" if era.floor_ms else ""
        raise self._compacted(f"time {time_ms}", era, since)

    def ended_eras(self, revision: int) -> Iterator[EndedEra]:
        """Yield the ended eras that began before *revision*, newest first."""
        ended = era_from(self.snapshot, self.name, revision) or era_before(self.snapshot, self.name)
        while ended is not None:
            yield ended
            ended = era_before(self.snapshot, self.name, ended.last)

    def deletions(self) -> Iterator[EndedEra]:
        """Yield the recent eras that a deletion has ended, detached or not, newest first."""
        ended = era_before(self.snapshot, self.name, or_detached=True)
        for _ in range(searched_eras_max):
            if ended is None:
                return
            if ended.cause == HistoryChange.TABLE_DELETED:
                yield ended
            ended = era_before(self.snapshot, self.name, ended.last, or_detached=True)

    def check_known_since(self, revision: int) -> None:
        """Raise the errors of `view` unless the history has all changes after a revision."""
        self.view(Moment(revision))
        if 0 < revision < self.oldest.floor:  # its era is detached
            raise self._compacted(f"the history after revision {revision}", self.oldest)

    def check_not_deleted(self) -> None:
        """Raise NotFound with advice if the table is deleted."""
        if self.deleted:
            raise NotFound(
                f"{TABLE_NOT_FOUND}: it was deleted: run `regatta tables undelete` to bring it "
                "back",
                reason=Reason.TABLE_DELETED,
            )
        if self.remnant:
            raise NotFound(
                f"{TABLE_NOT_FOUND}: it was deleted, and only an earlier state is kept: run "
                "`regatta tables create` before rolling back to it",
                reason=Reason.TABLE_NOT_FOUND,
            )

    def _check_not_lost(self, revision: int) -> None:
        gap = self.current and self.current.meta.promotion
        if gap and gap.revision < revision < gap.floor and is_jump(gap.revision, gap.floor):
            raise OutOfRange(
                f"revision {revision} was skipped by a promotion or a recovery: the table has no "
                f"writes between revisions {gap.revision} and {gap.floor}, so use one of those",
                reason=Reason.DIVERGED,
            )

    def _check_has_passed(self, time_ms: int) -> None:
        changed_ms = self.current.era.changed_ms if self.current else 0
        if time_ms > max(time.time() * 1000, changed_ms) + clock_error_ms_max:
            raise OutOfRange(
                f"time {time_ms} is in the future: check its unit and time zone",
                reason=Reason.FUTURE_REVISION,
            )

    def _era_of(self, ended: EndedEra | None) -> Era:
        if ended is None and self.table is None:
            raise table_not_found()
        return ended.era if ended else readable(self.table).era

    def _compacted(self, what: str, following: Era, suffix: str = "") -> OutOfRange:
        """Return the error for an unknown revision or time before the era *following*."""
        available = "the oldest"
        if before := era_before(self.snapshot, self.name, following.floor):
            is_copy = before.cause == HistoryChange.TABLE_COPIED
            event = "copied from the leader cluster" if is_copy else "deleted"
            available = f"the table was {event} after revision {before.last}, and the next"
        return OutOfRange(
            f"{what} has been compacted: {available} available revision is "
            f"{following.revision}{suffix}",
            reason=Reason.REVISION_COMPACTED,
            metadata={"oldest_revision": str(self.oldest.revision)},
        )


def known_until_ms(ended: EndedEra) -> int:
    """Return the last time at which an era is known to have been current."""
    if ended.cause == HistoryChange.TABLE_COPIED:  # the copy may have skipped later changes
        return ended.era.changed_ms
    return ended.end_ms - 1


def has_gap(ended: EndedEra) -> bool:
    """Return whether an era has ended with a follower's copy that has skipped revisions."""
    return ended.cause == HistoryChange.TABLE_COPIED and ended.last + 1 < ended.end
