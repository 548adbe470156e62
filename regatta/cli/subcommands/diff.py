"""`regatta diff`: prints the keys that differ between two revisions."""

import os
from collections.abc import Sequence

from regatta.cli.arguments import moments, periods, selection
from regatta.cli.arguments.parser import Parser
from regatta.cli.client import target
from regatta.cli.client.connection import connected
from regatta.cli.exits import SUCCESS
from regatta.cli.formats import encoding
from regatta.cli.output import differences

USAGE = "TABLE [KEY | --prefix P] --since REVISION|TIME [--until REVISION|TIME]"
DESCRIPTION = f"""\
Print the keys that differ between two revisions or times, in key order. On a terminal, - marks the
value at --since, and + the value at --until. In a pipe, each line has the event (created, changed
or deleted), the key and the two values, separated by tabs.

{moments.HELP}"""


def run(arguments: Sequence[str]) -> int:
    """Run the command and return its exit code."""
    options = parser().parse_args(arguments)
    keys, keys_only = selection.chosen(options), options.keys
    periods.check_order(options)
    with connected(options) as client:
        table = client.table(os.fsencode(options.table))
        found = table.diff(options.since, options.until, **keys, keys_only=keys_only)
        if options.format == "text":
            differences.print_lines(differences.text_lines(found, keys_only=keys_only))
        else:
            objects = (
                differences.difference_fields(difference, keys_only=keys_only)
                for difference in found
            )
            differences.print_objects(objects, options.format)
    return SUCCESS


def parser() -> Parser:
    """Build the argument parser."""
    found = Parser("regatta diff", USAGE, description=DESCRIPTION)
    selection.add_arguments(found)
    periods.add_flags(
        found, "the earlier state", "the later state (default: the newest)", needs_since=True
    )
    differences.add_flags(found)
    encoding.add_flag(found)
    target.add_flags(found)
    return found
