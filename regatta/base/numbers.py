"""Parses integers and sizes in the notations that people, spreadsheets and Helm use."""

import re
from decimal import Decimal

WHOLE_NUMBER = re.compile(r"0|[1-9][0-9]{0,19}|0[xX][0-9a-fA-F]{1,16}")
# 1_000_000, 1,000,000 and 1 000 000.
GROUPS = re.compile(r"[1-9][0-9]{0,2}([_, ])[0-9]{3}(?:\1[0-9]{3})*")
# 3.0 from spreadsheets, and 1.073741824e+09, which is how Helm renders large numbers.
SCIENTIFIC = re.compile(r"(?:0|[1-9][0-9]{0,19})(?:\.[0-9]{1,19})?(?:[eE]\+?[0-9]{1,2})?")
# Commands print sizes such as 1,204 MiB.
AMOUNT = r"(?:[0-9]{1,19}|[1-9][0-9]{0,2}(?:,[0-9]{3}){1,6})(?:\.[0-9]{1,19})?"
SIZE = re.compile(f"({AMOUNT}) ?([KMGTP]?)(I?)B?", re.IGNORECASE)
POWERS = {"": 0, "k": 1, "m": 2, "g": 3, "t": 4, "p": 5}
# Stands for 0 where that turns something off. Helm reads an unquoted off as false.
OFF = ("off", "false")


def parse_uint(text: str) -> int:
    """Parse an unsigned 64-bit integer. Raises ValueError."""
    if WHOLE_NUMBER.fullmatch(text):
        number = int(text, 0)
    elif groups := GROUPS.fullmatch(text):
        number = int(text.replace(groups[1], ""))
    elif SCIENTIFIC.fullmatch(text) and (exact := Decimal(text)) == int(exact):
        number = int(exact)
    else:
        raise ValueError(text)
    if number >= 2**64:
        raise ValueError(text)
    return number


def parse_size(text: str) -> int:
    """Parse a size in bytes: 1GiB, 64 MB, 512M, or a plain number.

    As in Kubernetes, K, M and so on are powers of 1,000, and Ki, Mi and so on powers of 1,024.
    """
    found = SIZE.fullmatch(text)
    if found is None or text.isdecimal():
        return parse_uint(text)
    number, power, is_binary = found.groups()
    if is_binary and not power:
        raise ValueError(text)
    unit = (1024 if is_binary else 1000) ** POWERS[power.lower()]
    size = int(Decimal(number.replace(",", "")) * unit)
    if size >= 2**64:
        raise ValueError(text)
    return size
