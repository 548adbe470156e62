"""Changes as lines: of text for people and simple scripts, or of JSON with all there is."""

from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING

from regatta.cli.formats.encoding import escape, readable
from regatta.cli.formats.json_lines import field, to_json

if TYPE_CHECKING:
    from regatta_client import Change, Position, Update

PUT, DELETE, DELETE_RANGE = "put", "delete", "delete-range"


def event_of(change: "Change") -> str:
    """Return what a change is called."""
    if change.pair is not None:
        return PUT
    return DELETE if change.range_end is None else DELETE_RANGE


def as_text(update: "Update", *, for_people: bool, keys_only: bool) -> Iterator[bytes]:
    """Yield a line for each change: what it is, the key, and the value or where a range ends.

    Backslashes are only escaped where somebody may have to undo it.
    """
    shown: Callable[[bytes], str] = readable if for_people else escape
    for change in update.changes:
        parts = [change.key]
        if change.range_end is not None:
            parts.append(change.range_end)
        elif change.pair is not None and not keys_only:
            parts.append(change.pair.value)
        yield "\t".join([event_of(change), *map(shown, parts)]).encode() + b"\n"


def as_json(update: "Update", *, keys_only: bool) -> Iterator[bytes]:
    """Yield an object for each change, and for what else a copy of the table has to know."""
    for change in update.changes:
        facts: dict[str, object] = {"event": event_of(change), **field("key", change.key)}
        if change.range_end is not None:
            facts |= field("range_end", change.range_end)
        if change.pair is not None:
            if not keys_only:
                facts |= field("value", change.pair.value)
            facts["create_revision"] = change.pair.create_revision
        if change.expired:
            facts["expired"] = True
        facts["revision"] = change.revision
        yield as_line(facts | place(change.position))
    if update.kind in ("state-begin", "state-end", "progress"):
        yield as_line({"event": update.kind} | place(update.position))


def place(position: "Position") -> dict[str, object]:
    """Return where another watch can go on; nowhere as long as pairs of the state are missing."""
    return {"position": str(position)} if position.revision else {}


def as_line(facts: dict[str, object]) -> bytes:
    """Return an object of JSON as a line."""
    return to_json(facts).encode() + b"\n"
