"""`regatta txn`: compares and writes in one atomic step."""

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
from regatta.cli.output.pairs import PAIRS, add_format_flag, print_pairs
from regatta.cli.output.text import print_notice

if TYPE_CHECKING:
    from regatta_client import Condition, Delete, Get, Put

file_bytes_max = 64 << 20  # nodes take 4 MiB, each byte of which may be an escape

USAGE = "TABLE [FILE | -] [flags]"
DESCRIPTION = """\
Do what the lines of a file say, or of standard input, in one step: others see all of it or
nothing.

  if KEY == VALUE       also !=, < and >
  if exists KEY
  if revision KEY == N  of its last write, 0 for no such key
  then put KEY VALUE    if all of this is true
  else get KEY          and if not; likewise `del KEY`

Words with spaces stand in quotes. What is read is printed. The exit code is 4 if a
comparison is false, and what `else` says was done."""


def run(arguments: Sequence[str]) -> int:
    """Do what *arguments* ask for, and return the exit code."""
    options = parser().parse_args(arguments)
    with opened(options.file) as file:
        if file.isatty():
            print_notice("Write lines such as `then put KEY VALUE`. Ctrl-D ends them.")
        try:
            asked = read_txn(file, encoding.DECODERS[options.encoding])
        except ValueError as error:
            remedy = "`regatta txn --help` shows the lines that there are."
            raise StartError(str(error), remedy, usage=True) from None
    with connected(options) as client:
        done = client.table(os.fsencode(options.table)).txn(
            when=map(condition, asked.comparisons),
            then=map(operation, asked.then),
            otherwise=map(operation, asked.otherwise),
        )
    pairs = [pair for result in done.results for pair in result.pairs]
    print_pairs(pairs, options.format, PAIRS)
    return SUCCESS if done.succeeded else CONDITION_FALSE


def read_txn(file: BinaryIO, decode: encoding.Decode) -> txn_language.Txn:
    """Return the transaction in a file as editors save it, or in one with any bytes.

    Raises ValueError.
    """
    data = file.read(file_bytes_max + 1)
    if len(data) > file_bytes_max:
        raise ValueError(f"a transaction has {file_bytes_max >> 20} MiB at most")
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
    """Return a comparison as the client takes it."""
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
    """Return an operation as the client takes it."""
    from regatta_client import Delete, Get, Put

    if asked.name == "put":
        return Put(asked.key, asked.value)
    return Get(asked.key) if asked.name == "get" else Delete(asked.key)


def parser() -> Parser:
    """Return what reads the command line."""
    found = Parser("regatta txn", USAGE, description=DESCRIPTION)
    found.add_argument("table", metavar="TABLE", help="its name")
    found.add_argument("file", nargs="?", default="-", metavar="FILE | -", help="default: -")
    add_format_flag(found)
    encoding.add_flag(found)
    target.add_flags(found)
    return found
