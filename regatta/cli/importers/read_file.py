"""Reads key-value pairs from a file in any supported format."""

import re
from collections.abc import Iterable, Iterator
from itertools import islice
from typing import BinaryIO

from regatta.base.saved_text import NotText, UnmarkedText, chunks_of
from regatta.cli.formats._puts import Puts
from regatta.cli.importers._line_ends import count_line_ends
from regatta.cli.importers._seen_keys import SeenKeys
from regatta.cli.importers.file_types import content_of, is_parquet
from regatta.cli.importers.json_pairs import JsonPairs
from regatta.cli.importers.load_warnings import REPEATED, HasLine, Notes
from regatta.cli.importers.parquet_directory import PartDirectory
from regatta.cli.importers.parquet_file import directory_pairs, parquet_pairs
from regatta.cli.importers.table_layout import POSITION
from regatta.cli.importers.table_pairs import TablePairs
from regatta.cli.importers.text_stream import Text
from regatta.cli.importers.validation import ImportOptions, Records, Refused

Source = BinaryIO | PartDirectory

blank = " \t\r\n\ufeff\x1e"
OBJECTS = re.compile(r"\[?\s*\{")
remembered_max = 1 << 21  # keys checked for duplicates; they take 32 MB
NOT_UTF_8 = (
    "In Excel, choose CSV UTF-8. Or specify the encoding, as in --encoding=cp1252. For redis-cli "
    "output, use --format=redis."
)
ZERO_BYTES = "Or add --encoding=utf-16-le; if the zero bytes are data, add --encoding=utf-8."


class Pairs:
    """Yields the key-value pairs in a file. Raises ValueError with the problem and its location."""

    def __init__(self, file: Source, wanted: ImportOptions, notes: Notes) -> None:
        self._file, self._wanted, self._notes = file, wanted, notes
        self._found: HasLine | None = None

    @property
    def line(self) -> int:
        """The line number of the most recent record, or of the first of the most recent Puts."""
        return self._found.line if self._found else 0

    def __iter__(self) -> Iterator[Records]:
        wanted = self._wanted
        if isinstance(self._file, PartDirectory):
            self._found = parts = directory_pairs(self._file, wanted, self._notes)
            yield from parts
            return
        errors = "surrogateescape" if wanted.form == "redis" else "strict"
        content = content_of(self._file, wanted)
        if is_parquet(content.head, wanted):
            with parquet_pairs(self._file, content, wanted, self._notes) as rows:
                self._found = rows
                yield from rows
            return
        chunks = chunks_of(
            content, errors, encoding=wanted.encoding, keep_line_ends=True, count=count_line_ends
        )
        text = Text(explained(chunks))
        while (begin := text.held.strip(blank)) in ("", "[") and text.more():
            pass
        if wanted.is_table or not (wanted.form or begin.startswith(("{", "["))):
            self._found = table = TablePairs(text, wanted, self._notes)
            yield from table
            return
        self._found = json = JsonPairs(text, wanted, self._notes)
        pairs = iter(json)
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


def explained(chunks: Iterator[str]) -> Iterator[str]:
    """Pass chunks through, converting decoding errors to Refused with a remedy."""
    try:
        yield from chunks
    except NotText as error:
        raise Refused(
            str(error), ZERO_BYTES if isinstance(error, UnmarkedText) else NOT_UTF_8
        ) from None


def in_lists(pairs: Iterable[Records]) -> Iterator[Puts]:
    """Yield all records as Puts."""
    for found in pairs:
        if isinstance(found, Puts):
            yield found
        else:
            puts = Puts()
            puts.add(*found)
            yield puts


def compared(pairs: Pairs, notes: Notes) -> Iterator[Puts]:
    """Yield all records as Puts, counting duplicate keys."""
    seen = SeenKeys(remembered_max)
    unchecked = f"Only the first {remembered_max:,} keys were checked for duplicates."
    for puts in in_lists(pairs):
        count, first = seen.add(puts)
        if count:
            notes.count(REPEATED, pairs, count, puts.lines_before(first))
        if seen.may_miss:
            notes.say(unchecked)
        yield puts
