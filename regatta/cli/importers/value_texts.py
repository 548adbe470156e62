"""Spells floats, and dates, times and durations as in ISO 8601. Times count from 1970."""

import datetime
import re
import struct
from collections.abc import Callable
from decimal import Decimal
from functools import cache, lru_cache

NOT_FINITE = {"nan": "NaN", "-nan": "NaN", "inf": "Infinity", "-inf": "-Infinity"}
OUT_OF_RANGE = "a date or time is out of range"
EPOCH = datetime.date(1970, 1, 1).toordinal()
INT96 = struct.Struct("<qi")  # nanoseconds and the Julian day
day_s, cycle_days, years_max = 86_400, 146_097, 10**7  # the calendar repeats after 400 years
epoch_julian_day = 2_440_588
gregorian_start = datetime.date(1582, 10, 15).toordinal() - EPOCH

PERIOD = re.compile(r"[0-9]*([A-Za-z]+)(?:-([A-Z]{3}))?")
WEEKDAYS = ["SUN", "MON", "TUE", "WED", "THU", "FRI", "SAT"]
OLD_UNITS = {"A": "Y", "H": "h", "T": "min", "S": "s", "L": "ms", "U": "us", "N": "ns"}
UNIT_DIGITS = {"s": 0, "ms": 3, "us": 6, "ns": 9}


def float_text(text: str) -> str:
    """Respell a float. Whole numbers get no exponent: pandas stores ids as floats."""
    if "e+" in text and abs(float(text)) < 1e16:
        return f"{Decimal(text):f}"
    return NOT_FINITE.get(text, text)


def float_json(text: str) -> str:
    """Return a result of float_text() as JSON."""
    return text if text[-1].isdigit() else f'"{text}"'


@lru_cache(1 << 14)
def date_text(days: int) -> str:
    """Return a date, whose year may be negative or have more digits. Raises ValueError."""
    cycles, rest = divmod(days + EPOCH - 1, cycle_days)
    date = datetime.date.fromordinal(rest + 1)
    if abs(year := date.year + 400 * cycles) >= years_max:
        raise ValueError(OUT_OF_RANGE)
    return f"{'-' * (year < 0)}{abs(year):04}-{date.month:02}-{date.day:02}"


@cache
def clock_text(seconds: int) -> str:
    """Return a time of day in whole seconds, up to 24:00:00. Raises ValueError."""
    if not 0 <= seconds <= day_s:
        raise ValueError(OUT_OF_RANGE)
    return f"{seconds // 3600:02}:{seconds // 60 % 60:02}:{seconds % 60:02}"


def time_text(count: int, digits: int) -> str:
    """Return the time of day after *count* units of 10 ** -*digits* seconds. Raises ValueError."""
    seconds, fraction = divmod(count, 10**digits)
    if not fraction:
        return clock_text(seconds)
    return f"{clock_text(seconds)}.{str(fraction).zfill(digits).rstrip('0')}"


def timestamp_text(count: int, digits: int) -> str:
    """Return a date and a time; the arguments are as in time_text(). Raises ValueError."""
    days, rest = divmod(count, day_s * 10**digits)
    return f"{date_text(days)}T{time_text(rest, digits)}"


def int96_ns(data: bytes) -> int:
    """Return a Parquet INT96 in nanoseconds."""
    nanoseconds, julian_day = INT96.unpack(data)
    count: int = (julian_day - epoch_julian_day) * day_s * 10**9 + nanoseconds
    # Spark's 64-bit sum of microseconds overflows for its last 6,700 years.
    return count + 2**64 * 1000 if count < -(2**63) * 1000 else count


def from_hybrid_calendar(days: int) -> int:
    """Return the Gregorian day that is written like a day of the Julian calendar before 1582."""
    if days >= gregorian_start:
        return days
    # Years begin in March here, so that a leap day is the last one.
    year, rest = divmod(4 * (days + 719_470) + 3, 1461)
    return 365 * year + year // 4 - year // 100 + year // 400 + rest // 4 - 719_468


def duration_text(count: int, digits: int) -> str:
    """Return a duration of *count* units of 10 ** -*digits* seconds."""
    return f"{'-' if count < 0 else ''}PT{Decimal(abs(count)).scaleb(-digits).normalize():f}S"


def months_text(count: int) -> str:
    """Return a duration in years and months."""
    years, months = divmod(abs(count), 12)
    parts = f"{years}Y" * bool(years) + f"{months}M" * bool(months or not years)
    return f"{'-' * (count < 0)}P{parts}"


def interval_text(data: bytes) -> str:
    """Return a Parquet INTERVAL."""
    months, days, milliseconds = struct.unpack("<III", data)
    date = (months_text(months) if months else "P") + f"{days}D" * bool(days)
    return date + duration_text(milliseconds, 3)[1:] if milliseconds or date == "P" else date


def period_speller(frequency: str) -> Callable[[int], str] | None:
    """Return a function that spells the ordinal of a period as pandas does; None if unknown."""
    match = PERIOD.fullmatch(frequency)
    unit, anchor = (OLD_UNITS.get(match[1], match[1]), match[2] or "SUN") if match else ("", "")
    if unit == "W" and anchor in WEEKDAYS:
        end = WEEKDAYS.index(anchor) - 4
        return lambda week: f"{date_text(7 * week + end - 6)}/{date_text(7 * week + end)}"
    if digits := UNIT_DIGITS.get(unit):
        scale = 10**digits
        return lambda count: f"{second_text(count // scale)}.{count % scale:0{digits}}"
    spellers: dict[str, Callable[[int], str]] = {
        "Y": lambda year: f"{1970 + year}",
        "Q": lambda quarter: f"{1970 + quarter // 4}Q{quarter % 4 + 1}",
        "M": lambda month: f"{1970 + month // 12:04}-{month % 12 + 1:02}",
        "B": lambda day: date_text((day + 3) // 5 * 7 + (day + 3) % 5 - 3),
        "D": date_text,
        "h": lambda hour: second_text(3600 * hour)[:-3],
        "min": lambda minute: second_text(60 * minute)[:-3],
        "s": second_text,
    }
    return spellers.get(unit)


def second_text(seconds: int) -> str:
    """Return a period of one second as pandas spells it."""
    return timestamp_text(seconds, 0).replace("T", " ")
