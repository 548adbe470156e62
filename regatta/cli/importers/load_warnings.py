"""What a reader of a file must be told, though all of it could be read."""

from collections.abc import Iterator
from typing import Protocol

REPEATED = "Keys that are there again, whose last value counts"
AS_JSON = "Values that are no text in quotes, and are stored as written"
SHORTENED = "Cells that a spreadsheet has shortened or couldn't fill, such as 1.2E+15 and #REF!"


class HasLine(Protocol):
    """Reads a text."""

    @property
    def line(self) -> int:
        """The line of what was read last."""


class Notes:
    """Keeps facts, and counts what is alike."""

    def __init__(self) -> None:
        self._facts: dict[str, None] = {}
        self._counts: dict[str, tuple[int, int]] = {}  # and the line of the first

    def say(self, fact: str) -> None:
        """Keep a sentence, which is told once."""
        self._facts[fact] = None

    def count(self, what: str, place: HasLine) -> None:
        """Count one more of this. The line is read only for the first: it takes time to find."""
        count, first = self._counts.get(what) or (0, place.line)
        self._counts[what] = count + 1, first

    def lines(self) -> Iterator[str]:
        """Yield a line for each."""
        yield from self._facts
        for what, (count, first) in self._counts.items():
            yield f"{what}: {count:,}, the first in line {first:,}."
