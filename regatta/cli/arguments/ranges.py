"""The flags that select a key range: by prefix, or from one key to another."""

import argparse
from typing import TypedDict

from regatta.cli.formats.encoding import Decode


class Range(TypedDict):
    """The range arguments for the client; None means unbounded."""

    prefix: bytes | None
    start: bytes | None
    end: bytes | None


def add_flags(parser: argparse.ArgumentParser) -> None:
    """Add the flags that select keys."""
    group = parser.add_argument_group("key selection")
    group.add_argument("--prefix", metavar="P", help="keys that start with P")
    group.add_argument("--from", dest="start", metavar="A", help="keys from A on (inclusive)")
    group.add_argument("--to", dest="end", metavar="B", help="keys before B (exclusive)")


def chosen(options: argparse.Namespace, decode: Decode) -> Range:
    """Return the range that the flags select. Raises StartError."""
    from regatta.base.errors import StartError

    if options.prefix is not None and (options.start is not None or options.end is not None):
        raise StartError(
            "--prefix cannot be combined with --from or --to", "Use one or the other.", usage=True
        )
    texts = (options.prefix, options.start, options.end)
    prefix, start, end = (None if text is None else decode(text) for text in texts)
    if end in (b"", b"\0"):
        raise StartError(
            "--to: the range is empty, because no key sorts before this value", usage=True
        )
    return Range(prefix=prefix, start=start, end=end)
