"""Formats the changes in a table's history, each with the `rollback --to` that undoes it."""

from collections.abc import Iterable, Iterator
from itertools import groupby, islice
from typing import TYPE_CHECKING

from regatta.base.printable import printable
from regatta.cli.formats.encoding import escape, from_text
from regatta.cli.output import differences
from regatta.cli.output.text import counted, time_text

if TYPE_CHECKING:
    from regatta_client import HistoryChange

TABLE_EVENTS = {
    "table-emptied": "all keys were deleted",
    "table-restored": "the table was restored",
    "table-replaced": "the table was replaced",
    "table-rolled-back": "the table was rolled back",
    "table-deleted": "the table was deleted",
    "table-copied": "the table was copied from the leader cluster; single changes are not known",
    "unknown": "an event that this version of the command does not know",
}
NOTES = {"expired": "  (expired)", "ttl-added": "  (TTL added)"}


def event_of(change: "HistoryChange") -> str:
    """Return the event name of a change."""
    if change.kind in ("put", "delete"):
        return differences.event_of(change)
    return "expired" if change.kind == "expire" else change.kind


def undo_flag(undo_to: int | None) -> str:
    """Return the flag of the rollback that undoes a change; empty if there is none."""
    return f"--to={undo_to}" if undo_to else ""


def as_columns(change: "HistoryChange", undo_to: int | None, *, keys_only: bool) -> str:
    """Return an escaped line with tabs between the columns."""
    author = escape(from_text(change.author))
    head = str(change.revision), undo_flag(undo_to), time_text(change.time_ms), author
    return "\t".join([*head, event_of(change), *differences.columns(change, keys_only=keys_only)])


def as_object(
    change: "HistoryChange", undo_to: int | None, *, keys_only: bool
) -> dict[str, object]:
    """Return the JSON fields of a change."""
    return {
        "revision": change.revision,
        "undo_to": undo_to,
        "time_ms": change.time_ms,
        "author": change.author,
        "event": event_of(change),
        **(differences.json_fields(change, keys_only=keys_only) if change.key else {}),
    }


def by_revision(changes: "Iterable[HistoryChange]") -> "Iterator[Iterator[HistoryChange]]":
    """Yield the changes of each revision in turn."""
    return (group for _, group in groupby(changes, lambda change: change.revision))


def for_people(
    changes: "Iterator[HistoryChange]",
    count_max: int | None,
    undo: str,
    *,
    keys_only: bool,
) -> Iterator[str]:
    """Yield a heading for one revision, and its first *count_max* changes. The rest are counted.

    *undo* is the command that undoes its change, or "" if there is none.
    """
    for place, change in enumerate(islice(changes, count_max)):
        event = event_of(change)
        if not place:
            yield heading(change, undo)
        if event in TABLE_EVENTS:
            yield f"  {TABLE_EVENTS[event]}"
        if change.before is not None or change.after is not None:
            *lines, last = differences.for_people(change, keys_only=keys_only)
            yield from (f"  {line}" for line in (*lines, last + NOTES.get(event, "")))
    if more_count := sum(1 for _ in changes):
        yield f"  and {counted(more_count, 'more key')}"


def heading(change: "HistoryChange", undo_command: str) -> str:
    """Return the revision, time and author of a change, and how to undo it."""
    author = f"  by {printable(change.author)}" if change.author else ""
    undo = f"  (undo: {undo_command})" if undo_command else ""
    return f"revision {change.revision}  {time_text(change.time_ms)}{author}{undo}"
