"""`regatta put`: stores a value, optionally under a condition."""

import argparse
import os
import stat
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from regatta.base.errors import StartError
from regatta.cli.arguments.parser import Parser, revision
from regatta.cli.arguments.times import ttl
from regatta.cli.client import target
from regatta.cli.client.connection import connected
from regatta.cli.exits import CONDITION_FALSE, SUCCESS, CommandError, UsageError
from regatta.cli.formats import encoding
from regatta.cli.output import results
from regatta.cli.output.pairs import VALUE, add_format_flag, print_pairs
from regatta.cli.output.text import print_notice

if TYPE_CHECKING:
    from regatta_client import Pair, Table

bytes_max = 4 << 20  # a larger value cannot fit in a request, so it is never sent

AT_SIGN = r"To store a value that begins with @, write it as \x40… with --in=escaped."

USAGE = "TABLE KEY [VALUE | @FILE | -] [--ttl DURATION] [--if-absent] [flags]"
DESCRIPTION = """\
Store a value, replacing any existing one. The first put to a table creates the table. The value -
reads standard input, and @FILE reads a file; both are stored byte for byte. If the value is
omitted, it is read from a pipe or a redirected file, unless a shell loop is reading the same
input."""


def run(arguments: Sequence[str]) -> int:
    """Run the command and return its exit code."""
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
                previous=options.previous or options.show_previous,
                ttl_s=options.ttl,
                keep_ttl=options.keep_ttl,
            ).previous
    print_written(options, table.revision if is_done else 0, previous)
    if not is_done:
        problem = "has a different value" if expected is not None else "already exists"
        problem = "has a different revision" if options.if_revision is not None else problem
        problem = "does not exist" if previous is None else problem
        raise CommandError(
            f"{encoding.readable(key)} {problem}: nothing was written", exit_code=CONDITION_FALSE
        )
    return SUCCESS


def print_written(options: argparse.Namespace, revision: int, previous: "Pair | None") -> None:
    """Print the revision as JSON, and the previous value if it was requested."""
    if results.is_json(options) and not options.show_previous:
        from regatta.cli.formats.json_lines import version_fields  # slow to import

        fields: dict[str, object] = {"revision": revision}
        if options.previous:
            fields["previous"] = None if previous is None else version_fields(previous)
        results.print_result(options, fields)
    elif previous is not None and (options.previous or options.show_previous):
        print_pairs([previous], options.format, VALUE)


def warn_of_leftovers(key: bytes, value: bytes) -> None:
    """Warn about stray characters, such as a carriage return, in a key or value argument."""
    for name, data in (("key", key), ("value", value)):
        if leftover := encoding.leftover_in(data):
            print_notice(f"regatta: the {name} is stored with {leftover}")


def put_if(
    table: "Table",
    options: argparse.Namespace,
    pair: tuple[bytes, bytes],
    expected: bytes | None,
) -> "tuple[bool, Pair | None]":
    """Perform a conditional put; *expected* is the value that the key must have.

    Return whether the value was stored, and the previous key-value pair.
    """
    from regatta_client import Get, Key, Put

    key = Key(pair[0])
    is_absent = options.if_absent
    if options.if_revision is not None:
        condition = key.mod_revision == options.if_revision
    else:
        condition = key.exists() if expected is None else key == expected
    put = [Put(*pair, previous=True, ttl_s=options.ttl, keep_ttl=options.keep_ttl)]
    get = [Get(pair[0])]
    done = table.txn(
        when=[condition], then=get if is_absent else put, otherwise=put if is_absent else get
    )
    return done.succeeded is not is_absent, done.results[0].pair


def value_of(word: str | None, decode: encoding.Decode) -> bytes:
    """Return the value given by an argument: a literal, @FILE or -. Raises StartError."""
    if word is None:
        check_standard_input()
    if word is None or word == "-":
        found = sys.stdin.buffer.read(bytes_max + 1)
    elif word == "@":
        raise StartError("missing file name after @", AT_SIGN, usage=True)
    elif word.startswith("@"):
        try:
            with Path(word[1:]).open("rb") as file:
                found = file.read(bytes_max + 1)
        except OSError as error:
            problem = f"cannot read {word[1:]}: {error.strerror}"
            raise StartError(problem, AT_SIGN, usage=True) from None
    else:
        return decode(word)
    if len(found) > bytes_max:
        raise StartError("the value is too large: the limit is 2 MiB", usage=True)
    return found


def check_standard_input() -> None:
    """Raise StartError unless a missing value can be read from standard input."""
    remedy = "Give a value, @FILE, or - to read standard input."
    if sys.stdin is None or sys.stdin.isatty():
        raise UsageError("missing value", remedy)
    # xargs and cron attach /dev/null, so a forgotten value would otherwise erase the old one.
    if stat.S_ISCHR(os.fstat(0).st_mode):
        raise StartError("missing value", remedy, usage=True)
    from regatta.cli.formats import standard_input  # lazy, so a put with a value starts faster

    if standard_input.is_shared():
        problem = "missing value, and the shell also reads from standard input"
        raise StartError(problem, remedy, usage=True)


def parser() -> Parser:
    """Build the argument parser."""
    found = Parser("regatta put", USAGE, description=DESCRIPTION)
    found.add_argument("table", metavar="TABLE", help="table name")
    found.add_argument("pair_key", metavar="KEY", help="key, up to 1,024 bytes")
    found.add_argument("value", nargs="?", metavar="VALUE | @FILE | -", help="value, up to 2 MiB")
    conditions = found.add_mutually_exclusive_group()
    conditions.add_argument(
        "--if-absent", action="store_true", help="write only if the key does not exist"
    )
    conditions.add_argument("--if-value", metavar="V", help="write only if the current value is V")
    conditions.add_argument(
        "--if-revision",
        type=revision,
        metavar="REVISION",
        help="write only if the key was last written at this revision; 0: if it does not exist",
    )
    ttl_flags = found.add_mutually_exclusive_group()
    ttl_flags.add_argument(
        "--ttl",
        type=ttl,
        metavar="DURATION",
        help="expire the key after this time unless it is renewed, such as 30s, 12h or 7d",
    )
    ttl_flags.add_argument("--keep-ttl", action="store_true", help="keep the key's expiry time")
    found.add_argument("--previous", action="store_true", help="print the previous value")
    # Like --previous, but its JSON is only the previous key and value.
    found.add_argument("--show-previous", action="store_true", help=argparse.SUPPRESS)
    add_format_flag(found)
    encoding.add_flag(found)
    target.add_flags(found)
    return found
