"""`regatta del`: deletes individual keys or a range of keys."""

import argparse
import os
from collections.abc import Sequence
from typing import TYPE_CHECKING

from regatta.base.errors import StartError
from regatta.base.printable import printable
from regatta.cli.arguments import ranges
from regatta.cli.arguments.parser import Parser
from regatta.cli.client import target
from regatta.cli.client.connection import connected, may_count_keys, table_exists
from regatta.cli.client.undo_guard import UNDO_HELP, UndoGuard
from regatta.cli.exits import SUCCESS, UsageError
from regatta.cli.formats import encoding
from regatta.cli.output import results
from regatta.cli.output.confirmation import add_yes_flag, is_confirmed
from regatta.cli.output.text import counted, print_notice

if TYPE_CHECKING:
    from regatta_client import Table

USAGE = "TABLE KEY... | --prefix P | --start KEY [--end KEY] | --all  [--yes] [flags]"
DESCRIPTION = f"""\
Delete keys, and print how many existed. Deleting a range or all keys asks for confirmation; without
a terminal, it requires --yes.

Deleted values stay readable while the table's history lasts. Until then, `regatta history` shows
the revision to which `regatta rollback` must return to bring them back.

For a range or all keys:
{UNDO_HELP}"""


def run(arguments: Sequence[str]) -> int:
    """Run the command and return its exit code."""
    options = parser().parse_args(arguments)
    decode = encoding.decoder(options)
    keys, chosen = [decode(key) for key in options.keys], ranges.chosen(options, decode)
    check(options, has_range=any(chosen.values()))
    with connected(options) as client:
        table = client.table(os.fsencode(options.table))
        guard = UndoGuard(table)
        if keys:
            from regatta_client.blocking.bulk import as_one_change

            count = sum(map(as_one_change(table).delete, keys))
        elif options.yes or is_confirmed(prompt(table, options.table, chosen, guard)):
            guard.protect(**chosen)
            count = table.delete_range(**chosen, everything=options.all)
            if not count and not may_count_keys(table, chosen):
                results.print_result(options, {"deleted": None, "revision": table.revision})
                return SUCCESS
        else:
            count = 0
        if not count and not table_exists(table):  # the API treats a missing table as empty
            print_notice(f"regatta: table {printable(options.table)} does not exist")
    results.print_result(options, {"deleted": count, "revision": table.revision}, str(count))
    return SUCCESS


def check(options: argparse.Namespace, *, has_range: bool) -> None:
    """Raise StartError unless the keys are selected in exactly one way."""
    if not has_range and "" in (options.prefix, options.start):
        problem = f"{'--prefix' if options.prefix == '' else '--start'} is empty"
        remedy = "Is a shell variable empty? To delete all keys, use --all."
        raise StartError(problem, remedy, usage=True)
    if not (options.keys or has_range or options.all):
        raise UsageError("missing keys to delete: give keys, --prefix, --start, --end or --all")
    if bool(options.keys) + has_range + options.all != 1:
        remedy = "Give only one of: keys, --prefix, --start and --end, --all."
        raise StartError("conflicting arguments select the keys to delete", remedy, usage=True)


def prompt(table: "Table", name: str, chosen: ranges.Range, guard: UndoGuard) -> str:
    """Return the confirmation prompt for a range delete."""
    count = table.count(**chosen)
    guard.protect(**chosen, dry_run=True)
    return f"Delete {counted(count, 'key')} from {name}?"


def parser() -> Parser:
    """Build the argument parser."""
    found = Parser("regatta del", USAGE, description=DESCRIPTION)
    found.add_argument("table", metavar="TABLE", help="table name")
    found.add_argument("keys", nargs="*", metavar="KEY", help="keys to delete")
    ranges.add_flags(found)
    found.add_argument("--all", action="store_true", help="delete all keys, but keep the table")
    add_yes_flag(found)
    results.add_flag(found)
    encoding.add_flag(found)
    target.add_flags(found)
    return found
