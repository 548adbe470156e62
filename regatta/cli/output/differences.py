"""Formats the old and the new version of a key, for people, for simple scripts and as JSON."""

import argparse
from collections.abc import Iterable, Iterator, Mapping
from typing import TYPE_CHECKING

from regatta.cli.formats.encoding import escape, readable
from regatta.cli.formats.json_lines import field, to_json, version_fields
from regatta.cli.output import results
from regatta.cli.output.pairs import as_list
from regatta.cli.output.text import is_terminal, time_text, write

if TYPE_CHECKING:
    from regatta_client import Difference, HistoryChange, Pair


CREATED, CHANGED, DELETED = "created", "changed", "deleted"
SIGNS = {CREATED: "+", CHANGED: "~", DELETED: "-"}
shown_length_max = 1000  # characters of a value on a terminal


def add_flags(parser: argparse.ArgumentParser) -> None:
    """Add --keys and -o."""
    parser.add_argument("--keys", action="store_true", help="omit the values")
    results.add_flag(parser, text="json includes all fields")


def event_of(changed: "Difference | HistoryChange") -> str:
    """Return whether a key was created, changed or deleted."""
    if changed.after is None:
        return DELETED
    return CREATED if changed.before is None else CHANGED


def text_lines(found: "Iterable[Difference]", *, keys_only: bool) -> Iterator[str]:
    """Yield the text lines for a terminal or for a pipe."""
    is_for_people = is_terminal()
    for difference in found:
        if is_for_people:
            yield from for_people(difference, keys_only=keys_only)
        else:
            yield "\t".join([event_of(difference), *columns(difference, keys_only=keys_only)])


def for_people(changed: "Difference | HistoryChange", *, keys_only: bool) -> Iterator[str]:
    """Yield a line with - for the old version and one with + for the new, or one for the key."""
    key = readable(changed.key)
    if keys_only:
        yield f"{SIGNS[event_of(changed)]} {key}"
        return
    for sign, pair in (("-", changed.before), ("+", changed.after)):
        if pair is not None:
            yield f"{sign} {key}\t{version_text(pair)}"


def version_text(pair: "Pair") -> str:
    """Format a value for a terminal, with its expiry time. A long value is truncated."""
    text = readable(pair.value)
    if len(text) > shown_length_max:
        text = f"{text[:shown_length_max]}… ({len(pair.value):,} bytes)"
    return f"{text}  (expires {time_text(pair.deadline_ms)})" if pair.deadline_ms else text


def columns(changed: "Difference | HistoryChange", *, keys_only: bool) -> list[str]:
    """Return the escaped key, old value and new value. A missing value is empty."""
    pairs = () if keys_only else (changed.before, changed.after)
    return [escape(changed.key), *("" if pair is None else escape(pair.value) for pair in pairs)]


def json_fields(changed: "Difference | HistoryChange", *, keys_only: bool) -> dict[str, object]:
    """Return the key and its two versions. A missing version is None."""
    found: dict[str, object] = {**field("key", changed.key)}
    for name, pair in (("before", changed.before), ("after", changed.after)):
        found[name] = None if pair is None else version_fields(pair, keys_only=keys_only)
    return found


def difference_fields(difference: "Difference", *, keys_only: bool) -> dict[str, object]:
    """Return the JSON fields of a difference."""
    return {"event": event_of(difference), **json_fields(difference, keys_only=keys_only)}


def print_objects(objects: Iterable[Mapping[str, object]], form: str) -> None:
    """Stream objects as a JSON array, or as JSON lines."""
    lines = (to_json(item).encode() + b"\n" for item in objects)
    write(as_list(lines) if form == "json" else lines)


def print_lines(lines: Iterable[str]) -> None:
    """Stream lines of text."""
    write(f"{line}\n".encode() for line in lines)
