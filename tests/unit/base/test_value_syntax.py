"""Properties of the parsers of durations, sizes and times, on seeded random input."""

import math
import random
from collections.abc import Iterator
from contextlib import suppress
from datetime import UTC, datetime, timedelta, timezone
from fractions import Fraction

import pytest

from regatta.base.durations import UNIT_NS, go_seconds_max, parse_duration
from regatta.base.numbers import parse_size
from regatta.base.times import parse_time
from regatta.cli.arguments import times
from regatta.cli.output.status import size
from regatta.cli.output.text import duration_text
from regatta.kafka import catch_up
from testing.selection import examples

NOW = datetime(2026, 12, 27, 14, tzinfo=UTC)
NUMBERS = ("0", "1", "7", "1.5", ".5", "1,024", "9" * 19, "9" * 90, "9" * 5000, str(1 << 64))
ODD = ("nan", "inf", "1e999", "1e-999", "0x", "_", "-", "+", ".", ",", " ", " ", "\n", "\0")
# Digits of other scripts, letters that change with their case, and a byte that is not UTF-8.
UNICODE = ("\u0663", "\uff11", "\u00b2", "\u212a", "\u0130", "\u017f", "\udcff")
SIZE_UNITS = ("B", "k", "Ki", "MiB", "GB", "P", "i")
TIME_PARTS = (
    *("0001-01-01", "2026-03-29", "9999-12-31", "T", "00:00", "23:59:59", "24:00", "Z"),
    *("+23:59", "-23:59", " UTC", " ago", "yesterday"),
)


def texts(*parts: str) -> Iterator[str]:
    """Yield random sequences of *parts*, numbers and odd characters."""
    chance = random.Random(1)
    for _ in range(10 * examples(5000)):
        groups = chance.choices(
            (parts, NUMBERS, ODD, UNICODE), (6, 4, 2, 1), k=chance.randint(1, 4)
        )
        yield "".join(map(chance.choice, groups))


def test_any_text_is_duration_in_range_or_invalid() -> None:
    accepted_count = 0
    for text in texts(*UNIT_NS):
        with suppress(ValueError):
            assert abs(parse_duration(text)) <= go_seconds_max, text
            assert not set(text) & set(UNICODE), text
            accepted_count += 1
        with suppress(ValueError):
            assert math.isfinite(times.span_s(text)), text
        for parse in times.seconds, times.waiting_time, times.ttl:
            with suppress(times.DurationError):
                assert 0 <= parse(text) <= times.ttl_s_max, text
    assert accepted_count


def test_any_text_is_size_in_range_or_invalid() -> None:
    accepted_count = 0
    for text in texts(*SIZE_UNITS):
        with suppress(ValueError):
            assert 0 <= parse_size(text) < 1 << 64, text
            assert all(digit.isascii() for digit in text if digit.isdigit()), text
            accepted_count += 1
    assert accepted_count


@pytest.mark.parametrize("allows_local", [True, False])
def test_any_text_is_time_with_zone_or_invalid(allows_local: bool) -> None:
    accepted_count = 0
    for text in texts(*TIME_PARTS, "s", "w"):
        with suppress(ValueError):
            assert parse_time(text, NOW, allows_local=allows_local).tzinfo, text
            accepted_count += 1
    assert accepted_count


def test_duration_is_exact_sum_of_its_parts() -> None:
    chance = random.Random(2)
    for _ in range(examples(5000)):
        parts = [
            (f"{chance.randrange(1000)}.{chance.randrange(1000):03}", chance.choice([*UNIT_NS]))
            for _ in range(chance.randint(1, 4))
        ]
        text = chance.choice(("", " ")).join(chance.choice(("", " ")).join(part) for part in parts)
        total_ns = sum(Fraction(number) * UNIT_NS[unit] for number, unit in parts)
        assert parse_duration(text) == float(total_ns / 10**9), text


def test_printed_values_are_accepted() -> None:
    chance = random.Random(3)
    for _ in range(examples(5000)):
        byte_count = chance.getrandbits(chance.randint(1, 63))
        assert 0.9 * byte_count <= parse_size(size(byte_count)) <= byte_count
        seconds = chance.randint(1, 3000) * chance.choice((1, 1000, 60_000, 86_400_000)) / 1000
        assert parse_duration(duration_text(seconds)) == seconds
        assert parse_duration(catch_up.duration(seconds)) == pytest.approx(seconds, 0.05, 0.06)
        zone = timezone(timedelta(minutes=15 * chance.randint(-48, 56)))
        time = (NOW - timedelta(milliseconds=chance.getrandbits(40))).astimezone(zone)
        in_log = time.strftime(f"%Y-%m-%dT%H:%M:%S.{time.microsecond // 1000:03}%z")
        for text in time.isoformat(" ", "milliseconds"), in_log:
            assert parse_time(text, NOW, allows_local=False) == time
