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
from regatta_client.times import unix_ms

Moment = int | datetime

METAVAR = "REVISION|TIME"
FORMS = "1234, 14:02, '10m ago', '2026-12-27 14:02' or 2026-12-27T14:02:30Z"
HELP = """\
A revision is a number. A time is 14:02, 14:02:30, 'yesterday 14:02' or '2026-12-27 14:02', in the
local time zone unless UTC follows; ISO 8601 with a zone; or '10m ago', '10 minutes ago' or
yesterday (24 hours ago). A time of day that is still to come today means yesterday."""
TIME_OF_DAY = r"([0-9]{1,2})(:[0-9]{2}(?::[0-9]{2}(?:\.[0-9]+)?)?)"
DATE = r"[0-9]{4}-[0-9]{2}-[0-9]{2}([t ].+)?"
UNITS = {"second": 1, "sec": 1, "minute": 60, "min": 60, "hour": 3600, "day": 86400, "week": 604800}
IN_WORDS = rf"([0-9]+(?:\.[0-9]+)?) ?({'|'.join(UNITS)})s?"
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
        found = time_at(" ".join(word.lower().split()), now)
    except (ValueError, OverflowError, OSError):
        raise ArgumentTypeError(f"{text!r} is not a revision or a time; {advice(word)}") from None
    if unix_ms(found) <= 0:
        raise ArgumentTypeError(f"{text!r} is too early; use a time after 1970-01-01")
    return found


def time_at(text: str, now: datetime) -> datetime:
    """Parse a lowercase time. Raises ArgumentTypeError, ValueError, OverflowError or OSError."""
    zone = UTC if text.endswith("utc") else None
    text = text.removesuffix("utc").rstrip()
    if text == "yesterday":
        return now - timedelta(days=1)
    if text.endswith("ago"):
        return now - timedelta(seconds=elapsed_s(text.removesuffix("ago").rstrip()))
    if match := re.fullmatch(f"(yesterday )?{TIME_OF_DAY}", text):
        time_of_day = time.fromisoformat(match[2].zfill(2) + match[3])
        today = datetime.combine(now.astimezone(zone).date(), time_of_day, zone)
        return only_time(today - timedelta(days=1)) if match[1] else latest(today, now)
    if not (match := re.fullmatch(DATE, text)):
        raise ValueError(text)
    found = datetime.fromisoformat(text.upper())
    if zone and found.utcoffset():
        raise ValueError(text)
    found = found.replace(tzinfo=found.tzinfo or zone)
    # A day has one beginning, even if the clocks change at midnight.
    return only_time(found) if match[1] else datetime.fromtimestamp(found.timestamp(), UTC)


def elapsed_s(text: str) -> float:
    """Parse a duration such as 1h30m or "1 hour 30 minutes" as seconds. Raises ValueError."""
    short = re.sub(IN_WORDS, lambda match: f"{float(match[1]) * UNITS[match[2]]:f}s", text)
    return sum(map(span_s, short.split(" ")))


def times_showing(shown: datetime) -> list[datetime]:
    """Return the times at which the clock shows *shown*, which is local unless it has a zone.

    There are two when summer time ends. Raises ArgumentTypeError if there is none.
    """
    if shown.tzinfo:
        return [shown]
    candidates = {shown.replace(fold=fold).astimezone() for fold in (0, 1)}
    if found := sorted(one for one in candidates if one.replace(tzinfo=None) == shown):
        return found
    raise ArgumentTypeError(
        f"the local time {shown} does not exist, because the clocks went forward; "
        f"write {choices_text(sorted(candidates))}"
    )


def only_time(shown: datetime) -> datetime:
    """Return the time at which the clock shows *shown*. Raises ArgumentTypeError if not unique."""
    found = times_showing(shown)
    if len(found) > 1:
        raise ArgumentTypeError(
            f"the local time {shown} is ambiguous, because the clocks went back; "
            f"write {choices_text(found)}"
        )
    return found[0]


def choices_text(times: list[datetime]) -> str:
    """List the times that the user may have meant."""
    return " or ".join(f"'{moment_text(one)}'" for one in times)


def latest(today: datetime, now: datetime) -> datetime:
    """Return the last time, up to *now*, at which the clock showed the time of day of *today*."""
    is_to_come = all(today.replace(fold=fold).astimezone() > now for fold in (0, 1))
    shown = today - timedelta(days=1) if is_to_come else today
    return max(one for one in times_showing(shown) if one <= now)


def advice(text: str) -> str:
    """Return what to write in place of a text that is not a moment."""
    duration = text.removeprefix("-")
    try:
        is_duration = elapsed_s(duration) > 0
    except ValueError:
        is_duration = False
    return f"write '{duration} ago'" if is_duration else f"write it like {FORMS}"


def moment_text(moment: Moment) -> str:
    """Format a moment for a message: "revision 12", or a local time."""
    return f"revision {moment}" if isinstance(moment, int) else time_text(unix_ms(moment))
