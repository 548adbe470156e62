"""`regatta history`: prints who changed which keys, and when."""

import argparse
import os
from collections.abc import Sequence
from itertools import islice
from typing import TYPE_CHECKING

from regatta.base.printable import printable
from regatta.cli.arguments import moments, periods, selection
from regatta.cli.arguments.parser import Parser, number
from regatta.cli.client import target
from regatta.cli.client.connection import connected
from regatta.cli.exits import SUCCESS
from regatta.cli.formats import encoding
from regatta.cli.output import differences, history_lines
from regatta.cli.output.commands import command_line
from regatta.cli.output.text import is_terminal, print_notice, time_text

if TYPE_CHECKING:
    from regatta_client import TableHistory
    from regatta_client.blocking.change_list import ChangeList

shown_revisions_max, shown_keys_max = 20, 10  # on a terminal, without --limit

USAGE = "TABLE [KEY | --prefix P] [--since A] [--until B] [--limit N] [flags]"
DESCRIPTION = f"""\
Print the changes of a table, a key or a prefix, newest first. Each revision is shown with the --to
flag that makes `regatta rollback` undo it, together with all later changes of the selected keys.
All revisions of one load or range write have the same flag, which undoes the whole of it.

A terminal shows {shown_revisions_max} revisions with up to {shown_keys_max} keys each, \
unless --limit is given; - marks an old
value, and + a new one. In a pipe, each change is a line with the revision, the --to flag, the time,
the author, the event, the key, and the old and the new value, separated by tabs.

{moments.HELP}"""


def run(arguments: Sequence[str]) -> int:
    """Run the command and return its exit code."""
    options = parser().parse_args(arguments)
    keys, keys_only = selection.chosen(options), options.keys
    periods.check_order(options)
    with connected(options) as client:
        table = client.table(os.fsencode(options.table))
        changes = table.history(
            **keys,
            since=options.since,
            until=options.until,
            limit=options.limit or 0,
            keys_only=keys_only,
        )
        if options.format != "text":
            objects = (
                history_lines.as_object(change, changes.undo_revision, keys_only=keys_only)
                for change in changes
            )
            differences.print_objects(objects, options.format)
        elif is_terminal():
            show(changes, options)
        else:
            lines = (
                history_lines.as_columns(other, changes.undo_revision, keys_only=keys_only)
                for other in changes
            )
            differences.print_lines(lines)
        print_notice(f"regatta: {beginning(changes.status(), options.table)}")
    return SUCCESS


def show(changes: "ChangeList", options: argparse.Namespace) -> None:
    """Print changes on a terminal. Without --limit, print only an overview of the newest."""
    keys = selection.chosen(options)

    def undo() -> str:
        flag = history_lines.undo_flag(changes.undo_revision)
        return flag and command_line("rollback", options.table, flags=[flag], **keys)

    revisions = history_lines.by_revision(changes)
    keys_max = None if options.limit else shown_keys_max
    for revision in islice(revisions, None if options.limit else shown_revisions_max):
        differences.print_lines(
            history_lines.for_people(revision, keys_max, undo(), keys_only=options.keys)
        )
    if rest := next(revisions, None):
        print_notice(f"regatta: for earlier changes, use --until={next(rest).revision}")


def beginning(status: "TableHistory", table: str) -> str:
    """Say where the history of a table begins."""
    name = printable(status.name)
    if not status.retention_s:
        line = command_line("tables set-retention", table, flags=["--retention=1d"])
        return f"the history of {name} is off; `{line}` switches it on"
    time = f" ({time_text(status.oldest_time_ms)})" if status.oldest_time_ms else ""
    found = f"the history of {name} begins at revision {status.oldest_revision}{time}"
    if status.deleted_time_ms:
        line = command_line("tables undelete", table)
        return f"{found}; the table is deleted, and `{line}` brings it back"
    return found


def parser() -> Parser:
    """Build the argument parser."""
    found = Parser("regatta history", USAGE, description=DESCRIPTION)
    selection.add_arguments(found)
    periods.add_flags(
        found,
        "only changes after this revision or time",
        "only changes up to this revision or time",
    )
    found.add_argument("--limit", type=number, metavar="N", help="print the newest N changes")
    differences.add_flags(found)
    encoding.add_flag(found)
    target.add_flags(found)
    return found
