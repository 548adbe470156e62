"""Durations have Go's syntax, and also days, weeks, words and spaces."""

import re

import pytest

from regatta.base.durations import parse_duration


@pytest.mark.parametrize(
    ("text", "seconds"),
    [
        ("300ms", 0.3),
        ("1m30s", 90.0),
        ("1h", 3600.0),
        ("1.5h", 5400.0),
        (".5s", 0.5),
        ("1.s", 1.0),
        ("+2us", 2e-6),
        ("2\u00b5s", 2e-6),
        ("2\u03bcs", 2e-6),
        ("1ns", 1e-9),
        ("-1m", -60.0),
        ("0", 0.0),
    ],
)
def test_durations_are_parsed_as_in_go(text: str, seconds: float) -> None:
    assert parse_duration(text) == seconds


@pytest.mark.parametrize(
    "text",
    [
        *("", "1", "10", "00", "s", ".s", "+", "--1s", "1h30", "1h-1m", "1,5h", "1 000s", "1y"),
        *("1M", "1H", " 1s", "1s ", "1  s", "1s\n", "nan", "infs", "1e3s", "\u0663s", "\uff11s"),
        *("2562048h", "-2562048h", "106752d", "9" * 99 + "w", "9" * 5000, "1s" * 51),
    ],
    ids=lambda text: text[:20],
)
def test_invalid_duration_is_rejected(text: str) -> None:
    with pytest.raises(ValueError, match=f"^{re.escape(text)}$"):
        parse_duration(text)
