"""`regatta hash`: prints a hash of the contents of tables."""

import os
from collections.abc import Sequence

from regatta.cli.arguments.parser import Parser
from regatta.cli.client import target
from regatta.cli.client.connection import connected, one_node
from regatta.cli.exits import SUCCESS
from regatta.cli.output import results

USAGE = "[TABLE] [flags]"
DESCRIPTION = """\
Print a hash of the keys and values in all tables, or in one table. Nodes with the same data have
the same hash. With a list of nodes, the first node that responds is used."""


def run(arguments: Sequence[str]) -> int:
    """Run the command and return its exit code."""
    options = parser().parse_args(arguments)
    with connected(options, one_node(target.find(options))) as client:
        digits = f"{client.hash(os.fsencode(options.table)):016x}"
    results.print_result(options, {"hash": digits}, digits)
    return SUCCESS


def parser() -> Parser:
    """Build the argument parser."""
    found = Parser("regatta hash", USAGE, description=DESCRIPTION)
    found.add_argument(
        "table", nargs="?", default="", metavar="TABLE", help="table name (default: all tables)"
    )
    results.add_flag(found)
    target.add_flags(found)
    return found
