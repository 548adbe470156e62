"""What holds for every pair, whatever it is read from."""

import re
from typing import NamedTuple

from regatta.base import limits
from regatta.cli.formats.encoding import readable

Pair = tuple[bytes, bytes, int]  # the last is the time that it has left in ms, 0 without an end

KEY, VALUE, TTL = "key", "value", "ttl_ms"
NUMBER = re.compile(r"[0-9]{1,18}")
FORMATS = {
    "json": "objects with the fields key and value, of which only key_base64 and value_base64 "
    "are decoded",
    "map": "JSON objects that have values by their keys",
    "csv": "a table with columns, whatever separates them",
    "consul": "as json, with values in base64",
    "etcd": "as json, with keys and values in base64",
    "redis": "as map, with any bytes, as redis-cli prints them",
}


class Refused(ValueError):
    """A file can't be read; str() says why, and *remedy* what to do."""

    def __init__(self, problem: str, remedy: str) -> None:
        super().__init__(problem)
        self.remedy = remedy


class Ambiguous(Refused):
    """A file can be read in two ways; *remedy* names the flag that decides.

    The pairs that came before may have been read in the wrong way.
    """


class ImportOptions(NamedTuple):
    """What the flags say about a file. An empty field leaves its question to the content."""

    form: str = ""
    columns: tuple[str, ...] = ()  # that have the key and the value
    encoding: str = ""  # as codecs.lookup() names it
    separator: str = ""
    header: int = 0  # the number of its line
    quotes: str = ""  # "csv" or "none"
    spaces: str = ""  # "keep" or "trim"
    line_end: str = ""  # "lf", "crlf", "cr" or "any"
    drops_extra_cells: bool = False

    @property
    def is_table(self) -> bool:
        """Whether a flag was given that applies only to tables."""
        layout = self.separator, self.header, self.quotes, self.spaces, self.line_end
        return self.form == "csv" or any(layout) or self.drops_extra_cells


def check(pair: Pair) -> None:
    """Raise ValueError for a pair that nodes refuse, too; but they don't know the line."""
    key, value, _ = pair
    if not key:
        raise ValueError("the key is empty: a key has 1 byte at least")
    if len(key) > limits.key_bytes_max:
        begin = readable(key[:20])
        problem = f"a key has up to {limits.key_bytes_max:,} bytes, and not {len(key):,}"
        raise ValueError(f"{problem}: {begin}…")
    if len(value) > limits.value_bytes_max:
        problem = f"a value has {limits.value_bytes_max >> 20} MiB at most"
        raise ValueError(f"{problem}, and that of {readable(key):.100} has more")


def time_left(found: object) -> int:
    """Return the milliseconds that a pair has left, 0 if it has no end. Raises ValueError."""
    if found is None or found == "":
        return 0
    left_ms = int(found) if isinstance(found, str) and NUMBER.fullmatch(found) else -1
    if not 0 <= left_ms <= limits.ttl_ms_max:
        raise ValueError(
            f'"{TTL}" must be a whole number of milliseconds from 1 to {limits.ttl_ms_max:,}: '
            "write 0 or leave it out for a pair that has no end"
        )
    return left_ms


def encoded(text: str, errors: str = "strict") -> bytes:
    """Return text in UTF-8; *errors* is as in str.encode(). Raises ValueError."""
    try:
        return text.encode("utf-8", errors)
    except UnicodeEncodeError:
        raise ValueError(
            'it has half a character, which is not text: write bytes as "key_base64" or '
            '"value_base64"'
        ) from None
