"""Decides whether a reader's position, plus the log after it, gives the table.

`open_log` is the only way to read a table's changes. It has three results:

| result | meaning |
|---|---|
| a LogReader | continue |
| OutOfRange | start over: the log cannot turn the reader's contents into the table |
| Diverged | start over, and the reader has writes that the table lacks |

A position belongs to a line of history, which ends with every change that the log cannot replay.
A reset, a restore and a recovery give the table a new incarnation. They, a follower's new copy, a
rewind, an installed snapshot and a raised revision also move `known_effects_begin` to their own
index. A promotion leaves a gap in the revisions. A node that goes back to a copy of its directories
records nothing, so a position that outlives a process must identify its last entry (see `lineage`).

A swap that names the keys that it changes links two lines for readers of other keys (see `swaps`).
A compaction of the history ends no line, but hides its earlier changes (see `compacted`).
"""

from enum import Enum
from itertools import takewhile
from typing import NamedTuple

from regatta.base.errors import OutOfRange, Reason
from regatta.cluster.replica.replica import Replica
from regatta.storage import ReadSnapshot, TableState
from regatta.storage._history_reads import era_before
from regatta.storage.revision_floors import is_jump
from regatta.storage.table_meta import LastWrite, Promotion
from regatta.tables.history.compacted import Clearance, check_clearance
from regatta.tables.history.key_ranges import Keys, Span
from regatta.tables.history.lineage import (
    Fingerprint,
    LastChange,
    checksum_of,
    fingerprint_of,
    has_no_write,
    last_change,
    last_revision_up_to,
    last_write,
)
from regatta.tables.history.log_reader import LogReader
from regatta.tables.history.reading import check_known
from regatta.tables.history.revisions import (
    has_upstream_revisions,
    index_of,
    known_effects_begin,
    line_of,
    newest_revision,
    revision_at_index,
    swaps_of,
)
from regatta.tables.history.swaps import Swap

WAS_REPLACED = "the table was restored or reset"


class TableReplaced(OutOfRange):
    """The position belongs to another incarnation of the table."""

    reason = Reason.TABLE_REPLACED

    def __init__(self) -> None:
        super().__init__(WAS_REPLACED)


class Diverged(OutOfRange):
    """The reader has writes that the table lacks. The message gives the evidence."""

    reason = Reason.DIVERGED


class PositionAhead(Diverged):
    """The table has not reached the position. On a node that lags, it may still do so."""


class DifferentWrite(Diverged):
    """The table has reached the position through other writes than the reader has."""


class WriteMatch(Enum):
    """What a table's log and history show about the writes up to a position."""

    SAME = "same"
    DIFFERENT = "different"
    UNKNOWN = "unknown"


class IndexPosition(NamedTuple):
    """A position in this cluster's log, such as that of a snapshot transfer or a backup."""

    incarnation: bytes
    log_index: int
    # Required of a position that was stored outside the cluster. Members need none, since they
    # reject a node that has gone back to a copy of its directories.
    fingerprint: Fingerprint | None = None
    revision: int = 0  # the reader's, if it reads revisions


class RevisionPosition(NamedTuple):
    """The position of a watch or a follower, which is valid in all clusters that have the table."""

    incarnation: bytes  # empty if the reader's protocol has none
    revision: int
    checksum: int = 0  # of the revision's entry; 0 if unknown
    last_write: LastWrite = LastWrite()
    last_change: LastChange = LastChange()
    needs_proof: bool = False  # start over if a last write is known, but nothing confirms it
    is_partial: bool = False  # the reader also has some changes of the next revision
    log_index: int | None = None  # on this node, if the reader got the revision from its log
    line: int | None = None  # instead of that index: `line_of` at that time


def open_log(
    snapshot: ReadSnapshot,
    replica: Replica,
    table: TableState,
    position: IndexPosition | RevisionPosition,
    clearance: Clearance = Clearance.ALL,
    keys: Keys | None = None,
) -> LogReader:
    """Return a reader of the changes after *position*; *table* is the state in *snapshot*.

    A caller that reads only the changes to *keys* crosses the swaps that have left them alone. Its
    reader stops before the next swap, and has the position and the incarnation to continue from.

    Raises OutOfRange or one of its subclasses in this module. Call it on the event loop's thread,
    unless the position is an IndexPosition without a fingerprint, and has all clearance.
    """
    if isinstance(position, IndexPosition):
        check_index(snapshot, replica, table, position)
        index, revision = position.log_index, position.revision
        if clearance is not Clearance.ALL:
            revision = revision_at_index(snapshot, replica, table, index)
        reader = LogReader(snapshot, replica, table, index, revision)
    elif keys is None or not may_precede_swap(snapshot, table, position):
        reader = open_line(snapshot, replica, table, position)
    else:
        reader = open_across_swaps(snapshot, replica, table, position, Span.of(*keys))
    check_clearance(snapshot, replica, reader, clearance, keys)
    return reader


def may_precede_swap(snapshot: ReadSnapshot, table: TableState, position: RevisionPosition) -> bool:
    """Return False if a position is known to be later than the table's last swap."""
    return position.log_index is None or position.log_index < line_of(snapshot, table)


def open_across_swaps(
    snapshot: ReadSnapshot,
    replica: Replica,
    table: TableState,
    position: RevisionPosition,
    keys: Span,
) -> LogReader:
    """Return a reader on the line of a position, or on the next line if it is at the end."""
    line, following, ahead = table, table, None
    for swap in takewhile(lambda swap: not swap.changes(keys), swaps_of(snapshot, table)):
        if position.revision < swap.revision:
            line, following, ahead = swap.table_before(table), line, swap
        elif position.incarnation in (b"", line.incarnation):
            break
        elif position.incarnation == swap.old_incarnation:  # the client has not updated it
            position = position._replace(incarnation=line.incarnation)
    if ahead is None:
        return open_line(snapshot, replica, table, position)
    if position.revision <= ahead.last_revision:
        reader = open_line(snapshot, replica, line, position)
        if reader.revision < ahead.last_revision:
            return reader
    elif not is_within_swap(position, ahead):
        return open_line(snapshot, replica, table, position)  # raises
    start = RevisionPosition(ahead.incarnation, ahead.revision, log_index=ahead.log_index)
    return open_line(snapshot, replica, following, start)


def is_within_swap(position: RevisionPosition, swap: Swap) -> bool:
    """Return whether a revision that a swap has skipped can be trusted to be the table's."""
    # Reads report such revisions, but no write has one, unless a follower's copy has skipped it.
    return (
        (swap.was_followed or position.last_write.revision <= swap.last_revision)
        and position.incarnation in (b"", swap.old_incarnation, swap.incarnation)
        and not is_jump(swap.last_revision, swap.revision)  # no promotion has lost it
        and not (position.needs_proof or position.checksum)
    )


def open_line(
    snapshot: ReadSnapshot, replica: Replica, table: TableState, position: RevisionPosition
) -> LogReader:
    """Return a reader of the line that *table* is on. Raises the errors of `open_log`."""
    index = position.log_index
    if index is None or not is_on_line(snapshot, replica, table, position.incarnation, index):
        check_revision(snapshot, replica, table, position)
        match = compare_writes(snapshot, replica, table, position)
        if match is WriteMatch.DIFFERENT:
            revision = position.revision
            raise DifferentWrite(f"the table has different writes up to revision {revision}")
        index = index_of(snapshot, replica, table, position.revision)
        check_line(snapshot, table, position)
        if match is WriteMatch.UNKNOWN and position.needs_proof:
            check_no_write_is_known(snapshot, replica, table, position)
    return LogReader(snapshot, replica, table, index, position.revision)


def is_on_line(
    snapshot: ReadSnapshot, replica: Replica, table: TableState, incarnation: bytes, index: int
) -> bool:
    """Return whether the log has everything that has changed the table since an index."""
    return incarnation in (b"", table.incarnation) and index >= known_effects_begin(
        snapshot, replica, table
    )


def check_index(
    snapshot: ReadSnapshot, replica: Replica, table: TableState, position: IndexPosition
) -> None:
    """Raise unless a position in the log belongs to the table's current line."""
    if position.incarnation != table.incarnation:
        raise TableReplaced
    if position.log_index > table.applied_index:
        raise PositionAhead(f"the table has only entry {table.applied_index}")
    check_known(position.log_index, known_effects_begin(snapshot, replica, table))
    if (theirs := position.fingerprint) is None:
        return
    own = fingerprint_of(replica, table, position.log_index)
    if own.entry and theirs.entry:
        if own.entry != theirs.entry:
            raise DifferentWrite(f"the table has different writes up to entry {position.log_index}")
    elif own.change != theirs.change:  # an idle table needs no log to prove that it is unchanged
        raise OutOfRange(
            f"the log no longer has the last write up to entry {position.log_index}",
            reason=Reason.CHANGES_UNAVAILABLE,
        )


def check_revision(
    snapshot: ReadSnapshot, replica: Replica, table: TableState, position: RevisionPosition
) -> None:
    """Raise if a table has not reached a revision, or has skipped it."""
    revision = position.revision + position.is_partial
    if loss := lost_in_recovery(table.meta.promotion, revision):
        raise loss
    if position.incarnation not in (b"", table.incarnation):
        raise TableReplaced
    if revision > (newest := newest_revision(table)):
        raise PositionAhead(f"the table only has revision {newest}, so it is not the same table")
    shared = last_revision_up_to(snapshot, replica, table, revision, is_exact=False)
    if shared < revision:
        raise lost_after(shared, revision, "a follower cluster was promoted")


def check_line(snapshot: ReadSnapshot, table: TableState, position: RevisionPosition) -> None:
    """Raise OutOfRange if a revision that the table has may belong to another line."""
    index = position.line if position.log_index is None else position.log_index
    if index is not None and has_line_ended(snapshot, table, index):
        raise OutOfRange(
            "the table was copied or rewound: read it again", reason=Reason.TABLE_REPLACED
        )


def check_no_write_is_known(
    snapshot: ReadSnapshot, replica: Replica, table: TableState, position: RevisionPosition
) -> None:
    """Raise OutOfRange if the reader or the table knows a last write, which the other lacks."""
    written = position.last_write
    revision = written.revision or position.revision
    if revision <= position.revision and (
        written.written_ms or last_write(snapshot, replica, table, revision).written_ms
    ):
        raise OutOfRange(
            f"cannot verify the writes up to revision {revision}: read it again",
            reason=Reason.CHANGES_UNAVAILABLE,
        )


def has_line_ended(snapshot: ReadSnapshot, table: TableState, index: int) -> bool:
    """Return whether a table may have been rewound since an index, and use revisions again."""
    if not has_upstream_revisions(table) or index >= line_of(snapshot, table):
        return False
    if any(index >= swap.begin for swap in swaps_of(snapshot, table)):
        return False
    return era_before(snapshot, table.name) is None  # other copies keep the history


def compare_writes(
    snapshot: ReadSnapshot, replica: Replica, table: TableState, position: RevisionPosition
) -> WriteMatch:
    """Compare a position with a table's log and history. One contradiction outweighs any proof."""
    if position.checksum:
        checksum = checksum_of(snapshot, replica, table, position.revision)
        if checksum not in (0, position.checksum):  # equal ones may belong to empty entries
            return WriteMatch.DIFFERENT
    by_change = compare_last_changes(snapshot, replica, table, position)
    by_write = compare_last_writes(snapshot, replica, table, position)
    is_decided = by_change is WriteMatch.DIFFERENT or by_write is WriteMatch.UNKNOWN
    return by_change if is_decided else by_write


def compare_last_writes(
    snapshot: ReadSnapshot, replica: Replica, table: TableState, position: RevisionPosition
) -> WriteMatch:
    """Compare the last write of a position with the table's."""
    revision, written_ms = position.last_write
    if not written_ms or revision > newest_revision(table):
        return WriteMatch.UNKNOWN
    # A watch that has processed part of a response has the last write of the whole response, which
    # a promotion may have lost although the position is intact.
    if revision > position.revision and is_skipped(snapshot, replica, table, revision):
        return WriteMatch.UNKNOWN
    if own_ms := last_write(snapshot, replica, table, revision).written_ms:
        return WriteMatch.SAME if own_ms == written_ms else WriteMatch.DIFFERENT
    is_empty = has_no_write(snapshot, replica, table, revision)
    return WriteMatch.DIFFERENT if is_empty else WriteMatch.UNKNOWN


def compare_last_changes(
    snapshot: ReadSnapshot, replica: Replica, table: TableState, position: RevisionPosition
) -> WriteMatch:
    """Compare the last change of a position with the table's history."""
    if not (theirs := position.last_change).revision:
        return WriteMatch.UNKNOWN
    own = last_change(snapshot, table, position.revision)
    earlier, later = sorted((own, theirs))
    if earlier.revision != later.revision:
        return WriteMatch.DIFFERENT if earlier.revision and later.latest_ms else WriteMatch.UNKNOWN
    if not (own.latest_ms and theirs.latest_ms):
        return WriteMatch.UNKNOWN
    # A write of an older version has no time, so each history has recorded another one.
    written_ms = last_write(snapshot, replica, table, own.revision).written_ms
    if own.allows(written_ms) and not theirs.allows(written_ms):
        return WriteMatch.DIFFERENT
    # Bounds that only overlap prove nothing: both histories may have had a burst of writes.
    return WriteMatch.SAME if own.latest_ms == theirs.latest_ms else WriteMatch.UNKNOWN


def is_skipped(snapshot: ReadSnapshot, replica: Replica, table: TableState, revision: int) -> bool:
    """Return whether a promotion or a recovery has skipped a revision."""
    return last_revision_up_to(snapshot, replica, table, revision, is_exact=False) < revision


def lost_in_recovery(gap: Promotion | None, revision: int) -> Diverged | None:
    """Return the error for a revision if *gap* is a recovery that has skipped it."""
    if gap is not None and gap.is_recovery and gap.revision < revision < gap.floor:
        return lost_after(gap.revision, revision, "a node was recovered")
    return None


def lost_after(shared: int, revision: int, cause: str) -> Diverged:
    """Return the error for a revision that was skipped after the revision *shared*."""
    return Diverged(
        f"{cause} at revision {shared}: the changes from there to revision {revision} are lost"
    )
