"""The flags that select a key range: by prefix, or from one key to another."""

import argparse
from typing import TypedDict

from regatta.base.errors import StartError
from regatta.cli.arguments.parser import Parser
from regatta.cli.formats.encoding import Decode
from regatta.cli.output.commands import quoted
from regatta.cli.output.text import print_notice

ABOUT_TIMES = "A time goes in --at of scan and dump, or in --since of watch and history."


class Range(TypedDict):
    """The range arguments for the client; None means unbounded."""

    prefix: bytes | None
    start: bytes | None
    end: bytes | None


def add_flags(parser: Parser, *, has_aliases: bool = True) -> None:
    """Add the flags that select keys. With *has_aliases*, --from and --to are accepted too."""
    group = parser.add_argument_group("key selection")
    group.add_argument("--prefix", metavar="P", help="keys that start with P")
    group.add_argument("--start", metavar="KEY", help="keys from KEY on (inclusive)")
    group.add_argument("--end", metavar="KEY", help="keys before KEY (exclusive)")
    if has_aliases:
        parser.add_alias("--from", "--start")
        parser.add_alias("--to", "--end")


def chosen(options: argparse.Namespace, decode: Decode) -> Range:
    """Return the range that the flags select, and warn of a time in it. Raises StartError."""
    if options.prefix is not None and (options.start is not None or options.end is not None):
        raise StartError(
            "--prefix cannot be combined with --start or --end", "Use one or the other.", usage=True
        )
    texts = (options.prefix, options.start, options.end)
    prefix, start, end = (None if text is None else decode(text) for text in texts)
    if end in (b"", b"\0"):
        raise StartError(
            "--end: the range is empty, because no key sorts before this value", usage=True
        )
    for text in (options.start, options.end):
        if text and options.encoding == "text" and is_time(text):
            print_notice(f"regatta: warning: {quoted(text)} is taken as a key. {ABOUT_TIMES}")
    return Range(prefix=prefix, start=start, end=end)


def is_time(text: str) -> bool:
    """Return whether a bound is a time such as '10m ago'. Numbers and dates are common as keys."""
    from regatta.cli.arguments.moments import parse_moment  # slow to import

    try:
        return not isinstance(parse_moment(text), int) and not text[:4].isdecimal()
    except argparse.ArgumentTypeError:
        return False
