"""`regatta compact`: drops the history of a table."""

from collections.abc import Sequence

from regatta.base.printable import printable
from regatta.cli.arguments import moments
from regatta.cli.arguments.parser import Parser
from regatta.cli.client import target
from regatta.cli.client.connection import connected
from regatta.cli.exits import SUCCESS
from regatta.cli.formats.encoding import as_utf8
from regatta.cli.output import results
from regatta.cli.output.confirmation import add_yes_flag, is_confirmed
from regatta.cli.output.text import print_notice

NOT_ERASURE = """\
Compaction is not secure erasure: old values may remain in the Raft log, in free pages of the
database files, and in backups."""
USAGE = "TABLE [--before REVISION|TIME] [--yes] [flags]"
DESCRIPTION = f"""\
Drop the history of a table now, on all nodes and follower clusters. The current keys stay. Earlier
revisions can no longer be read or rolled back to, and a deleted table can no longer be undeleted.
The command asks for confirmation; without a terminal, it requires --yes.

{NOT_ERASURE}

{moments.HELP}"""


def run(arguments: Sequence[str]) -> int:
    """Run the command and return its exit code."""
    options = parser().parse_args(arguments)
    before, name = options.before, printable(options.table)
    what = f"all history of {name}"
    if before is not None:
        what = f"the history of {name} before {moments.moment_text(before)}"
    with connected(options) as client:
        if not (options.yes or is_confirmed(f"Drop {what}? This cannot be undone.")):
            return SUCCESS
        oldest = client.table(options.table.encode()).compact(before)
    text = f"dropped {what}" + (f"; it now begins at revision {oldest}" if oldest else "")
    results.print_result(options, {"oldest_revision": oldest}, text)
    print_notice(NOT_ERASURE)
    return SUCCESS


def parser() -> Parser:
    """Build the argument parser."""
    found = Parser("regatta compact", USAGE, description=DESCRIPTION)
    found.add_argument("table", type=as_utf8, metavar="TABLE", help="table name")
    moments.add_flag(found, "--before", "keep this revision or time, and later ones, readable")
    add_yes_flag(found)
    results.add_flag(found)
    target.add_flags(found)
    return found
