"""`regatta put`: stores a value, if its key is as it should be."""

import argparse
import os
import stat
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from regatta.base.errors import StartError
from regatta.cli.arguments.parser import Parser
from regatta.cli.arguments.times import time_to_live
from regatta.cli.client import target
from regatta.cli.client.connection import connected
from regatta.cli.exits import CONDITION_FALSE, SUCCESS, CommandError, Misread
from regatta.cli.formats import encoding
from regatta.cli.output.pairs import VALUE, add_format_flag, print_pairs
from regatta.cli.output.text import print_notice

if TYPE_CHECKING:
    from regatta_client import Pair, Table

bytes_max = 4 << 20  # more is never sent: a request has no room for it

AT_SIGN = r"A value that begins with @ is written \x40… with --in=escaped."

USAGE = "TABLE KEY [VALUE | @FILE | -] [--ttl TIME] [--if-absent | --if-value V] [flags]"
DESCRIPTION = """\
Store a value, in place of the old one if there is one. The first put to a table makes it. With - as
its value, that is what comes from standard input, and with @FILE the content of a file: both are
stored byte for byte. Without a value, it is read from a pipe or a redirected file, unless a loop
of the shell reads from that."""


def run(arguments: Sequence[str]) -> int:
    """Do what *arguments* ask for, and return the exit code."""
    options = parser().parse_args(arguments)
    decode = encoding.decoder(options)
    key, value = decode(options.pair_key), value_of(options.value, decode)
    expected = None if options.if_value is None else decode(options.if_value)
    if options.encoding == "text":
        is_typed = options.value is not None and decode(options.value) == value
        warn_of_leftovers(key, value if is_typed else b"")
    with connected(options) as client:
        table = client.table(os.fsencode(options.table))
        if options.if_absent or expected is not None or options.if_revision is not None:
            is_done, previous = put_if(table, options, (key, value), expected)
        else:
            is_done = True
            previous = table.put(
                *(key, value),
                previous=options.show_previous,
                ttl_s=options.ttl,
                keep_ttl=options.keep_ttl,
            ).previous
    if options.show_previous and previous is not None:
        print_pairs([previous], options.format, VALUE)
    if not is_done:
        problem = "has another value" if expected is not None else "is there already"
        problem = "has another revision" if options.if_revision is not None else problem
        problem = "is not there" if previous is None else problem
        raise CommandError(
            f"{encoding.readable(key)} {problem}: nothing was written", exit_code=CONDITION_FALSE
        )
    return SUCCESS


def warn_of_leftovers(key: bytes, value: bytes) -> None:
    """Say what is probably not meant to be a part of words that were typed, or read by a loop."""
    for name, data in (("key", key), ("value", value)):
        if leftover := encoding.leftover_in(data):
            print_notice(f"regatta: the {name} is stored with {leftover}")


def put_if(
    table: "Table",
    options: argparse.Namespace,
    pair: tuple[bytes, bytes],
    expected: bytes | None,
) -> "tuple[bool, Pair | None]":
    """Store a pair if the flags allow it; *expected* is the value that the key must have.

    Return whether it was stored, and the pair as it was.
    """
    from regatta_client import Get, Key, Put

    key = Key(pair[0])
    is_absent = options.if_absent
    if options.if_revision is not None:
        condition = key.mod_revision == options.if_revision
    else:
        condition = key.exists() if expected is None else key == expected
    put = [Put(*pair, previous=True, ttl_s=options.ttl, keep_ttl=options.keep_ttl)]
    look = [Get(pair[0])]
    done = table.txn(
        when=[condition], then=look if is_absent else put, otherwise=put if is_absent else look
    )
    return done.succeeded is not is_absent, done.results[0].pair


def value_of(word: str | None, decode: encoding.Decode) -> bytes:
    """Return the value that a word of the command line stands for. Raises StartError."""
    if word is None:
        check_standard_input()
    if word is None or word == "-":
        found = sys.stdin.buffer.read(bytes_max + 1)
    elif word == "@":
        raise StartError("there is no name of a file behind @", AT_SIGN, usage=True)
    elif word.startswith("@"):
        try:
            with Path(word[1:]).open("rb") as file:
                found = file.read(bytes_max + 1)
        except OSError as error:
            problem = f"can't read {word[1:]}: {error.strerror}"
            raise StartError(problem, AT_SIGN, usage=True) from None
    else:
        return decode(word)
    if len(found) > bytes_max:
        raise StartError("the value is too large: 2 MiB are the most", usage=True)
    return found


def check_standard_input() -> None:
    """Raise StartError unless a missing value can be read from standard input."""
    remedy = "Give a value, @FILE, or - for what comes from standard input."
    if sys.stdin is None or sys.stdin.isatty():
        raise Misread("there is no value", remedy)
    # xargs and cron connect /dev/null, so that a forgotten value would erase the old one.
    if stat.S_ISCHR(os.fstat(0).st_mode):
        raise StartError("there is no value", remedy, usage=True)
    from regatta.cli.formats import standard_input  # a put with a value starts faster

    if standard_input.is_shared():
        problem = "there is no value, and the shell also reads from standard input"
        raise StartError(problem, remedy, usage=True)


def parser() -> Parser:
    """Return what reads the command line."""
    found = Parser("regatta put", USAGE, description=DESCRIPTION)
    found.add_argument("table", metavar="TABLE", help="its name")
    found.add_argument("pair_key", metavar="KEY", help="up to 1,024 bytes")
    found.add_argument("value", nargs="?", metavar="VALUE | @FILE | -", help="up to 2 MiB")
    conditions = found.add_mutually_exclusive_group()
    conditions.add_argument("--if-absent", action="store_true", help="only if there is no such key")
    conditions.add_argument("--if-value", metavar="V", help="only if this is its value")
    conditions.add_argument(
        "--if-revision",
        type=int,
        metavar="N",
        help="only if its last write has this revision, 0 for no such key",
    )
    lasting = found.add_mutually_exclusive_group()
    lasting.add_argument(
        "--ttl",
        type=time_to_live,
        metavar="TIME",
        help="delete it after that, as after 30s, 12h or 7d, unless it is renewed",
    )
    lasting.add_argument("--keep-ttl", action="store_true", help="keep the time that it has left")
    found.add_argument(
        "--show-previous", action="store_true", help="print the value as it was before"
    )
    add_format_flag(found)
    encoding.add_flag(found)
    target.add_flags(found)
    return found
