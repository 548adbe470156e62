"""Parses durations for node flags, commands and REST: 300ms, 1m30s, 7d, "10 minutes".

The syntax includes that of Go; docs/configuration.md describes it.
"""

import re

second_ns = 10**9
UNIT_NS = {
    "ns": 1,
    **dict.fromkeys(("us", "\u00b5s", "\u03bcs"), 1000),  # the micro sign, and the Greek letter mu
    "ms": 10**6,
    **dict.fromkeys(("s", "sec", "secs", "second", "seconds"), second_ns),
    **dict.fromkeys(("m", "min", "mins", "minute", "minutes"), 60 * second_ns),
    **dict.fromkeys(("h", "hour", "hours"), 3600 * second_ns),
    **dict.fromkeys(("d", "day", "days"), 86_400 * second_ns),
    **dict.fromkeys(("w", "week", "weeks"), 7 * 86_400 * second_ns),
}
NUMBER = r"[0-9]+(?:\.[0-9]*)?|\.[0-9]+"
UNIT = "|".join(sorted(UNIT_NS, key=len, reverse=True))  # "ms" must be tried before "m"
NUMBER_AND_UNIT = f"({NUMBER}) ?({UNIT})"
EXAMPLES = "300ms, 1m30s or 7d"
go_seconds_max = (2**63 - 1) / second_ns  # about 292 years
text_length_max = 100  # far above any realistic duration; keeps the arithmetic small


class DurationRangeError(ValueError):
    """A duration is well-formed, but too long."""


def parse_duration(text: str, seconds_max: float = go_seconds_max) -> float:
    """Return a duration in seconds. It may have a sign, and 0 needs no unit. Raises ValueError."""
    sign, parts = (-1, text[1:]) if text.startswith("-") else (1, text.removeprefix("+"))
    if not parts or parts.startswith(" ") or len(text) > text_length_max:
        raise ValueError(text)
    pattern = re.compile(f" ?(?:{NUMBER_AND_UNIT}|0(?![0-9]))")
    total, position = 0, 0  # in 10 ** -text_length_max nanoseconds, so that the sum is exact
    while position < len(parts):
        if not (part := pattern.match(parts, position)):
            raise ValueError(text)
        if part[1]:
            whole, _, fraction = part[1].partition(".")
            total += int(whole + fraction.ljust(text_length_max, "0")) * UNIT_NS[part[2]]
        position = part.end()
    seconds: float = sign * total / (second_ns * 10**text_length_max)
    if abs(seconds) > seconds_max:
        raise DurationRangeError(text)
    return seconds
