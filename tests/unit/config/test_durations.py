"""Durations are parsed as in Go."""

import re

import pytest

from regatta.config.durations import parse_duration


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
    ["", "1", "s", "1 s", "1h 2m", "1d", ".s", "+", "--1s", "\u0663s", "2562048h", "9" * 5000],
)
def test_durations_that_go_rejects_are_rejected(text: str) -> None:
    with pytest.raises(ValueError, match=f"^{re.escape(text)}$"):
        parse_duration(text)
