"""The flags that choose a range of keys: by a prefix, or from one key to another."""

import argparse
from typing import TypedDict

from regatta.cli.formats.encoding import Decode


class Range(TypedDict):
    """What the client takes; None is no bound."""

    prefix: bytes | None
    start: bytes | None
    end: bytes | None


def add_flags(parser: argparse.ArgumentParser) -> None:
    """Add the flags that choose keys."""
    group = parser.add_argument_group("which keys")
    group.add_argument("--prefix", metavar="P", help="those that begin so")
    group.add_argument("--from", dest="start", metavar="A", help="this one and those behind it")
    group.add_argument("--to", dest="end", metavar="B", help="those before this one")


def chosen(options: argparse.Namespace, decode: Decode) -> Range:
    """Return what the flags choose. Raises StartError."""
    from regatta.base.errors import StartError

    if options.prefix is not None and (options.start is not None or options.end is not None):
        raise StartError(
            "--prefix goes without --from and --to", "Give one or the other.", usage=True
        )
    texts = (options.prefix, options.start, options.end)
    prefix, start, end = (None if text is None else decode(text) for text in texts)
    if end in (b"", b"\0"):
        raise StartError("--to: no key is less than that", usage=True)
    return Range(prefix=prefix, start=start, end=end)
