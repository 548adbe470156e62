"""The language of `regatta txn`: a line each for what is compared and what is done.

    if KEY == VALUE        also !=, < and >
    if exists KEY
    if revision KEY == N   the revision of its last write, 0 for no such key; also !=, < and >
    then put KEY VALUE     all in one step, if every comparison is true
    else get KEY           and if not; also `del KEY`

A word that has spaces stands in quotes: in double ones a backslash works as in the escaped form, in
single ones all stays as it is. Editors and chats make typographic quotes of both.

A line that makes no sense in this way is read as in version 0.6, where only straight double quotes
are special. So `then put decade '90s` stores the apostrophe.
"""

import re
from collections.abc import Iterable, Iterator
from typing import NamedTuple

from regatta.cli.formats.encoding import DOUBLE_QUOTES, SINGLE_QUOTES, Decode, from_text, unescape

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
UNCLOSED = "a quote has no end, or no space behind it"


def unspaced(text: str) -> bytes:
    """Return the bytes of a word in typographic quotes: French ones have spaces inside."""
    return unescape(text.strip("\xa0\u202f"))


READ_BY = (unescape, unspaced, from_text, from_text, None)  # for each group; None is a plain word
Word = tuple[str, Decode | None]
COMPARISONS = ("==", "!=", "<", ">")
EXISTS = "exists"
REVISION = "revision"
OPERATIONS = {"put": 2, "get": 1, "del": 1}  # with how many words each has


class Comparison(NamedTuple):
    """What must be true of a key; *how* is one of COMPARISONS, or EXISTS."""

    key: bytes
    how: str
    value: bytes = b""
    revision: int | None = None  # in place of the value


class Operation(NamedTuple):
    """What is done with a key; *name* is one of OPERATIONS."""

    name: str
    key: bytes
    value: bytes = b""


class Txn(NamedTuple):
    """What a text means."""

    comparisons: list[Comparison]
    then: list[Operation]
    otherwise: list[Operation]


def parse(lines: Iterable[str], decode: Decode) -> Txn:
    """Return what *lines* mean; *decode* reads words without quotes.

    Raises ValueError, which names the line.
    """
    found = Txn([], [], [])
    for number, line in enumerate(lines, 1):
        try:
            parse_line(line, decode, found)
        except ValueError as error:
            raise ValueError(f"line {number}: {error}") from None
    if not found.then and not found.otherwise:
        raise ValueError("there is nothing to do: write a line such as `then put KEY VALUE`")
    return found


def parse_line(line: str, decode: Decode, found: Txn) -> None:
    """Add what a line means. Raises ValueError."""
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
    """Add what the words of a line mean. Raises ValueError, and adds nothing then."""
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
        raise ValueError(f'a line begins with if, then or else, and not with "{first}"')


def words(line: str) -> Iterator[Word]:
    """Yield each word of a line, and what reads it if it was in quotes. Raises ValueError."""
    position, end = 0, len(line.rstrip())
    while position < end:
        match = WORD.match(line, position)
        if match and (accent := match[0].strip()[:1]) in "`\xb4" and match[0].endswith(accent):
            raise ValueError(f"{accent} is an accent: put the word in quotes")
        if match is None:
            raise ValueError(UNCLOSED)
        group = match.lastindex or 0
        yield match[group], READ_BY[group - 1]
        position = match.end()


def plain_words(line: str) -> Iterator[Word]:
    """Yield each word as words() does, but with only straight double quotes as quotes."""
    position, end = 0, len(line.rstrip())
    while position < end:
        match = PLAIN_WORD.match(line, position)
        if match is None:
            raise ValueError(UNCLOSED)
        yield (match[2], None) if match[1] is None else (match[1], unescape)
        position = match.end()


def comparison(plain: list[Word], decode: Decode) -> Comparison:
    """Return what stands behind `if`. Raises ValueError."""
    if len(plain) == 2 and plain[0] == (EXISTS, None):
        return Comparison(bytes_of(plain[1], decode), EXISTS)
    if len(plain) == 4 and plain[0] == (REVISION, None) and plain[2][0] in COMPARISONS:
        if not plain[3][0].isdecimal():
            raise ValueError(f'a revision is a number, and not "{plain[3][0]}"')
        key = bytes_of(plain[1], decode)
        return Comparison(key, plain[2][0], revision=int(plain[3][0]))
    if len(plain) != 3 or plain[1][0] not in COMPARISONS:
        raise ValueError(
            "write `if KEY == VALUE`, also with !=, < or >, or `if exists KEY`, or "
            "`if revision KEY == N`"
        )
    return Comparison(bytes_of(plain[0], decode), plain[1][0], bytes_of(plain[2], decode))


def operation(plain: list[Word], decode: Decode) -> Operation:
    """Return what stands behind `then` or `else`. Raises ValueError."""
    name = plain[0][0] if plain else ""
    if len(plain) - 1 != OPERATIONS.get(name):
        raise ValueError("write `put KEY VALUE`, `get KEY` or `del KEY`")
    return Operation(name, *(bytes_of(word, decode) for word in plain[1:]))


def bytes_of(word: Word, decode: Decode) -> bytes:
    """Return the bytes that a word stands for. Raises ValueError."""
    text, read = word
    return (read or decode)(text)
