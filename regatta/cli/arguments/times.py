"""Parses the durations in command-line flags."""

import re

DAYS_AND_REST = r"(?:([0-9]+(?:\.[0-9]+)?)d)?([0-9.].*)?"
day_s = 86400.0
ttl_s_max = 100 * 365 * day_s


def seconds(text: str) -> float:
    """Parse a number of seconds or a duration, and return seconds. Raises ValueError."""
    return bounded(text, 1e6)


def waiting_time(text: str) -> float:
    """Parse a duration like seconds(), but also accept 0. Raises ValueError."""
    return 0.0 if text == "0" else seconds(text)


def ttl(text: str) -> float:
    """Parse a TTL like seconds(), but also accept days and up to 100 years. Raises ValueError."""
    if text[-1:] == "d":
        return bounded(str(float(text[:-1]) * day_s), ttl_s_max)
    return bounded(text, ttl_s_max)


def bounded(text: str, seconds_max: float) -> float:
    """Parse a positive duration of at most *seconds_max* seconds. Raises ValueError."""
    try:
        found = float(text)
    except ValueError:
        from regatta.config.durations import parse_duration  # slow to import

        found = parse_duration(text)
    if not 0 < found <= seconds_max:
        raise ValueError(text)
    return found


def span_s(text: str) -> float:
    """Parse a duration with units, such as 10m or 1d12h, and return seconds. Raises ValueError."""
    from regatta.config.durations import parse_duration  # slow to import

    match = re.fullmatch(DAYS_AND_REST, text)
    if not text or match is None:
        raise ValueError(text)
    return float(match[1] or 0) * day_s + parse_duration(match[2] or "0")
