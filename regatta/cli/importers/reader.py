"""Reads pairs from any file that has some."""

import re
from collections.abc import Iterator
from itertools import islice
from typing import BinaryIO

from regatta.base.saved_text import UNMARKED, NotText, pieces_of
from regatta.cli.importers.file_types import content_of
from regatta.cli.importers.json_pairs import JsonPairs
from regatta.cli.importers.load_warnings import REPEATED, Notes
from regatta.cli.importers.table_layout import POSITION
from regatta.cli.importers.table_pairs import TablePairs
from regatta.cli.importers.text_stream import Text
from regatta.cli.importers.validation import ImportOptions, Pair, Refused

blank = " \t\r\n\ufeff\x1e"
OBJECTS = re.compile(r"\[?\s*\{")
remembered_max = 1 << 21  # keys, which take some 150 MB
NOT_UTF_8 = (
    "Excel calls that CSV UTF-8. Or name the encoding, as with --encoding=cp1252. The output of "
    "redis-cli needs --format=redis."
)
ZERO_BYTES = "Or add --encoding=utf-16-le; if the zero bytes are data, add --encoding=utf-8."


class Pairs:
    """Yields the pairs of a file. Raises ValueError, which says what is wrong and where."""

    def __init__(self, file: BinaryIO, wanted: ImportOptions, notes: Notes) -> None:
        self._file, self._wanted, self._notes = file, wanted, notes
        self._found: JsonPairs | TablePairs | None = None

    @property
    def line(self) -> int:
        """The line of the pair that came last."""
        return self._found.line if self._found else 0

    def __iter__(self) -> Iterator[Pair]:
        wanted = self._wanted
        errors = "surrogateescape" if wanted.form == "redis" else "strict"
        content = content_of(self._file, wanted)
        pieces = pieces_of(content, errors, encoding=wanted.encoding, keep_line_ends=True)
        text = Text(explained(pieces))
        while (begin := text.held.strip(blank)) in ("", "[") and text.more():
            pass
        if wanted.is_table or not (wanted.form or begin.startswith(("{", "["))):
            self._found = TablePairs(text, wanted, self._notes)
            yield from self._found
            return
        self._found = JsonPairs(text, wanted, self._notes)
        pairs = iter(self._found)
        try:
            yield from islice(pairs, 1)
        except ValueError as error:
            # An object that could be parsed is no row, unless columns are given by number.
            is_object = isinstance(error, Refused) and OBJECTS.match(begin)
            is_numbered = any(map(POSITION.fullmatch, wanted.columns))
            if wanted.form or (is_object and not is_numbered) or getattr(error, "remedy", ""):
                raise
            raise Refused(str(error), "If this is a table, add --format=csv.") from None
        yield from pairs


def explained(pieces: Iterator[str]) -> Iterator[str]:
    """Yield the same pieces. Raises Refused, with what to do, for what is no text."""
    try:
        yield from pieces
    except NotText as error:
        raise Refused(str(error), ZERO_BYTES if str(error) == UNMARKED else NOT_UTF_8) from None


def compared(pairs: Pairs, notes: Notes) -> Iterator[Pair]:
    """Yield the same pairs, and note which keys were there before."""
    seen: set[int] | None = set()
    last, is_sorted = b"", True
    for pair in pairs:
        key = pair[0]
        if seen is not None:
            count = len(seen)
            seen.add(hash(key))
            if len(seen) == count:
                notes.count(REPEATED, pairs)
            if count == remembered_max:
                seen = None
        is_sorted = is_sorted and key > last
        last = key
        if seen is None and not is_sorted:
            notes.say(f"Only the first {remembered_max:,} keys were compared with each other.")
        yield pair
