"""Recognizes the revisions that a promotion or a recovery has skipped, in any cluster.

The lost cluster may have had other writes there, so a read at such a revision must fail. A table
records only its own last promotion, until it is replaced; all others show as a jump in its history.
"""

from contextlib import suppress

from regatta.base import limits
from regatta.base.errors import OutOfRange, Reason
from regatta.cluster.replica.replica import Replica
from regatta.storage._history_reads import change_before, era_from
from regatta.storage.revision_floors import is_jump
from regatta.tables.history.continuation import is_skipped
from regatta.tables.history.revisions import newest_revision
from regatta.tables.history.timeline import Timeline


def change_before_jump(timeline: Timeline, revision: int) -> int | None:
    """Return the last change before a revision that may have been skipped, or else None.

    That is one which has changed no key, and which a jump follows. Thread-safe.
    """
    snapshot, table = timeline.snapshot, timeline.current
    if table is not None:
        promoted = table.meta.promotion.revision if table.meta.promotion else 0
        end = promoted if revision <= promoted else newest_revision(table)
        if not is_jump(revision, end):
            return None
    if table is not None and revision >= table.era.floor:
        table_id, era = table.table_id, table.era
    else:
        ended = era_from(snapshot, timeline.name, revision, or_detached=True)
        if ended is None or revision < ended.era.floor:
            return None
        # The jump of a restore ends an era, and leaves all of its revisions readable.
        table_id, era = ended.table_id, ended.era
        end = ended.jumped_to or change_before(snapshot, table_id, ended.end)[0]
    changed, _ = change_before(snapshot, table_id, revision + limits.lost_writes_max)
    changed = max(changed, era.floor)
    return changed if changed < revision and is_jump(revision, end) else None


def check_not_skipped(timeline: Timeline, replica: Replica | None, revision: int) -> None:
    """Raise OutOfRange if a revision may have been skipped. Call it on the event loop's thread."""
    if (changed := change_before_jump(timeline, revision)) is None:
        return
    table = timeline.current
    if replica and table and revision >= table.era.floor:  # a promotion's record ends with its era
        with suppress(OutOfRange):  # the log no longer tells
            if not is_skipped(timeline.snapshot, replica, table, revision):
                return
    raise OutOfRange(
        f"revision {revision} was skipped by a promotion or a recovery, or cannot be told from "
        f"one that was: the table's last change before it has revision {max(changed, 1)}, so use "
        "that revision",
        reason=Reason.DIVERGED,
    )
