"""Parses the sizes in command-line flags, and checks their ranges."""

from argparse import ArgumentTypeError
from contextlib import suppress

from regatta.base.numbers import parse_size


def byte_count(text: str, most: int) -> int:
    """Parse a size from 1 to *most* bytes, such as 100 or 2GiB. Raises ArgumentTypeError."""
    for parse in (parse_size, int):  # a plain number may be padded, as in 0100
        with suppress(ValueError):
            if 0 < (found := parse(text)) <= most:
                return found
    raise ArgumentTypeError(f"{text!r} is not a size from 1 to {most:,} bytes, such as 4KiB")
