"""Formats rows as aligned columns."""

import itertools
import os
import unicodedata
from collections.abc import Iterable, Iterator, Sequence

from regatta.base.printable import printable
from regatta.cli.output.text import print_text

measured_count = 200  # leading rows that determine the column widths; many more may follow
gap = "  "


def print_rows(rows: Iterable[Sequence[str]]) -> None:
    """Print rows as aligned columns, escaping control characters in untrusted text."""
    for line in aligned([printable(cell) for cell in row] for row in rows):
        print_text(line)


def aligned(rows: Iterable[Sequence[str]]) -> Iterator[str]:
    """Yield rows, header first, as aligned lines. Buffers at most `measured_count` rows."""
    rows = iter(rows)
    first = list(itertools.islice(rows, measured_count))
    widths = [max(map(width_of, column)) for column in zip(*first, strict=True)]
    for row in itertools.chain(first, rows):
        yield gap.join(map(padded, row, widths)).rstrip()


def padded(text: str, width: int) -> str:
    """Pad *text* with trailing spaces to *width* terminal columns."""
    return text + " " * (width - width_of(text))


def width_of(text: str) -> int:
    """Return the width of *text* in terminal columns."""
    if text.isascii():
        return len(text)
    return sum(
        0
        if unicodedata.combining(character)
        else 1 + (unicodedata.east_asian_width(character) in "WF")
        for character in text
    )


def clipped(text: str, width: int) -> str:
    """Truncate *text* to *width* columns, ending in an ellipsis if anything was cut."""
    if width_of(text) <= width:
        return text
    taken = itertools.accumulate(map(width_of, text))
    return text[: sum(reached < width for reached in taken)] + "…"


def terminal_width() -> int:
    """Return the width of standard output, or a huge number if it is not a terminal."""
    try:
        return os.get_terminal_size(1).columns or 80
    except OSError:
        return 1 << 30
