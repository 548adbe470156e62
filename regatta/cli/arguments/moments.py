"""Parses a point in a table's history: a revision or a time."""

from argparse import ArgumentParser, ArgumentTypeError
from datetime import datetime
from typing import Any

from regatta.base import clock
from regatta.base.durations import parse_duration
from regatta.base.times import TimeChangeError, current_time, parse_time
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
revision_max = (1 << 63) - 1
ahead_s_max = 60.0  # a time that a node has printed may be ahead of this machine's clock


def add_flag(parser: ArgumentParser, name: str, text: str, **settings: Any) -> None:
    """Add a flag that takes a revision or a past time; *text* is its help."""
    parser.add_argument(name, type=past_moment, metavar=METAVAR, help=text, **settings)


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
    return moment_at(text, current_time())


def moment_at(text: str, now: datetime) -> Moment:
    """Parse like parse_moment(), with relative times counted from *now*."""
    word = ungrouped(text.strip())
    if word.isascii() and word.isdecimal():
        if len(word) > 20 or not 1 <= int(word) <= revision_max:
            raise ArgumentTypeError(f"{text!r} is not a revision from 1 to {revision_max:,}")
        return int(word)
    try:
        found = parse_time(word, now, allows_local=True)
    except TimeChangeError as error:
        raise ArgumentTypeError(str(error)) from None
    except ValueError:
        raise ArgumentTypeError(f"{text!r} is not a revision or a time; {advice(word)}") from None
    if unix_ms(found) <= 0:
        raise ArgumentTypeError(f"{text!r} is too early; use a time after 1970-01-01")
    return found


def advice(text: str) -> str:
    """Return what to write in place of a text that is not a moment."""
    duration = text.removeprefix("-")
    try:
        is_duration = parse_duration(duration) > 0
    except ValueError:
        is_duration = False
    return f"write '{duration} ago'" if is_duration else f"write it like {FORMS}"


def moment_text(moment: Moment) -> str:
    """Format a moment for a message: "revision 12", or a local time."""
    return f"revision {moment}" if isinstance(moment, int) else time_text(unix_ms(moment))
