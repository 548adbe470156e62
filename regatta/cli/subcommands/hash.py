"""`regatta hash`: prints a hash of what tables hold."""

import os
from collections.abc import Sequence

from regatta.cli.arguments.parser import Parser
from regatta.cli.client import target
from regatta.cli.client.connection import connected, one_node
from regatta.cli.exits import SUCCESS
from regatta.cli.output.text import print_text

USAGE = "[TABLE] [flags]"
DESCRIPTION = """\
Print a hash of all tables with their keys and values, or of one table. Nodes that have the same
data have the same hash. Of a list of nodes, the first one that responds is asked."""


def run(arguments: Sequence[str]) -> int:
    """Do what *arguments* ask for, and return the exit code."""
    options = parser().parse_args(arguments)
    with connected(options, one_node(target.find(options))) as client:
        print_text(f"{client.hash(os.fsencode(options.table)):016x}")
    return SUCCESS


def parser() -> Parser:
    """Return what reads the command line."""
    found = Parser("regatta hash", USAGE, description=DESCRIPTION)
    found.add_argument("table", nargs="?", default="", metavar="TABLE", help="default: all")
    target.add_flags(found)
    return found
