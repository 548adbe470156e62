"""`regatta txn`: compares and writes in one atomic transaction."""

import operator
import os
from collections.abc import Sequence
from typing import TYPE_CHECKING, BinaryIO

from regatta.base import saved_text
from regatta.base.errors import StartError
from regatta.cli.arguments.parser import Parser
from regatta.cli.client import target
from regatta.cli.client.connection import connected
from regatta.cli.exits import CONDITION_FALSE, SUCCESS
from regatta.cli.formats import encoding, txn_language
from regatta.cli.formats.input_files import opened
from regatta.cli.formats.txn_language import EXISTS, Comparison, Operation
from regatta.cli.output import results
from regatta.cli.output.pairs import PAIRS, add_format_flag, print_pairs
from regatta.cli.output.text import print_notice

if TYPE_CHECKING:
    from regatta_client import Condition, Delete, Get, Put

file_bytes_max = 64 << 20  # nodes accept 4 MiB, and each byte may be written as an escape

USAGE = "TABLE [FILE | -] [flags]"
DESCRIPTION = """\
Run a transaction from a file or standard input. It is atomic: other clients see all of its writes
or none of them.

  if KEY == VALUE       also !=, < and >
  if exists KEY
  if revision KEY == N  revision of the last write, 0 if the key does not exist
  then put KEY VALUE    runs if all comparisons are true
  else get KEY          runs otherwise; `del KEY` is the third operation

Quote words that contain spaces. The results of `get` are printed. The exit code is 4 if a
comparison was false, in which case the `else` operations ran."""


def run(arguments: Sequence[str]) -> int:
    """Run the command and return its exit code."""
    options = parser().parse_args(arguments)
    with opened(options.file) as file:
        if file.isatty():
            print_notice("Type lines such as `then put KEY VALUE`, and finish with Ctrl-D.")
        try:
            asked = read_txn(file, encoding.DECODERS[options.encoding])
        except ValueError as error:
            remedy = "See `regatta txn --help` for the syntax."
            raise StartError(str(error), remedy, usage=True) from None
    with connected(options) as client:
        done = client.table(os.fsencode(options.table)).txn(
            when=map(condition, asked.comparisons),
            then=map(operation, asked.then),
            otherwise=map(operation, asked.otherwise),
        )
    pairs = [pair for result in done.results for pair in result.pairs]
    branch = asked.then if done.succeeded else asked.otherwise
    written = {"revision": done.revision} if any(step.name != "get" for step in branch) else {}
    # Scripts take each item for a key, unless no branch reads one.
    if written and results.is_json(options) and not has_get(asked):
        results.print_result(options, [written])
    else:
        print_pairs(pairs, options.format, PAIRS, written)
    return SUCCESS if done.succeeded else CONDITION_FALSE


def has_get(asked: txn_language.Txn) -> bool:
    """Return whether either branch reads a key."""
    return any(step.name == "get" for step in (*asked.then, *asked.otherwise))


def read_txn(file: BinaryIO, decode: encoding.Decode) -> txn_language.Txn:
    """Parse a transaction from a text file in any common encoding, or from raw bytes.

    Raises ValueError.
    """
    data = file.read(file_bytes_max + 1)
    if len(data) > file_bytes_max:
        raise ValueError(f"the transaction is too large: the limit is {file_bytes_max >> 20} MiB")
    raw = data.decode("utf-8", "surrogateescape")
    try:
        text = saved_text.decode(data)
    except saved_text.NotText:
        text = raw
    try:
        return txn_language.parse(text.split("\n"), decode)
    except ValueError as error:
        try:  # a carriage return in quotes is part of the word
            return txn_language.parse(raw.split("\n"), decode)
        except ValueError:
            raise error from None


def condition(asked: Comparison) -> "Condition":
    """Convert a parsed comparison to a client condition."""
    from regatta_client import Key

    key = Key(asked.key)
    if asked.how == EXISTS:
        return key.exists()
    compare = {"==": operator.eq, "!=": operator.ne, "<": operator.lt, ">": operator.gt}[asked.how]
    found: Condition = (
        compare(key, asked.value)
        if asked.revision is None
        else compare(key.mod_revision, asked.revision)
    )
    return found


def operation(asked: Operation) -> "Get | Put | Delete":
    """Convert a parsed operation to a client operation."""
    from regatta_client import Delete, Get, Put

    if asked.name == "put":
        return Put(asked.key, asked.value)
    return Get(asked.key) if asked.name == "get" else Delete(asked.key)


def parser() -> Parser:
    """Build the argument parser."""
    found = Parser("regatta txn", USAGE, description=DESCRIPTION)
    found.add_argument("table", metavar="TABLE", help="table name")
    found.add_argument(
        "file",
        nargs="?",
        default="-",
        metavar="FILE | -",
        help="input file (default: standard input)",
    )
    add_format_flag(found)
    encoding.add_flag(found)
    target.add_flags(found)
    return found
