"""Writes and reads CSV whose cells stay text in a spreadsheet.

A cell that could become a number, a date or a formula is written as a formula of string constants,
such as ="007". Unlike a leading apostrophe, that leaves no trace when the spreadsheet saves the
file. The header is written in the same way, so it shows whether a file still has these formulas.
"""

import re

from regatta.cli.exits import CommandError
from regatta.cli.formats.encoding import readable

HEADER = '\ufeff"=""key""","=""value""","=""ttl_ms"""\r\n'.encode()  # Excel needs the mark
# Excel's limits. Lengths are in UTF-16 code units, of which a character has at most two.
rows_max, cell_length_max, formula_length_max, constant_length_max = 1 << 20, 32_767, 8192, 255

BOOLEANS = {
    *("true", "false", "wahr", "falsch", "vrai", "faux", "verdadero", "verdadeiro", "vero"),
    *("falso", "waar", "onwaar", "sant", "falskt", "sand", "falsk", "sann", "usann", "tosi"),
    *("epätosi", "prawda", "fałsz", "pravda", "nepravda", "igaz", "hamis", "doğru", "истина"),
    *("yanlış", "ложь"),  # noqa: RUF001, a Turkish letter
}
DIGIT = re.compile(r"\d")
LETTER = re.compile(r"[^\W\d_Ee]")  # other than that of an exponent
# What a date or a time can have any amount of: spaces, leading zeros and decimal places.
PADDING = re.compile(r"\s+|(?<!\d)0+|(?<=[.,])\d+")
MARKUP = "#*>|/`•"  # begins headings, lists and comments, but no formula
# Spreadsheets drop or change control characters, except for a line feed in text. If they split
# rows at semicolons, as in many locales, what follows one could begin a formula.
FRAGILE = re.compile(r"[\0-\t\v-\x1f]|[;\n](?:[^\S\n]|\")*+[=+@-]")
PART = re.compile(rf"([\0-\x1f])|([^\0-\x1f]{{1,{constant_length_max // 2}}})")
AFTER_SEMICOLON = re.compile(r"(?<=;)(?=[\s\"]*[=+@-])")
NAME = re.compile(r'"=""(\w+)"" *"')
TERM = re.compile(r'"([^"]*(?:""[^"]*)*)"|CHAR\(([12]?[0-9]|3[01])\)')


class TooLong(ValueError):
    """A spreadsheet cannot hold a key's value. The argument is the key."""


def row_of(key: bytes, value: bytes, ttl_ms: int) -> bytes:
    """Return the row for a key and a value that are text. Raises TooLong or CommandError."""
    text = value.decode()
    first, second = cell_of(key.decode()), cell_of(text)
    for what, cell in (("the key", first), ("the value of", second)):
        if (length := length_of(cell)) <= formula_length_max:
            continue
        if length_of(text) > cell_length_max:
            raise TooLong(key)
        if cell.startswith("="):
            raise CommandError(
                f"{what} {readable(key):.100} stays text in a spreadsheet only as a formula, which "
                f"would have {length:,} characters (12 for each line break or tab); Excel allows "
                f"{formula_length_max:,}",
                "The output is incomplete. Use --format=csv, and import its columns as text.",
            )
    cells = first, second, f'="{ttl_ms}"' if ttl_ms else ""
    quoted = (cell and '"' + cell.replace('"', '""') + '"' for cell in cells)
    return f"{','.join(quoted)}\r\n".encode()


def length_of(text: str) -> int:
    """Return the number of UTF-16 code units in a text."""
    return len(text) if text.isascii() else len(text.encode("utf-16-le")) // 2


def cell_of(text: str) -> str:
    """Return the content of a cell that a spreadsheet shows as *text*."""
    if not text or stays_text(text):
        return text
    terms = (
        f"CHAR({ord(control)})" if control else '"' + constant.replace('"', '""') + '"'
        for part in AFTER_SEMICOLON.split(text)
        for control, constant in PART.findall(part)
    )
    return "=" + "&".join(terms)


def stays_text(text: str) -> bool:
    """Return whether a spreadsheet takes a cell as it is."""
    if FRAGILE.search(text) or text.endswith("\n"):
        return False
    if text[0] in "{[<":
        return True
    if is_too_long_for_date(text):
        is_harmless = text[0].isdigit() or text[0] in MARKUP
        return text[0].isalpha() or (is_harmless and bool(LETTER.search(text)))
    return text[0].isalpha() and not DIGIT.search(text) and text.strip().lower() not in BOOLEANS


def is_too_long_for_date(text: str) -> bool:
    """Return whether a text is longer than any date or time, apart from its padding."""
    if len(text) <= constant_length_max:
        return False
    starts = text[: 2 * constant_length_max], text  # the first is quick, and usually enough
    return any(len(PADDING.sub(" ", start)) > constant_length_max for start in starts)


def plain_header(line: str) -> str | None:
    """Return a line such as HEADER without its formulas; None for other lines."""
    names = {name.lower() for name in NAME.findall(line)}
    return NAME.sub(r"\1", line) if names >= {"key", "value"} and NAME.match(line) else None


def text_of(cell: str) -> str:
    """Return the text for a result of cell_of(). Raises ValueError for another formula."""
    if not cell.startswith("="):
        return cell
    terms = list(TERM.finditer(cell))
    if not terms or cell != "=" + "&".join(term[0] for term in terms):
        raise ValueError("a cell has a formula that only a spreadsheet can evaluate")
    return "".join(chr(int(term[2])) if term[2] else term[1].replace('""', '"') for term in terms)
