"""Parses and matches the patterns of --exclude, which are those of .gitignore.

Dulwich translates the text between two stars. Its expressions for whole patterns backtrack, which
takes exponential time, so stars and slashes are matched here.
"""

import re
from argparse import ArgumentTypeError
from collections.abc import Sequence
from typing import NamedTuple

from regatta.cli.formats.encoding import as_utf8, from_text, leftover_in

# The regular expressions for the text before, between and after the stars of one name.
Literals = list[bytes]
UNPADDED = re.compile(rb"(?: *(?:\\.|[^ ]))*", re.DOTALL)  # without unescaped trailing spaces


class Pattern(NamedTuple):
    """A pattern of --exclude."""

    text: bytes
    parts: tuple[re.Pattern[bytes] | None, ...]  # one for each name of a path; None stands for **
    only_directories: bool
    is_negated: bool

    def matches(self, names: Sequence[bytes]) -> bool:
        """Return whether the pattern matches the whole path that consists of *names*."""
        matched = {0}  # the numbers of leading names that the parts so far can match
        for part in self.parts:
            if part is None:
                matched = set(range(min(matched), len(names)))
            else:
                matched = {count + 1 for count in matched if is_match(part, names, count)}
            if not matched:
                return False
        return len(names) in matched


def is_match(part: re.Pattern[bytes], names: Sequence[bytes], index: int) -> bool:
    """Return whether there is a name at *index*, and *part* matches it."""
    return index < len(names) and part.fullmatch(names[index]) is not None


def pattern(argument: str) -> Pattern:
    """Parse a pattern as in .gitignore. Raises ArgumentTypeError."""
    shown = as_utf8(argument)
    text = from_text(shown)
    if leftover := leftover_in(text):
        raise ArgumentTypeError(f"{shown!r} has {leftover}")
    text = UNPADDED.findall(text)[0]
    try:
        written = names_of(text.removeprefix(b"!"))
    except ValueError as error:
        raise ArgumentTypeError(f"{shown!r} has {error}") from None
    names = [name for name in written if name not in ([b""], [rb"\."])]
    if not names or [rb"\.\."] in names:
        raise ArgumentTypeError(f"{shown!r} matches no path in the directory")
    parts = list(map(part_of, names))
    if b"/" not in text.rstrip(b"/"):
        parts.insert(0, None)
    if parts[-1] is None:
        parts.append(part_of([b"", b""]))
    return Pattern(text, tuple(parts), written[-1] == [b""], text.startswith(b"!"))


def names_of(text: bytes) -> list[Literals]:
    """Translate each name of a pattern. Raises ValueError."""
    from dulwich.wildmatch import MalformedPattern, translate, translate_bracket_expression

    names, end = [[b""]], 0
    while end < len(text):
        start = end
        end += 2 if text[start : start + 1] == b"\\" else 1
        match text[start:end]:
            case b"/":
                names.append([b""])
            case b"*":
                names[-1].append(b"")
            case b"\\" | b"\\/":
                raise ValueError(r"a backslash at the end of a name: remove it, or write \\")
            case b"[":
                try:
                    end, expression = translate_bracket_expression(text, end)
                except MalformedPattern:
                    problem = r"an unclosed [ or an unknown class: write \[ to match a bracket"
                    raise ValueError(problem) from None
                if not text[start:end].decode("utf-8", "ignore").isascii():
                    raise ValueError(
                        "a non-ASCII character in brackets, which match single bytes: give one "
                        "pattern for each character"
                    )
                names[-1][-1] += expression
            case character:
                names[-1][-1] += translate(character)
    return names


def part_of(literals: Literals) -> re.Pattern[bytes] | None:
    """Compile the pattern of one name; None for two or more stars."""
    if len(literals) > 2 and not any(literals):
        return None
    first, *others = literals
    # Literals have fixed lengths, so the first occurrence of each is as good as a later one.
    inner = b"".join(b"(?>.*?%b)" % literal for literal in others[:-1])
    return re.compile(first + inner + (b".*" + others[-1] if others else b""), re.DOTALL)
