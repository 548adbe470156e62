"""Finds the last change that a client has made to some keys.

Expiry is no such change, and neither is a table event that has left the keys as they were.
"""

from collections.abc import Hashable

from regatta.base.errors import FailedPrecondition, Reason
from regatta.storage import ReadSnapshot
from regatta.tables.engine.engine import Engine
from regatta.tables.history.change_pages import KeySelection
from regatta.tables.history.timeline import Timeline, has_gap
from regatta.tables.history.write_search import FoundWrite, SteppedRead, Steps, WriteSearch

SKIPPED = "this node has skipped the revisions after {}"


async def newest_change(
    engine: Engine, client: Hashable, name: bytes, keys: KeySelection, since: int
) -> int:
    """Return the last revision after *since* in which a client has changed one of the keys, or 0.

    Raises OutOfRange if the history does not reach back that far.
    """

    def start(snapshot: ReadSnapshot) -> tuple[None, SteppedRead[FoundWrite | None]]:
        timeline = Timeline(snapshot, name)
        timeline.check_known_since(since)
        return None, SteppedRead(WriteSearch(timeline, keys).last(since, timeline.newest))

    async with engine.reading(client) as reading:
        _, read = await reading.begin(start)
    return read.result.revision if read.result else 0


async def before_last_change(
    engine: Engine, client: Hashable, name: bytes, keys: KeySelection, up_to: int = 0
) -> int:
    """Return the revision to which the keys must return to undo all of their last change.

    Revisions after *up_to* are ignored, unless it is 0. Raises FailedPrecondition if no revision
    undoes exactly that change.
    """

    def start(snapshot: ReadSnapshot) -> tuple[None, SteppedRead[int]]:
        timeline = Timeline(snapshot, name)
        timeline.check_not_deleted()
        return None, SteppedRead(undo_revision(timeline, keys, up_to or timeline.newest))

    async with engine.reading(client) as reading:
        _, read = await reading.begin(start)
    return read.result


def undo_revision(timeline: Timeline, keys: KeySelection, up_to: int) -> Steps[int]:
    """Follow the last change of the keys back to its first write to one of them."""
    search = WriteSearch(timeline, keys)
    last = yield from search.last(0, up_to)
    if last is None:
        raise FailedPrecondition(
            "last_change: the history has no change to undo: `regatta tables` shows how far it "
            "reaches",
            reason=Reason.NO_CHANGE_TO_UNDO,
        )
    earliest, is_mixed, has_passed_other = last, False, False
    write: FoundWrite | None = last
    while write is not None:
        if write.is_gap:
            raise not_undoable(SKIPPED.format(write.previous), write.previous, "all of them")
        if write.first == last.first:
            earliest = write
            is_mixed |= has_passed_other or write.author != last.author
        else:
            has_passed_other = True
        only = last.first if has_passed_other and last.has_id else 0
        write = yield from search.last(last.first - 1, write.previous, only)
    if last.first <= timeline.oldest.revision:
        problem = f"it began at revision {last.first}, and the history no longer reaches that far"
        raise not_undoable(problem, earliest.previous, "only its later part, or restore a backup")
    if is_mixed:
        problem = (
            f"it took revisions {earliest.revision} to {last.revision}, and another client has "
            "changed the selected keys in between"
        )
        raise not_undoable(problem, earliest.previous, "both")
    for ended in timeline.ended_eras(up_to):
        if ended.end <= last.revision:
            break
        if has_gap(ended) and ended.end <= up_to:  # later changes may have reversed each other
            problem = SKIPPED.format(ended.last)
            raise not_undoable(problem, earliest.previous, "the last change before them")
        yield
    return earliest.previous


def not_undoable(problem: str, to_revision: int, undone: str) -> FailedPrecondition:
    """Return the error for a last change that no rollback undoes exactly."""
    return FailedPrecondition(
        f"last_change: cannot undo exactly the last change: {problem}. Nothing was rolled back: "
        f"use --to={to_revision} to undo {undone}",
        reason=Reason.CHANGE_NOT_UNDOABLE,
        metadata={"to_revision": str(to_revision)},
    )
