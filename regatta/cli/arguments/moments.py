"""Parses and prints a point in a table's history: a revision or a time."""

import re
from argparse import ArgumentTypeError
from datetime import UTC, datetime, time, timedelta

from regatta.base import clock
from regatta.cli.arguments.times import day_s

Moment = int | datetime

METAVAR = "REVISION|TIME"
FORMS = "1234, 14:02, '10m ago', '2026-12-27 14:02' or 2026-12-27T14:02:30Z"
REVISION = re.compile(r"[0-9]+")
TIME_OF_DAY = re.compile(r"([0-9]{1,2})(:[0-9]{2}(?::[0-9]{2}(?:\.[0-9]+)?)?)")
DATE = re.compile(r"[0-9]{4}-[0-9]{2}-[0-9]{2}(?:[T ].+)?")
DAYS_AND_REST = re.compile(r"(?:([0-9]+(?:\.[0-9]+)?)d)?([0-9.].*)?")
EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
revision_max = (1 << 63) - 1


def parse_moment(text: str) -> Moment:
    """Parse a revision or a time, as an argparse type. Raises ArgumentTypeError.

    A time is in the local time zone unless it names another, and the result always has a zone.
    """
    return moment_at(text, datetime.fromtimestamp(clock.unix_time(), UTC))


def moment_at(text: str, now: datetime) -> Moment:
    """Parse like parse_moment(), with relative times counted from *now*."""
    word = text.strip()
    if REVISION.fullmatch(word):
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
    if match := TIME_OF_DAY.fullmatch(text):
        return latest(time.fromisoformat(match[1].zfill(2) + match[2]), now)
    if not DATE.fullmatch(text):
        raise ValueError(text)
    found = datetime.fromisoformat(text.upper())
    return found if found.tzinfo else found.astimezone()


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


def span_s(text: str) -> float:
    """Parse a duration with units, such as 10m or 1d12h, and return seconds. Raises ValueError."""
    from regatta.config.durations import parse_duration  # slow to import

    match = DAYS_AND_REST.fullmatch(text)
    if not text or match is None:
        raise ValueError(text)
    return float(match[1] or 0) * day_s + parse_duration(match[2] or "0")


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


def time_text(time_ms: int) -> str:
    """Format Unix milliseconds as a local time to the second, in a form that can be parsed."""
    return (EPOCH + timedelta(milliseconds=time_ms)).astimezone().strftime("%Y-%m-%d %H:%M:%S")


def moment_text(moment: Moment) -> str:
    """Format a moment for a message: "revision 12", or a local time."""
    return f"revision {moment}" if isinstance(moment, int) else time_text(unix_ms(moment))
