"""Reads key-value pairs from a file in any supported format."""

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
remembered_max = 1 << 21  # keys checked for duplicates; they take about 150 MB
NOT_UTF_8 = (
    "In Excel, choose CSV UTF-8. Or specify the encoding, as in --encoding=cp1252. For redis-cli "
    "output, use --format=redis."
)
ZERO_BYTES = "Or add --encoding=utf-16-le; if the zero bytes are data, add --encoding=utf-8."


class Pairs:
    """Yields the key-value pairs in a file. Raises ValueError with the problem and its location."""

    def __init__(self, file: BinaryIO, wanted: ImportOptions, notes: Notes) -> None:
        self._file, self._wanted, self._notes = file, wanted, notes
        self._found: JsonPairs | TablePairs | None = None

    @property
    def line(self) -> int:
        """The line number of the most recent record."""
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
            # A valid JSON object is not a CSV row, unless columns are given by number.
            is_object = isinstance(error, Refused) and OBJECTS.match(begin)
            is_numbered = any(map(POSITION.fullmatch, wanted.columns))
            if wanted.form or (is_object and not is_numbered) or getattr(error, "remedy", ""):
                raise
            raise Refused(str(error), "If this is a CSV file, add --format=csv.") from None
        yield from pairs


def explained(pieces: Iterator[str]) -> Iterator[str]:
    """Pass chunks through, converting decoding errors to Refused with a remedy."""
    try:
        yield from pieces
    except NotText as error:
        raise Refused(str(error), ZERO_BYTES if str(error) == UNMARKED else NOT_UTF_8) from None


def compared(pairs: Pairs, notes: Notes) -> Iterator[Pair]:
    """Pass key-value pairs through, counting duplicate keys."""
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
            notes.say(f"Only the first {remembered_max:,} keys were checked for duplicates.")
        yield pair
