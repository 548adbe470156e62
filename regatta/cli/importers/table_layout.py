"""Detects the separator, header and columns of a CSV file, or names the flag that is needed."""

import re
from collections.abc import Sequence
from itertools import islice
from typing import NamedTuple

from regatta.cli.formats.json_lines import to_json
from regatta.cli.importers.table_rows import (
    Dialect,
    LineReader,
    Malformed,
    Quoted,
    has_bare_quote,
    split,
)
from regatta.cli.importers.validation import KEY, TTL, VALUE, Ambiguous, ImportOptions, Refused

SEPARATORS = {"\t": "tab", ",": "comma", ";": "semicolon", "|": "bar"}
ALWAYS_QUOTED = ",;"  # programs that use other separators often do not escape quotes
SEPARATOR_LINE = re.compile(r'("?)sep=([^"])\1')  # Excel writes and honours this line
POSITION = re.compile(r"0*[1-9][0-9]{0,8}")
HELP = "`regatta help load` lists the formats; docs/importing.md shows how to export other stores."
head_lines_max = 50  # lines searched for the header, unless --header gives its line


class Layout(NamedTuple):
    """The layout of a CSV file."""

    separator: str
    key: int  # zero-based column index, like value
    value: int
    width: int  # cells in the header or, without a header, in the shortest of the first rows
    header: Sequence[str] = ()
    header_line: int = 0
    left: int | None = None  # the column with the remaining TTL
    pads_quotes: bool = False  # the header has a space between a separator and a quote


def find_layout(lines: LineReader, wanted: ImportOptions) -> Layout | None:
    """Consume the lines above the first record and return the layout; None for blank input.

    Raises ValueError.
    """
    separators = [wanted.separator] if wanted.separator else list(SEPARATORS)
    first = next(lines.ahead(), ("", ""))[0]
    if named := SEPARATOR_LINE.fullmatch(first):
        separators = [wanted.separator or named[2]]
        if wanted.header != 1:
            next(lines)
    names = wanted.columns or (KEY, VALUE)
    is_numbered = all(map(POSITION.fullmatch, names))
    spaces = " " if is_numbered else " \t"  # without a header, a tab between spaces is a record
    if not any(text.strip(spaces) for text, _ in lines.ahead()):
        return None
    while lines.count < wanted.header - 1:
        if next(lines, None) is None:
            break
    if wanted.header and next(lines.ahead(), None) is None:
        problem = f"line {wanted.header}: the input ends before this line"
        raise Refused(problem, "Set --header to the number of the line that names the columns.")
    head: list[str] = []
    for text, _ in islice(lines.ahead(), 1 if wanted.header else head_lines_max):
        head.append(text)
        found = [
            candidate
            for candidate in separators
            if has_names(cells_of(text, candidate, wanted), names)
        ]
        if is_numbered:  # numbers are column names only if too large for positions, like years
            last = max(map(int, names))
            found = [
                candidate for candidate in found if len(cells_of(text, candidate, wanted)) < last
            ]
        if len(found) > 1:
            raise two_separators(lines.count + len(head), found)
        if found:
            return with_header(lines, head, found[0], wanted)
    if is_numbered:
        return by_position(lines, separators, wanted)
    raise no_header(head, lines.count, separators, wanted)


def cells_of(text: str, separator: str, wanted: ImportOptions) -> list[str]:
    """Return the cells of a single line, which may be a title or only the start of a row."""
    dialect = Dialect(separator, wanted.quotes != "none", is_padded=True)
    try:
        return split((text, ""), iter([('"', "")]), dialect)[0]
    except Malformed:
        return text.split(separator)


def plain(name: str) -> str:
    """Normalize a column name for comparison."""
    return name.removeprefix("\ufeff").strip().lower()


def has_names(cells: list[str], names: Sequence[str]) -> bool:
    """Return whether a row contains all of *names*."""
    return set(map(plain, names)) <= set(map(plain, cells))


def with_header(
    lines: LineReader, head: list[str], separator: str, wanted: ImportOptions
) -> Layout:
    """Consume the lines through the header, the last line of *head*, and return the layout."""
    titles = islice(lines, len(head) - 1)
    above = [(lines.count, cells_of(text, separator, wanted)) for text, _ in titles]
    number = lines.count + 1
    layout = take_header(lines, separator, wanted)
    key, value = layout.key, layout.value
    for line, cells in above:
        if len(cells) > max(key, value) and cells[key].strip() and cells[value].strip():
            other = f" If there is no header, add --columns={key + 1},{value + 1}."
            raise Ambiguous(
                f"line {line}: this may be a title or a record, since the header is line {number}",
                f"Add --header={number} to skip the lines above the header."
                + ("" if wanted.is_whole_row else other),
            )
    return layout


def take_header(
    lines: LineReader, separator: str, wanted: ImportOptions, columns: tuple[int, int] | None = None
) -> Layout:
    """Consume the header and return the layout. *columns* are the key and value columns, if known.

    Raises Ambiguous.
    """
    first, number = next(lines), lines.count
    try:
        header, _ = split(first, lines, Dialect(separator, wanted.quotes != "none", True))
    except Malformed:
        raise malformed(number) from None
    names = wanted.columns or (KEY, VALUE)
    key, value = columns or (column_of(name, header, number) for name in names)
    left = column_of(TTL, header, number) if has_names(header, [TTL]) else None
    width = max(len(header), key + 1, value + 1)
    left = None if left in (key, value) else left
    if wanted.is_whole_row:  # a second column is needed to tell titles and headers from records
        others = (column for column, name in enumerate(header) if column != key and name.strip())
        value = next(others, key)
    return Layout(separator, key, value, width, header, number, left, f'{separator} "' in first[0])


def column_of(name: str, header: list[str], line: int) -> int:
    """Return the column with this name. Raises Ambiguous if there are two."""
    found = [column for column, cell in enumerate(header) if plain(cell) == plain(name)]
    if len(found) > 1:
        raise Ambiguous(
            f"line {line}: two columns are named {plain(name)}",
            f"Rename one, or select columns by number, as in --header={line} --columns=1,2.",
        )
    if not found:
        raise malformed(line)
    return found[0]


def by_position(lines: LineReader, separators: list[str], wanted: ImportOptions) -> Layout:
    """Return the layout of a table whose columns are given by number. Raises ValueError."""
    key, value = (int(name) - 1 for name in wanted.columns)
    needed, number = max(key, value, wanted.is_whole_row) + 1, lines.count + 1
    if wanted.is_whole_row and not wanted.header:
        problem = "--whole-row needs a header with the names of the columns"
        raise Refused(problem, "Give the key column by name, or add --header=LINE.")
    samples = {candidate: sample_of(lines, candidate, needed, wanted) for candidate in separators}
    if all(len(row) < needed for rows in samples.values() for row in rows):
        # A malformed row ends a sample. It may have enough cells, and is rejected when it is read.
        for candidate in separators:
            if lines.sample(Dialect(candidate, wanted.quotes != "none", wanted.spaces == "trim"))[
                1
            ]:
                samples[candidate] = lines.sample(Dialect(candidate, has_quotes=False))[0]
    separator = separators[0] if len(samples) == 1 else separator_of(samples, key, needed, number)
    widths = [len(row) for row in samples[separator] if len(row) >= needed]
    if not widths:
        raise too_few_cells(number, needed)
    if wanted.header:
        return take_header(lines, separator, wanted, (key, value))
    return Layout(separator, key, value, min(widths))


def sample_of(
    lines: LineReader, separator: str, needed: int, wanted: ImportOptions
) -> list[list[str]]:
    """Split the first rows at *separator*, treating quotes as data if only that works."""
    dialect = Dialect(separator, wanted.quotes != "none", wanted.spaces == "trim")
    rows, is_malformed = lines.sample(dialect)
    is_open = not wanted.quotes and separator not in ALWAYS_QUOTED
    if is_open and (is_malformed or any(len(row) < needed or has_bare_quote(row) for row in rows)):
        literal, _ = lines.sample(Dialect(separator, has_quotes=False))
        if all(len(row) >= needed for row in literal):
            return literal
    return rows


def separator_of(samples: dict[str, list[list[str]]], key: int, needed: int, line: int) -> str:
    """Return the only separator that fits the first rows. Raises ValueError."""
    share = {
        candidate: sum(len(row) >= needed for row in rows) / len(rows)
        for candidate, rows in samples.items()
        if rows
    }
    fitting = [candidate for candidate in share if share[candidate] == 1]
    # Reject a separator that splits JSON, or cells that are properly quoted for another separator.
    if any(not any(map(has_bare_quote, samples[candidate])) for candidate in fitting):
        fitting = [
            candidate for candidate in fitting if not any(map(cuts_quotes, samples[candidate]))
        ]
    fitting = [
        candidate for candidate in fitting if not any(map(cuts_json, samples[candidate]))
    ] or fitting
    if len(fitting) > 1:
        raise two_separators(line, fitting)
    best = fitting[0] if fitting else max(share, key=share.__getitem__, default="")
    if not share.get(best):
        raise too_few_cells(line, needed)
    # A title or a total must not hide the real separator, which would then end up in the keys.
    keys = [row[key] for row in samples[best] if len(row) > key and type(row[key]) is not Quoted]
    for candidate, part in share.items():
        if candidate != best and 0.5 < part < 1 and any(candidate in found for found in keys):
            raise two_separators(line, [best, candidate])
    return best


def cuts_quotes(row: list[str]) -> bool:
    """Return whether an opening and a closing quote ended up in different unquoted cells."""
    return sum(cell.count('"') % 2 for cell in row if type(cell) is not Quoted) > 1


def cuts_json(row: list[str]) -> bool:
    """Return whether a separator split a JSON object or array in an unquoted cell."""
    return any(
        type(cell) is not Quoted and opening in cell and closing not in cell and closing in row[-1]
        for cell in row[:-1]
        for opening, closing in (('{"', "}"), ('["', "]"))
    )


def divides_json(row: list[str], column: int) -> bool:
    """Return whether an unquoted cell begins a JSON object or array that a later cell ends."""
    cell = row[column]
    if type(cell) is Quoted or not cell.lstrip(" ").startswith(('{"', '["', "[{")):
        return False
    opening = cell.lstrip(" ")[0]
    closing = "}" if opening == "{" else "]"
    is_open = cell.count(opening) > cell.count(closing)
    return is_open and any(closing in later for later in row[column + 1 :])


def too_few_cells(line: int, needed: int) -> Refused:
    """Return the error for input whose first rows all lack the requested columns."""
    return Refused(
        f"line {line}: the rows have fewer than {needed} cells",
        "Check --columns, or set the separator with --separator. If quotes are data, add "
        "--quotes=none.",
    )


def two_separators(line: int, separators: list[str]) -> Ambiguous:
    """Return the error for input that several separators fit."""
    names = [SEPARATORS[candidate] for candidate in separators]
    return Ambiguous(
        f"line {line}: the cells may be separated by {'s or by '.join(names)}s",
        f"Add {' or '.join(f'--separator={name}' for name in names)}.",
    )


def malformed(line: int) -> Ambiguous:
    """Return the error for a quoted cell that is not closed properly."""
    return Ambiguous(
        f"line {line}: a cell has an unterminated quote, or text after its closing quote",
        "Double each quote inside a quoted cell. If quotes are data, add --quotes=none.",
    )


def no_header(head: list[str], above: int, separators: list[str], wanted: ImportOptions) -> Refused:
    """Return the error for input that has no header in the lines *head*."""
    index = next((index for index, text in enumerate(head) if text.strip()), 0)
    cells = max((cells_of(head[index], candidate, wanted) for candidate in separators), key=len)
    line, shown = above + index + 1, ", ".join(to_json(cell[:30]) for cell in cells[:8])
    if wanted.columns:
        return Refused(
            f"line {line}: no header has the columns {' and '.join(wanted.columns)}: {shown}"
            if not wanted.is_whole_row
            else f"line {line}: no header has the column {wanted.columns[0]}: {shown}",
            "Check the names in --columns. Use --separator and --header to locate the header.",
        )
    if len(cells) == 1:
        problem = "expected a JSON object or a CSV header with the columns key and value"
        return Refused(f"line {line}: {problem}: {shown}", HELP)
    names = [cell.strip() for cell in cells if cell.strip() and "," not in cell][:2]
    named = ",".join(names) if len(names) == 2 else "NAME,NAME"
    return Refused(
        f"line {line}: missing header with the columns key and value: {shown}",
        f"If this line is the header, name the columns, as in --columns='{named}'; if it is a "
        "record, add --columns=1,2. Output of `regatta dump TABLE` needs neither.",
    )
