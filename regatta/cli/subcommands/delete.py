"""`regatta del`: deletes keys, one by one or many at once."""

import argparse
import os
from collections.abc import Sequence
from typing import TYPE_CHECKING

from regatta.base.errors import StartError
from regatta.base.printable import printable
from regatta.cli.arguments import ranges
from regatta.cli.arguments.parser import Parser
from regatta.cli.client import target
from regatta.cli.client.connection import connected, exists, is_counted
from regatta.cli.exits import SUCCESS, Misread
from regatta.cli.formats import encoding
from regatta.cli.output.confirmation import is_confirmed
from regatta.cli.output.text import counted, print_notice, print_text

if TYPE_CHECKING:
    from regatta_client import Table

USAGE = "TABLE KEY... | --prefix P | --from A [--to B] | --all  [--yes] [flags]"
DESCRIPTION = """\
Delete keys, and print how many there were. Many at once are only deleted after a question, or with
--yes where nobody can be asked."""


def run(arguments: Sequence[str]) -> int:
    """Do what *arguments* ask for, and return the exit code."""
    options = parser().parse_args(arguments)
    decode = encoding.decoder(options)
    keys, chosen = [decode(key) for key in options.keys], ranges.chosen(options, decode)
    check(options, has_range=any(chosen.values()))
    with connected(options) as client:
        table = client.table(os.fsencode(options.table))
        if keys:
            count = sum(table.delete(key) for key in keys)
        elif options.yes or is_confirmed(prompt(table, options)):
            count = table.delete_range(**chosen, everything=options.all)
            if not count and not is_counted(table, chosen):
                return SUCCESS
        else:
            count = 0
        if not count and not exists(table):  # for the API, there is nothing to delete there
            print_notice(f"regatta: there is no table {printable(options.table)}")
    print_text(str(count))
    return SUCCESS


def check(options: argparse.Namespace, *, has_range: bool) -> None:
    """Raise StartError unless the keys are chosen in one way."""
    if not has_range and "" in (options.prefix, options.start):
        problem = f"{'--prefix' if options.prefix == '' else '--from'} is empty"
        remedy = "Is a variable of the shell empty? All keys are deleted with --all."
        raise StartError(problem, remedy, usage=True)
    if not (options.keys or has_range or options.all):
        raise Misread("nothing says what is to be deleted: keys, --prefix, --from, --to or --all")
    if bool(options.keys) + has_range + options.all != 1:
        remedy = "Give one of: keys, --prefix, --from and --to, --all."
        raise StartError("it is not clear what is to be deleted", remedy, usage=True)


def prompt(table: "Table", options: argparse.Namespace) -> str:
    """Return what to ask before many keys are deleted."""
    decode = encoding.decoder(options)
    count = table.count(**ranges.chosen(options, decode))
    return f"Delete {counted(count, 'key')} of {options.table}?"


def parser() -> Parser:
    """Return what reads the command line."""
    found = Parser("regatta del", USAGE, description=DESCRIPTION)
    found.add_argument("table", metavar="TABLE", help="its name")
    found.add_argument("keys", nargs="*", metavar="KEY", help="one or several")
    ranges.add_flags(found)
    found.add_argument("--all", action="store_true", help="all keys; the table stays")
    found.add_argument("--yes", action="store_true", help="don't ask")
    encoding.add_flag(found)
    target.add_flags(found)
    return found
