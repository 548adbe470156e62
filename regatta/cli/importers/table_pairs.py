"""Reads key-value pairs from CSV with any separator, as written by spreadsheets and databases."""

import csv
import re
from collections.abc import Iterator
from itertools import islice

from regatta.base.saved_text import BYTE_ORDER_MARKS
from regatta.cli.formats._puts import Puts
from regatta.cli.formats.json_lines import to_json
from regatta.cli.formats.spreadsheet_cells import plain_header, text_of
from regatta.cli.importers._csv_scanner import CsvScanner
from regatta.cli.importers.load_warnings import SHORTENED, Notes
from regatta.cli.importers.table_layout import (
    ALWAYS_QUOTED,
    SEPARATORS,
    Layout,
    cells_of,
    divides_json,
    find_layout,
    head_lines_max,
    malformed,
    plain,
)
from regatta.cli.importers.table_rows import (
    Dialect,
    Line,
    LineReader,
    Malformed,
    Quoted,
    has_bare_quote,
    is_empty,
    split,
)
from regatta.cli.importers.text_stream import Text
from regatta.cli.importers.validation import (
    KEY,
    VALUE,
    Ambiguous,
    ImportOptions,
    Pair,
    Records,
    Refused,
    check,
    encoded,
    time_left,
)
from regatta.cli.importers.whole_rows import as_object, as_string, labels_of
from regatta.cli.output.text import counted

# What a spreadsheet displays instead of a full value: a rounded number, ### or an error.
NOT_WHOLE = re.compile(
    r"-?\d([.,]\d+)?E[+-]?\d{2,}|#{3,}|#(REF!|N/A|NAME\?|VALUE!|DIV/0!|NULL!|NUM!)"
)
ESCAPE = re.compile(r"\\[\\tnrN]")  # as in the tab-separated output of PostgreSQL and MySQL
RULE = re.compile(r" *:?-+:? *")  # a cell of the delimiter row below a Markdown table's header
MARK = "\ufeff"
END_NAMES = {"\n": "LF", "\r\n": "CR LF", "\r": "CR"}
MIXED_ENDS = "Rows whose line ending differs from the first line's (--line-end can make it data)"
EMPTY_CELLS = "Rows with empty cells after the last column, which are ignored"
EXTRA_CELLS = "Rows with extra cells after the last column, which are ignored"
JOINED = "Repeated headers of concatenated files, which are skipped"
LIKE_HEADER = "Rows that look like a header but are stored as data"
LIKE_RULE = "Rows that look like a Markdown delimiter row but are stored as data"
ESCAPES = r"Rows with backslash escapes such as \n, which are stored as written"
FORMULAS = 'The input is a dump for spreadsheets: ="007" is read as 007.'
CTRL_Z = "The last row ends with Ctrl-Z, which is read as data."
QUOTES = "Add --quotes=csv if quotes enclose cells, or --quotes=none if they are data."
SPACES = "Add --spaces=trim to remove the spaces around cells, or --spaces=keep to store them."
DIVIDED = (
    "Quote that cell and double the quotes inside it, or separate cells with tabs. "
    "--quotes=none --drop-extra-cells stores only its first part."
)
EXTRA = (
    "Quote any cell that contains the separator, or add --drop-extra-cells to ignore the extra "
    "cells."
)


class TablePairs:
    """Yields the key-value pairs in CSV text. Raises ValueError with the line number."""

    def __init__(self, text: Text, wanted: ImportOptions, notes: Notes) -> None:
        self._lines = LineReader(text.lines(wanted.line_end or "any"))
        self._text, self._wanted, self._notes = text, wanted, notes
        self._body: Body | None = None

    @property
    def line(self) -> int:
        """The line number of the most recent record."""
        return self._body.line if self._body else 0

    def __iter__(self) -> Iterator[Records]:
        first_end = next(self._lines.ahead(), ("", ""))[1]
        above = max(self._wanted.header - 1, 0)
        if above < head_lines_max and (header := self._header_of_dump(above)):
            self._lines.replace_ahead(above, header)
            self._wanted = for_formulas(self._wanted)
            self._notes.say(FORMULAS)
        if layout := find_layout(self._lines, self._wanted):
            self._notes.say(described(layout, self._lines.count, self._wanted))
            end = first_end if self._lines.count else ""
            self._body = Body(self._lines, layout, end, self._wanted, self._notes)
            yield from self._body.records(self._text)

    def _header_of_dump(self, above: int) -> str | None:
        """Return the header below some lines, if it is that of a dump for spreadsheets."""
        text, _ = next(islice(self._lines.ahead(), above, None), ("", ""))
        return plain_header(text.removeprefix(MARK))


class Body:
    """Yields the pairs below the header, and checks each row against the detected format."""

    def __init__(
        self, lines: LineReader, layout: Layout, end: str, wanted: ImportOptions, notes: Notes
    ) -> None:
        """*end* is the line ending of the preceding lines, or empty if there are none."""
        self._lines, self._layout, self._wanted, self._notes = lines, layout, wanted, notes
        self.line = 0  # the line on which the most recent row begins
        self._end = end
        self._needed = max(layout.key, layout.value) + 1
        header = layout.header
        self._labels: list[str] = []
        if wanted.is_whole_row:
            self._labels = labels_of([name.removeprefix(MARK).strip() for name in header])
            self._labels += [""] * (layout.width - len(header))
            named = [column for column, label in enumerate(self._labels) if label]
            if not named:
                raise ValueError(f"line {layout.header_line}: the header has no names")
            self._needed = max(self._needed, named[-1] + 1)
        names = [header[column] for column in (layout.key, layout.value) if column < len(header)]
        self._names = [name.strip().lower() for name in names] or [KEY, VALUE]
        # Spaces around cells are data, unless a flag or a padded header suggests otherwise.
        is_padded = any(type(name) is not Quoted and name != name.strip(" ") for name in names)
        self._spaces = wanted.spaces or ("" if is_padded or layout.pads_quotes else "keep")
        self._is_spaced = all(type(name) is Quoted or has_one_space(name) for name in header[1:])
        self._had_space: bool | None = None
        is_csv = layout.separator in ALWAYS_QUOTED or any(type(title) is Quoted for title in header)
        self._quotes = wanted.quotes or ("csv" if is_csv else "")  # empty while it is undecided
        self._are_quotes_guessed = not self._quotes
        self._is_markdown = False
        self._same_until = 0  # up to this line, quotes make no difference to the pairs
        self._dialect = Dialect(layout.separator, self._quotes != "none", self._spaces != "keep")
        # The csv module is faster, and usable when it does not matter which cells were quoted.
        self._is_standard = (self._quotes, self._spaces, wanted.line_end) == ("csv", "keep", "")
        self._standard = csv.reader([], delimiter=layout.separator, strict=True).dialect
        self._scanner: CsvScanner | None = None
        self._scanned_as = "", ""  # the line ending and the quoting for which it was made

    def records(self, text: Text) -> Iterator[Records]:
        """Yield the records; *text* is the source of the lines."""
        lines = self._lines
        below_header = lines.count + 1 if self._layout.header else 0
        for line in lines:
            self.line = lines.count
            row = self._row(line)
            if is_empty(row):
                continue
            if self._wanted.has_formulas:
                yield self._pair(self._evaluated(row))
                continue
            if self.line == below_header and self._is_rule(row):
                self._is_markdown = True
                self._notes.say(f"Line {self.line} is a Markdown delimiter row and is skipped.")
                continue
            if self._names[0] in line[0].lower():
                self._check_for_header(row)
            yield self._pair(row)
            if not lines.is_ahead:
                yield from self._scanned(text)

    def _evaluated(self, row: list[str]) -> list[str]:
        """Return the text of each cell of a dump for spreadsheets. Raises Refused."""
        try:
            return [Quoted(text_of(cell)) for cell in row]
        except ValueError as error:
            remedy = "Open the file in a spreadsheet, and save it as CSV UTF-8."
            raise Refused(f"line {self.line}: {error}", remedy) from None

    def _scanned(self, text: Text) -> Iterator[Puts]:
        """Yield the next records, as far as the scanner can convert them."""
        if self._scanned_as != (self._end, self._quotes):
            self._scanned_as, self._scanner = (self._end, self._quotes), self._new_scanner()
        if scanner := self._scanner:
            scanner.may_warn = self._notes.has_counted(ESCAPES)
            while puts := scanner.scan(text):
                self.line = self._lines.count + 1
                self._lines.count += scanner.line_count
                self._notes.count(ESCAPES, self, scanner.warning_count)
                yield puts

    def _new_scanner(self) -> CsvScanner | None:
        """Return a scanner for the format as it is known so far; None if it is unusual."""
        layout = self._layout
        if self._wanted.line_end or self._spaces != "keep" or self._is_markdown or layout.width < 2:
            return None
        if not "\0" < layout.separator < "\x80" or any(
            name.startswith(MARK) for name in self._names
        ):
            return None
        return CsvScanner(
            layout,
            self._names,
            self._end,
            quotes=self._quotes,
            allows_bare_quotes=self._quotes == "none" or not self._are_quotes_guessed,
            labels=self._labels,
        )

    def _is_rule(self, row: list[str]) -> bool:
        """Return whether a row looks like `|---|:-:|` or `---|---`; `-|-` is a record."""
        if self._layout.separator != "|" or any(type(cell) is Quoted for cell in row):
            return False
        if not (row[0].strip(" ") or row[-1].strip(" ")):
            return len(row) > 2 and all(map(RULE.fullmatch, row[1:-1]))
        return len(row) > 1 and all(RULE.fullmatch(cell) and "---" in cell for cell in row)

    def _check_for_header(self, row: list[str]) -> None:
        """Handle a row that looks like a header with a different column order. Raises Ambiguous."""
        layout, cells = self._layout, list(map(plain, row))
        if not set(self._names) <= set(cells):
            return
        if [*cells[layout.key :][:1], *cells[layout.value :][:1]] == self._names:
            return  # the rows below it are read correctly
        if layout.header and not self._wanted.header:
            raise Ambiguous(
                f"line {self.line}: this may be a record, or the header of another file whose "
                "columns are in a different order",
                f"Load the files separately. If it is a record, add --header={layout.header_line}.",
            )
        self._notes.count(LIKE_HEADER, self)

    def _row(self, line: Line) -> list[str]:
        """Return the cells of the row that begins with *line*."""
        if line[0].startswith(MARK):
            line = self._without_mark(line[0]), line[1]
        has_quote = '"' in line[0]
        if has_quote and not self._quotes and self.line > self._same_until:
            self._lines.put_back(line)
            self._decide_quotes()
            next(self._lines)
        row, end = self._split(line)
        if has_quote and self._are_quotes_guessed and self._quotes == "csv" and has_bare_quote(row):
            problem = "this row has a quote in an unquoted cell, but other cells are quoted"
            raise Ambiguous(f"line {self.line}: {problem}", QUOTES)
        if end != self._end:
            self._check_end(end, row)
        return row

    def _split(self, line: Line) -> tuple[list[str], str]:
        """Return the cells of a row and its line ending. Raises Ambiguous."""
        text, end = line
        if self._is_standard and end and '"' in text:
            try:
                return next(csv.reader([text], self._standard)), end
            except csv.Error:
                pass  # the row spans several lines, has a very long cell, or is malformed
        try:
            return split(line, self._lines, self._dialect)
        except Malformed:
            self._check_json(text.split(self._layout.separator))
            raise malformed(self.line) from None

    def _check_json(self, row: list[str]) -> None:
        """Raise Ambiguous if the separator split JSON in the key or the value."""
        columns = (column for column in (self._layout.key, self._layout.value) if column < len(row))
        if not self._wanted.drops_extra_cells and any(
            divides_json(row, column) for column in columns
        ):
            problem = "the separator splits what appears to be JSON in an unquoted cell"
            raise Ambiguous(f"line {self.line}: {problem}", DIVIDED)

    def _without_mark(self, text: str) -> str:
        """Return the text to parse for a line that begins with a byte-order mark."""
        encoding = self._wanted.encoding
        if encoding and encoding not in BYTE_ORDER_MARKS.values():
            return text
        if cells_of(text[1:], self._layout.separator, self._wanted) == self._layout.header:
            self._notes.count(JOINED, self)
            return ""
        if encoding or not text[1:]:
            return text[1:]
        raise Ambiguous(
            f"line {self.line}: this row begins with a byte-order mark, as in concatenated files",
            "Add --encoding=utf-8-sig to remove such marks, or --encoding=utf-8 to store them; "
            "for UTF-16, --encoding=utf-16 or --encoding=utf-16-le.",
        )

    def _decide_quotes(self) -> None:
        """Decide from the next rows whether quotes enclose cells. Raises Ambiguous."""
        as_data = self._dialect._replace(has_quotes=False)
        quoted, is_malformed = self._lines.sample(self._dialect)
        literal, _ = self._lines.sample(as_data)
        is_csv = not is_malformed and not any(map(has_bare_quote, quoted))
        if not all(map(self._fits, literal)):
            has_quoted = any(type(cell) is Quoted for row in quoted for cell in row)
            self._quotes = "csv" if has_quoted else "none"
        elif not is_csv or not all(map(self._fits, quoted)):
            self._quotes = "none"
        elif self._parts_of(quoted) == self._parts_of(literal):
            self._same_until = self.line + len(literal) - 1
            return
        else:
            problem = "cannot determine whether quotes enclose cells or are data"
            raise Ambiguous(f"line {self.line}: {problem}", QUOTES)
        if self._quotes == "none":
            self._dialect = as_data
            self._notes.say("Quotes are read as data, as with --quotes=none.")
        else:
            self._notes.say("Quotes enclose cells, as with --quotes=csv.")

    def _fits(self, row: list[str]) -> bool:
        """Return whether a row has an acceptable number of cells."""
        is_too_long = any(row[self._layout.width :]) and not self._wanted.drops_extra_cells
        return len(row) >= self._needed and not is_too_long

    def _parts_of(self, rows: list[list[str]]) -> list[tuple[str, ...]]:
        if self._labels:
            return list(map(tuple, rows))
        return [(row[self._layout.key], row[self._layout.value]) for row in rows]

    def _check_end(self, end: str, row: list[str]) -> None:
        """Handle a row that ends differently from the first. Raises Ambiguous for a stray CR."""
        if not end:
            if row[-1].endswith("\x1a") and type(row[-1]) is not Quoted:
                self._notes.say(CTRL_Z)
        elif self._wanted.line_end or (end != "\r" and is_empty(row)):
            return
        elif not self._end:
            self._end = end
        elif "\r" in (end, self._end):
            usual = END_NAMES[self._end if end == "\r" else end].replace(" ", "").lower()
            raise Ambiguous(
                f"line {self.line}: this row ends with {END_NAMES[end]}, but the first ends with "
                f"{END_NAMES[self._end]}",
                f"Add --line-end={usual} if a lone CR is data, or --line-end=any if it ends rows.",
            )
        else:
            self._notes.count(MIXED_ENDS, self)

    def _pair(self, row: list[str]) -> Pair:
        layout = self._layout
        if len(row) != layout.width:
            self._check_width(row)
        key, value = row[layout.key], row[layout.value]
        if not layout.header and len(row) > 2:  # without a header, split JSON would go unnoticed
            self._check_json(row)
        if layout.separator == "|":
            self._check_markdown(key, value)
        if self._spaces != "keep":
            key, value = self._trimmed(key, layout.key), self._trimmed(value, layout.value)
        stored = self._cells(row) if self._labels else (value, key)
        if any(map(NOT_WHOLE.fullmatch, stored)):
            self._notes.count(SHORTENED, self)
        if key.lower() == self._names[0] and value.lower() == self._names[-1]:
            self._notes.count(LIKE_HEADER, self)
        if layout.separator == "\t" and any(map(ESCAPE.search, stored)):
            self._notes.count(ESCAPES, self)
        if self._labels:
            value = as_object(self._labels, map(as_string, stored))
        left = "" if layout.left is None else "".join(row[layout.left : layout.left + 1]).strip()
        try:
            pair = encoded(key), encoded(value), time_left(left)
            check(pair)
        except ValueError as error:
            if not key:  # a wrong separator or quoting mode can cause an empty key
                raise self._refusal(str(error), "Complete the row or remove it.") from None
            raise ValueError(f"line {self.line}: {error}") from None
        return pair

    def _cells(self, row: list[str]) -> list[str]:
        """Return the cells of a whole row, with empty ones for the columns that have no name."""
        cells = [cell if label else "" for label, cell in zip(self._labels, row, strict=False)]
        if self._spaces == "keep":
            return cells
        return [self._trimmed(cell, column) for column, cell in enumerate(cells)]

    def _check_markdown(self, key: str, value: str) -> None:
        """Count a delimiter row stored as data. Raises Refused for a Markdown-escaped bar."""
        if RULE.fullmatch(key) and RULE.fullmatch(value):
            self._notes.count(LIKE_RULE, self)
        if self._is_markdown and (key.endswith("\\") or value.endswith("\\")):
            problem = r"a cell of this Markdown table contains \|, and escapes are not supported"
            raise Refused(f"line {self.line}: {problem}", "Convert the table to CSV.")

    def _check_width(self, row: list[str]) -> None:
        """Handle a row with more or fewer cells than the table has columns. Raises Refused."""
        layout, cells = self._layout, counted(len(row), "cell")
        extra = row[layout.width :]
        if self._spaces == "trim":
            extra = [cell.strip(" ") for cell in extra]
        if len(row) < self._needed:
            raise self._refusal(
                f"this row has {cells}, but {self._needed} are required: {to_json(row[0][:40])}",
                "Complete the row or remove it.",
            )
        if self._wanted.drops_extra_cells:
            if any(extra):
                self._notes.count(EXTRA_CELLS, self)
        elif any(extra):
            number, cell = next(
                numbered for numbered in enumerate(extra, layout.width + 1) if numbered[1]
            )
            limit = "the header" if layout.header else f"the {layout.width} cells of other rows"
            raise self._refusal(f"cell {number} is beyond {limit}: {to_json(cell[:40])}", EXTRA)
        elif extra:
            self._notes.count(EMPTY_CELLS, self)
        elif not layout.header:
            problem = f"this row has {cells}, but the rows above have {layout.width}"
            raise Ambiguous(f"line {self.line}: {problem}", EXTRA)

    def _refusal(self, problem: str, remedy: str) -> Refused:
        """Return the error for an invalid row, which may mean that the format was misdetected."""
        hints = []
        if not (self._wanted.separator or self._layout.header):
            hints.append("Use --separator to set the cell separator.")
        if self._are_quotes_guessed and self._quotes:
            hints.append(QUOTES)
        kind = Ambiguous if hints else Refused
        return kind(f"line {self.line}: {problem}", " ".join([remedy, *hints]))

    def _trimmed(self, cell: str, column: int) -> str:
        """Return a cell without its padding. Raises Ambiguous if spaces may be data.

        Without a flag, the only padding is one space after every separator, as in the header.
        """
        if type(cell) is Quoted or not cell:
            return cell
        if self._spaces == "trim":
            return cell.strip(" ")
        if self._is_spaced and column and not cell.startswith("  "):
            has_space = cell[0] == " "
            if self._had_space is None and has_space:
                self._notes.say("The space after each separator is removed.")
            if self._had_space in (None, has_space):
                self._had_space = has_space
                return cell.removeprefix(" ")
        elif cell == cell.strip(" "):
            return cell
        problem = f"spaces may be padding, as in the header, or data: {to_json(cell[:40])}"
        raise Ambiguous(f"line {self.line}: {problem}", SPACES)


def for_formulas(wanted: ImportOptions) -> ImportOptions:
    """Return the options for a dump for spreadsheets. Raises Refused if flags contradict it."""
    if wanted.quotes == "none":
        raise Refused("the input is a dump for spreadsheets, with quoted cells", "Omit --quotes.")
    return wanted._replace(header=wanted.header or 1, quotes="csv", has_formulas=True)


def has_one_space(name: str) -> bool:
    """Return whether a column name has one leading space and no trailing space."""
    return name == f" {name.strip()}"


def described(layout: Layout, lines_above: int, wanted: ImportOptions) -> str:
    """Return a note that describes the detected layout and the ignored columns."""
    name = SEPARATORS.get(layout.separator)
    said = [f"Reading a table separated by {f'{name}s' if name else to_json(layout.separator)}"]
    unused = [
        column
        for column in range(layout.width)
        if column not in (layout.key, layout.value, layout.left)
    ]
    if layout.header:
        said.append(f"the header is line {layout.header_line}")
    else:
        said.append(f"no header{', starting at line 2' if lines_above else ''}")
    names = [cell.strip() for cell in layout.header]
    names += [""] * (layout.width - len(names))
    if wanted.is_whole_row:
        unused = [column for column in unused if not names[column]]
    others = [to_json(names[index]) if names[index] else f"column {index + 1}" for index in unused]
    if others:
        said.append(f"ignored: {', '.join(others):.200}")
    return "; ".join(said) + "."
