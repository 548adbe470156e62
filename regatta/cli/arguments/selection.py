"""The arguments of the history commands that select a table, and a key or a prefix in it."""

import argparse
from typing import TypedDict

from regatta.base.errors import StartError
from regatta.cli.formats import encoding


class Selection(TypedDict):
    """The arguments for the client; if both are None, all keys are selected."""

    key: bytes | None
    prefix: bytes | None


def add_arguments(parser: argparse.ArgumentParser) -> None:
    """Add TABLE, KEY and --prefix."""
    parser.add_argument("table", metavar="TABLE", help="table name")
    parser.add_argument("one_key", nargs="?", metavar="KEY", help="only this key")
    parser.add_argument("--prefix", metavar="P", help="only keys that start with P")


def chosen(options: argparse.Namespace) -> Selection:
    """Return the keys that the arguments select. Raises StartError."""
    decode = encoding.decoder(options)
    key, prefix = (
        None if text is None else decode(text) for text in (options.one_key, options.prefix)
    )
    if key is not None and prefix is not None:
        raise StartError("a key cannot be combined with --prefix", "Give only one.", usage=True)
    if b"" in (key, prefix):
        problem = f"{'the key' if key == b'' else '--prefix'} is empty"
        remedy = "Is a shell variable empty? To select all keys, give neither a key nor --prefix."
        raise StartError(problem, remedy, usage=True)
    return Selection(key=key, prefix=prefix)


def described(keys: Selection, table: str) -> str:
    """Name the selected keys in a message."""
    if keys["key"] is not None:
        return f"the key {encoding.readable(keys['key'])} of {table}"
    if keys["prefix"] is not None:
        return f"the keys of {table} that start with {encoding.readable(keys['prefix'])}"
    return f"all keys of {table}"
