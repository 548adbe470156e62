"""Rows in columns, for people."""

import itertools
import os
import unicodedata
from collections.abc import Iterable, Iterator, Sequence

from regatta.base.printable import printable
from regatta.cli.output.text import print_text

measured_count = 200  # rows that decide how wide the columns are; the rest may be far more
gap = "  "


def print_rows(rows: Iterable[Sequence[str]]) -> None:
    """Print rows whose texts others may have chosen, below one another."""
    for line in aligned([printable(cell) for cell in row] for row in rows):
        print_text(line)


def aligned(rows: Iterable[Sequence[str]]) -> Iterator[str]:
    """Yield rows as lines, the first one being the head; no more than some are held."""
    rows = iter(rows)
    first = list(itertools.islice(rows, measured_count))
    widths = [max(map(width_of, column)) for column in zip(*first, strict=True)]
    for row in itertools.chain(first, rows):
        yield gap.join(map(padded, row, widths)).rstrip()


def padded(text: str, width: int) -> str:
    """Return *text* with spaces behind it, so that it takes *width* columns."""
    return text + " " * (width - width_of(text))


def width_of(text: str) -> int:
    """Return how many columns of a terminal *text* takes."""
    if text.isascii():
        return len(text)
    return sum(
        0 if unicodedata.combining(one) else 1 + (unicodedata.east_asian_width(one) in "WF")
        for one in text
    )


def clipped(text: str, width: int) -> str:
    """Return *text* in that many columns at most; a dot more shows that there is more."""
    if width_of(text) <= width:
        return text
    taken = itertools.accumulate(map(width_of, text))
    return text[: sum(reached < width for reached in taken)] + "…"


def terminal_width() -> int:
    """Return how many columns standard output has; very many if it is no terminal."""
    try:
        return os.get_terminal_size(1).columns or 80
    except OSError:
        return 1 << 30
