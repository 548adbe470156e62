"""Tells a follower cluster which revisions and times it skips when it copies a table."""

from bisect import bisect_right
from contextlib import suppress

from regatta.base.errors import DataLoss
from regatta.pb.mvcc_pb2 import CopyGap
from regatta.pb.regatta_pb2 import HistoryChange
from regatta.storage._history_reads import change_before, era_before, era_from
from regatta.storage.revision_floors import is_jump
from regatta.tables.engine import Timeline, readable
from regatta.tables.history.skipped import change_before_jump
from regatta.tables.history.timeline import known_until_ms


def copy_gap(timeline: Timeline, known: int) -> CopyGap:
    """Return the gap between a follower's revision *known* and the table's newest state."""
    table = readable(timeline.table)
    gap, era = CopyGap(), table.era
    if changed_ms := max(era.changed_ms, era.floor_ms):
        gap.new_since, gap.new_since_ms = era.changed, changed_ms
    if known:
        if era.changed <= known and is_jump(known, timeline.newest):
            gap.new_since = timeline.newest  # or else the copy's history begins at a lost revision
        with suppress(DataLoss):  # a damaged history must not prevent the copy
            gap.old_until, gap.old_until_ms = unchanged_until(timeline, known)
            if (
                is_jump(known, gap.old_until)
                and change_before_jump(timeline, known + 1) is not None
            ):
                gap.old_until = known  # a lost cluster may have had writes after it
    return gap


def unchanged_until(timeline: Timeline, revision: int) -> tuple[int, int]:
    """Return the last revision and time before the next change after *revision*, or zeroes."""
    ended = era_from(timeline.snapshot, timeline.name, revision)
    table = ended or readable(timeline.table)
    # The revision that deletes a table may also be the first of its successor.
    before = era_before(timeline.snapshot, timeline.name, revision)
    is_deletion = before and before.cause == HistoryChange.TABLE_DELETED and revision <= before.end
    if revision < table.era.floor or is_deletion:
        return 0, 0

    def change_up_to(last: int) -> tuple[int, int]:
        return change_before(timeline.snapshot, table.table_id, last + 1)

    later = range(revision + 1, table.era.changed + 1)
    place = bisect_right(later, revision, key=lambda candidate: change_up_to(candidate)[0])
    if place < len(later):
        changed, changed_ms = change_up_to(later[place])
        return changed - 1, changed_ms - 1
    return (ended.last, max(known_until_ms(ended), 0)) if ended else (0, 0)
