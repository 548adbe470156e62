"""Parses a point in a table's history: a revision or a time."""

import re
from argparse import ArgumentParser, ArgumentTypeError
from datetime import UTC, datetime, time, timedelta
from typing import Any

from regatta.base import clock
from regatta.base.errors import StartError
from regatta.cli.arguments.times import span_s
from regatta.cli.formats.grouped_digits import ungrouped
from regatta.cli.output.text import time_text

Moment = int | datetime

METAVAR = "REVISION|TIME"
FORMS = "1234, 14:02, '10m ago', '2026-12-27 14:02' or 2026-12-27T14:02:30Z"
HELP = """\
A revision is a number. A time is 14:02, 14:02:30, '10m ago' or '2026-12-27 14:02' in the local time
zone, or ISO 8601 with a zone. A time of day that is still to come today means yesterday."""
TIME_OF_DAY = r"([0-9]{1,2})(:[0-9]{2}(?::[0-9]{2}(?:\.[0-9]+)?)?)"
DATE = r"[0-9]{4}-[0-9]{2}-[0-9]{2}(?:[Tt ].+)?"
EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
revision_max = (1 << 63) - 1
ahead_s_max = 60.0  # a time that a node has printed may be ahead of this machine's clock


def add_flag(parser: ArgumentParser, name: str, text: str, **settings: Any) -> None:
    """Add a flag that takes a revision or a past time; *text* is its help."""
    parser.add_argument(name, type=past_moment, metavar=METAVAR, help=text, **settings)


def check_order(since: Moment | None, until: Moment | None) -> None:
    """Raise StartError if --from is after --to. Only a node can compare a revision with a time."""
    if since is None or until is None or isinstance(since, int) != isinstance(until, int):
        return
    if since > until:  # type: ignore[operator]
        problem = f"--from ({moment_text(since)}) is after --to ({moment_text(until)})"
        raise StartError(problem, "Give the earlier one as --from.", usage=True)


def past_moment(text: str) -> Moment:
    """Parse like parse_moment(), but reject a future time, with the local time as a hint."""
    found = parse_moment(text)
    if isinstance(found, datetime) and found.timestamp() > clock.unix_time() + ahead_s_max:
        now = time_text(int(clock.unix_time() * 1000))
        raise ArgumentTypeError(f"{text!r} is in the future; the local time is {now}")
    return found


def parse_moment(text: str) -> Moment:
    """Parse a revision or a time, as an argparse type. Raises ArgumentTypeError.

    A time is in the local time zone unless it names another, and the result always has a zone.
    """
    return moment_at(text, datetime.fromtimestamp(clock.unix_time(), UTC))


def moment_at(text: str, now: datetime) -> Moment:
    """Parse like parse_moment(), with relative times counted from *now*."""
    word = ungrouped(text.strip())
    if word.isascii() and word.isdecimal():
        if len(word) > 20 or not 1 <= int(word) <= revision_max:
            raise ArgumentTypeError(f"{text!r} is not a revision from 1 to {revision_max:,}")
        return int(word)
    try:
        found = time_at(word, now)
    except (ValueError, OverflowError, OSError):
        raise ArgumentTypeError(f"{text!r} is not a revision or a time; {advice(word)}") from None
    if unix_ms(found) <= 0:
        raise ArgumentTypeError(f"{text!r} is too early; use a time after 1970-01-01")
    return found


def time_at(text: str, now: datetime) -> datetime:
    """Parse a time in any of its forms. Raises ValueError, OverflowError or OSError."""
    if text.endswith("ago"):
        return (now - timedelta(seconds=span_s(text.removesuffix("ago").rstrip()))).astimezone()
    if match := re.fullmatch(TIME_OF_DAY, text):
        return latest(time.fromisoformat(match[1].zfill(2) + match[2]), now)
    if not re.fullmatch(DATE, text):
        raise ValueError(text)
    found = datetime.fromisoformat(text.upper())
    return found.astimezone()


def latest(time_of_day: time, now: datetime) -> datetime:
    """Return the last time, up to *now*, at which the local clock showed *time_of_day*."""
    today = now.astimezone().date()
    # When summer time ends, the clock shows an hour twice; fold selects which.
    candidates = (
        datetime.combine(today - timedelta(days), time_of_day.replace(fold=fold)).astimezone()
        for days in (0, 1)
        for fold in (0, 1)
    )
    return max(one for one in candidates if one <= now)


def advice(text: str) -> str:
    """Return what to write in place of a text that is not a moment."""
    duration = text.removeprefix("-")
    try:
        is_duration = span_s(duration) > 0
    except ValueError:
        is_duration = False
    return f"write '{duration} ago'" if is_duration else f"write it like {FORMS}"


def unix_ms(moment: datetime) -> int:
    """Return a time in Unix milliseconds."""
    return (moment - EPOCH) // timedelta(milliseconds=1)


def moment_text(moment: Moment) -> str:
    """Format a moment for a message: "revision 12", or a local time."""
    return f"revision {moment}" if isinstance(moment, int) else time_text(unix_ms(moment))
