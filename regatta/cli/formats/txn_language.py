"""Parses the input of `regatta txn`: one comparison or operation per line.

    if KEY == VALUE        also !=, < and >
    if exists KEY
    if revision KEY == N   revision of the last write, 0 if the key is absent; also !=, < and >
    then put KEY VALUE     runs atomically if every comparison is true
    else get KEY           runs otherwise; `del KEY` is the third operation

Words that contain spaces are quoted. Double quotes support the backslash escapes of the escaped
form; single quotes are literal. The typographic quotes that editors substitute are accepted, too.

A line that is invalid under these rules is parsed as in version 0.6, where only straight double
quotes are special. For example, `then put decade '90s` stores the apostrophe.
"""

import re
from collections.abc import Iterable, Iterator
from typing import NamedTuple

from regatta.cli.formats.encoding import DOUBLE_QUOTES, SINGLE_QUOTES, Decode, from_text, unescape
from regatta.cli.formats.grouped_digits import ungrouped

WORD = re.compile(
    rf"""\s*(?:
        "((?:[^"\\]|\\.)*)"
        | [{DOUBLE_QUOTES}]((?:[^"{DOUBLE_QUOTES}\\]|\\.)*)["{DOUBLE_QUOTES}]
        | '([^']*)'
        | [{SINGLE_QUOTES}]([^'{SINGLE_QUOTES}]*)['{SINGLE_QUOTES}]
        | ([^\s"'{DOUBLE_QUOTES}{SINGLE_QUOTES}][^\s{DOUBLE_QUOTES}]*)
    )(?=\s|$)""",
    re.VERBOSE,
)
PLAIN_WORD = re.compile(r'\s*(?:"((?:[^"\\]|\\.)*)"(?=\s|$)|([^\s"]\S*))')  # as in version 0.6
UNCLOSED = "unterminated quote, or missing space after it"


def unspaced(text: str) -> bytes:
    """Decode a word in typographic quotes, removing the inner spaces of French quotes."""
    return unescape(text.strip("\xa0\u202f"))


READ_BY = (unescape, unspaced, from_text, from_text, None)  # per group of WORD; None if unquoted
Word = tuple[str, Decode | None]
COMPARISONS = ("==", "!=", "<", ">")
EXISTS = "exists"
REVISION = "revision"
OPERATIONS = {"put": 2, "get": 1, "del": 1}  # operation -> number of arguments


class Comparison(NamedTuple):
    """A condition on a key; *how* is one of COMPARISONS, or EXISTS."""

    key: bytes
    how: str
    value: bytes = b""
    revision: int | None = None  # if set, compared instead of the value


class Operation(NamedTuple):
    """An operation on a key; *name* is one of OPERATIONS."""

    name: str
    key: bytes
    value: bytes = b""


class Txn(NamedTuple):
    """A parsed transaction."""

    comparisons: list[Comparison]
    then: list[Operation]
    otherwise: list[Operation]


def parse(lines: Iterable[str], decode: Decode) -> Txn:
    """Parse a transaction; *decode* decodes unquoted words.

    Raises ValueError with the line number.
    """
    found = Txn([], [], [])
    for number, line in enumerate(lines, 1):
        try:
            parse_line(line, decode, found)
        except ValueError as error:
            raise ValueError(f"line {number}: {error}") from None
    if not found.then and not found.otherwise:
        raise ValueError(
            "the transaction has no operations: add a line such as `then put KEY VALUE`"
        )
    return found


def parse_line(line: str, decode: Decode, found: Txn) -> None:
    """Parse a line and add it to *found*. Raises ValueError."""
    if line.lstrip().startswith("#"):
        return
    try:
        add_line(list(words(line)), decode, found)
    except ValueError as error:
        try:
            plain = list(plain_words(line))
            if not plain[0][0].startswith("#"):
                add_line(plain, decode, found)
        except ValueError:
            raise error from None


def add_line(plain: list[Word], decode: Decode, found: Txn) -> None:
    """Add a tokenised line to *found*. Raises ValueError and leaves *found* unchanged."""
    if not plain:
        return
    first = plain.pop(0)[0]
    if first == "if":
        found.comparisons.append(comparison(plain, decode))
    elif first == "then":
        found.then.append(operation(plain, decode))
    elif first == "else":
        found.otherwise.append(operation(plain, decode))
    else:
        shown = first if len(first) <= 40 else f"{first[:40]}..."  # such as a whole JSON document
        raise ValueError(f'expected if, then or else, not "{shown}"')


def words(line: str) -> Iterator[Word]:
    """Yield each word of a line, with its decoder if it was quoted. Raises ValueError."""
    position, end = 0, len(line.rstrip())
    while position < end:
        match = WORD.match(line, position)
        if match and (accent := match[0].strip()[:1]) in "`\xb4" and match[0].endswith(accent):
            raise ValueError(f"{accent} is an accent, not a quote: put the word in quotes")
        if match is None:
            raise ValueError(UNCLOSED)
        group = match.lastindex or 0
        yield match[group], READ_BY[group - 1]
        position = match.end()


def plain_words(line: str) -> Iterator[Word]:
    """Yield each word as words() does, but treat only straight double quotes as quotes."""
    position, end = 0, len(line.rstrip())
    while position < end:
        match = PLAIN_WORD.match(line, position)
        if match is None:
            raise ValueError(UNCLOSED)
        yield (match[2], None) if match[1] is None else (match[1], unescape)
        position = match.end()


def comparison(plain: list[Word], decode: Decode) -> Comparison:
    """Parse the words after `if`. Raises ValueError."""
    if len(plain) == 2 and plain[0] == (EXISTS, None):
        return Comparison(bytes_of(plain[1], decode), EXISTS)
    if len(plain) == 4 and plain[0] == (REVISION, None) and plain[2][0] in COMPARISONS:
        if not (digits := ungrouped(plain[3][0])).isdecimal():
            raise ValueError(f'invalid revision "{plain[3][0]}": expected a number')
        key = bytes_of(plain[1], decode)
        return Comparison(key, plain[2][0], revision=int(digits))
    if len(plain) != 3 or plain[1][0] not in COMPARISONS:
        raise ValueError(
            "expected `if KEY == VALUE` (also !=, < or >), `if exists KEY` or "
            "`if revision KEY == N`"
        )
    return Comparison(bytes_of(plain[0], decode), plain[1][0], bytes_of(plain[2], decode))


def operation(plain: list[Word], decode: Decode) -> Operation:
    """Parse the words after `then` or `else`. Raises ValueError."""
    name = plain[0][0] if plain else ""
    if len(plain) - 1 != OPERATIONS.get(name):
        raise ValueError("expected `put KEY VALUE`, `get KEY` or `del KEY`")
    return Operation(name, *(bytes_of(word, decode) for word in plain[1:]))


def bytes_of(word: Word, decode: Decode) -> bytes:
    """Decode a word to bytes. Raises ValueError."""
    text, read = word
    return (read or decode)(text)
