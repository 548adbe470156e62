"""Parses times for commands and REST: 2026-12-27T14:02:30Z, 14:02, "10m ago".

docs/configuration.md describes the syntax.
"""

import math
import re
from datetime import UTC, datetime, time, timedelta

from regatta.base import clock
from regatta.base.durations import parse_duration
from regatta_client.times import time_text, unix_ms

TIME_OF_DAY = r"([0-9]{1,2})(:[0-9]{2}(?::[0-9]{2}(?:\.[0-9]+)?)?)"
DATE = r"[0-9]{4}-[0-9]{2}-[0-9]{2}([t ].+)?"


class TimeChangeError(ValueError):
    """A local time that a change of the clocks skips or repeats; str() says what to write."""


def current_time() -> datetime:
    """Return the time from which relative times are counted."""
    return datetime.fromtimestamp(clock.unix_time(), UTC)


def parse_time(text: str, now: datetime, *, allows_local: bool) -> datetime:
    """Return a time with a zone. Relative times are counted from *now*. Raises ValueError.

    With *allows_local*, a text without a zone is in the local time zone. A node must not allow
    that, since its client may be in another zone.
    """
    try:
        return time_at(" ".join(text.lower().split()), now, allows_local=allows_local)
    except (OverflowError, OSError):
        raise ValueError(text) from None


def time_at(text: str, now: datetime, *, allows_local: bool) -> datetime:
    """Parse a lowercase time. Raises ValueError, OverflowError or OSError."""
    zone = UTC if text.endswith("utc") else None
    text = text.removesuffix("utc").rstrip()
    if text == "yesterday":
        return now - timedelta(days=1)
    if text.endswith("ago") and not text.startswith("-"):
        return now - timedelta(seconds=parse_duration(text.removesuffix("ago").rstrip(), math.inf))
    if (zone or allows_local) and (match := re.fullmatch(f"(yesterday )?{TIME_OF_DAY}", text)):
        time_of_day = time.fromisoformat(match[2].zfill(2) + match[3])
        today = datetime.combine(now.astimezone(zone).date(), time_of_day, zone)
        return only_time(today - timedelta(days=1)) if match[1] else latest(today, now)
    if not (match := re.fullmatch(DATE, text)):
        raise ValueError(text)
    found = datetime.fromisoformat(text.upper())
    if (zone and found.utcoffset()) or not (zone or found.tzinfo or allows_local):
        raise ValueError(text)
    found = found.replace(tzinfo=found.tzinfo or zone)
    # A day has one beginning, even if the clocks change at midnight.
    return only_time(found) if match[1] else datetime.fromtimestamp(found.timestamp(), UTC)


def times_showing(shown: datetime) -> list[datetime]:
    """Return the times at which the clock shows *shown*, which is local unless it has a zone.

    There are two when summer time ends. Raises TimeChangeError if there is none.
    """
    if shown.tzinfo:
        return [shown]
    candidates = sorted({shown.replace(fold=fold).astimezone() for fold in (0, 1)})
    if found := [moment for moment in candidates if moment.replace(tzinfo=None) == shown]:
        return found
    raise TimeChangeError(
        f"the local time {shown} does not exist, because the clocks went forward; "
        f"write {choices_text(candidates)}"
    )


def only_time(shown: datetime) -> datetime:
    """Return the time at which the clock shows *shown*. Raises TimeChangeError if not unique."""
    found = times_showing(shown)
    if len(found) > 1:
        raise TimeChangeError(
            f"the local time {shown} is ambiguous, because the clocks went back; "
            f"write {choices_text(found)}"
        )
    return found[0]


def choices_text(times: list[datetime]) -> str:
    """List the times that the user may have meant."""
    return " or ".join(f"'{time_text(unix_ms(moment))}'" for moment in times)


def latest(today: datetime, now: datetime) -> datetime:
    """Return the last time, up to *now*, at which the clock showed the time of day of *today*."""
    is_to_come = all(today.replace(fold=fold).astimezone() > now for fold in (0, 1))
    shown = today - timedelta(days=1) if is_to_come else today
    return max(moment for moment in times_showing(shown) if moment <= now)
