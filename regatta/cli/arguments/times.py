"""Parses the durations in command-line flags, and checks their ranges."""

import math
from argparse import ArgumentTypeError
from contextlib import suppress

from regatta.base import limits
from regatta.base.durations import parse_duration

day_s = 86400.0
timeout_s_max = 1e6
ttl_s_max = limits.ttl_ms_max / 1000


class DurationError(ArgumentTypeError, ValueError):
    """An invalid duration. argparse prints its text, which it does not for a plain ValueError."""


def seconds(text: str) -> float:
    """Parse a positive timeout, interval or age, and return seconds. Raises DurationError."""
    if not 0 < (found := lenient_s(text)) <= timeout_s_max:
        raise DurationError(
            f"{text!r} is not a duration above 0 and up to 11d, such as 300ms or 5s"
        )
    return found


def waiting_time(text: str) -> float:
    """Parse a duration like seconds(), but also accept 0. Raises DurationError."""
    if not 0 <= (found := lenient_s(text)) <= timeout_s_max:
        raise DurationError(f"{text!r} is not a duration from 0 to 11d, such as 30s or 1h30m")
    return found


def ttl(text: str) -> float:
    """Parse a TTL, and return seconds. Raises DurationError."""
    if not 0 < (found := lenient_s(text)) <= ttl_s_max:
        problem = f"{text!r} is not a duration above 0 and up to 100 years, such as 15s or 7d"
        raise DurationError(problem)
    return found


def lenient_s(text: str) -> float:
    """Parse a duration, or a number in any notation as seconds. Return NaN if it is neither."""
    with suppress(ValueError):
        return parse_duration(text)
    with suppress(ValueError):
        return float(text[:-1]) * day_s if text.endswith("d") else float(text)
    return math.nan


def span_s(text: str) -> float:
    """Parse a duration that must have a unit, and return seconds. Raises ValueError.

    Use it where a mistake loses data: a retention of 7 is hardly meant as 7 seconds.
    """
    return parse_duration(text, math.inf)
