"""Parses percentages."""

import re
from argparse import ArgumentTypeError
from fractions import Fraction

# The sign is required, since 0.5 could mean a half.
PERCENTAGE = re.compile(r"([0-9]{0,3}\.?[0-9]{1,9}) ?%|0")


def percentage(text: str) -> Fraction:
    """Return a percentage as a share of 1. Raises ArgumentTypeError."""
    if not (match := PERCENTAGE.fullmatch(text)) or (percent := Fraction(match[1] or 0)) > 100:
        raise ArgumentTypeError(f"{text!r} is not a percentage from 0% to 100%")
    return percent / 100
