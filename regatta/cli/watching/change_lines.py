"""Formats changes as text lines for people and simple scripts, or as JSON with all fields."""

import math
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING

from regatta.cli.formats.encoding import escape, readable
from regatta.cli.formats.json_lines import field, to_json, version_fields

if TYPE_CHECKING:
    from regatta_client import Change, Position, Update

PUT, DELETE, DELETE_RANGE = "put", "delete", "delete-range"


def event_of(change: "Change") -> str:
    """Return the event name of a change."""
    if change.pair is not None:
        return PUT
    return DELETE if change.range_end is None else DELETE_RANGE


def as_text(update: "Update", *, for_people: bool, keys_only: bool) -> Iterator[bytes]:
    """Yield a line for each change: the event, the key, and the value or range end.

    The previous value follows, if the watch asked for it and the key existed.
    Output for scripts is always escaped, so that it can be decoded unambiguously.
    """
    shown: Callable[[bytes], str] = readable if for_people else escape
    for change in update.changes:
        parts = [change.key]
        if change.range_end is not None:
            parts.append(change.range_end)
        elif change.pair is not None and not keys_only:
            parts.append(change.pair.value)
        if change.previous is not None:
            parts.append(change.previous.value)
        yield "\t".join([event_of(change), *map(shown, parts)]).encode() + b"\n"


def as_json(update: "Update", *, keys_only: bool) -> Iterator[bytes]:
    """Yield a JSON line for each change, and for the markers needed to mirror the table."""
    for change in update.changes:
        facts: dict[str, object] = {"event": event_of(change), **field("key", change.key)}
        if change.range_end is not None:
            facts |= field("range_end", change.range_end)
        if change.pair is not None:
            if not keys_only:
                facts |= field("value", change.pair.value)
            facts["create_revision"] = change.pair.create_revision
        if change.previous is not None:
            facts["previous"] = version_fields(change.previous)
        if change.expired:
            facts["expired"] = True
        facts["revision"] = change.revision
        yield as_line(facts | position_field(change.position))
    if update.kind in ("state-begin", "state-end", "progress"):
        yield as_line({"event": update.kind} | position_field(update.position) | lag_field(update))


def lag_field(update: "Update") -> dict[str, object]:
    """Return the lag field of a progress report that has one; its value is null if unknown."""
    if update.lag_s is None:
        return {}
    return {"lag_ms": round(update.lag_s * 1000) if update.lag_s < math.inf else None}


def position_field(position: "Position") -> dict[str, object]:
    """Return the position field for resuming; empty while the initial state is incomplete."""
    return {"position": str(position)} if position.revision else {}


def as_line(facts: dict[str, object]) -> bytes:
    """Encode an object as a JSON line."""
    return to_json(facts).encode() + b"\n"
