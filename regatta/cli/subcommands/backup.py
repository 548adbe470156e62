"""`regatta backup`: backs up the tables of a running node to a directory."""

from collections.abc import Sequence

from regatta.cli.arguments.parser import Parser
from regatta.cli.backup_files.common import (
    ResultPrinter,
    add_flags,
    check_directory,
    files_explained,
)
from regatta.cli.backup_files.go_format import rewrite_for_original
from regatta.cli.client.connection import connected
from regatta.cli.exits import SUCCESS
from regatta.cli.output.text import counted

DESCRIPTION = """\
Back up the tables of a running node to a directory. Each table is saved as a consistent snapshot,
and stays writable meanwhile. If the backup fails, the previous one in the directory is kept."""


def run(arguments: Sequence[str]) -> int:
    """Run the command and return its exit code."""
    options = parser().parse_args(arguments)
    directory, report = (
        check_directory(options.dir),
        ResultPrinter("backing up", as_json=options.json),
    )
    with files_explained("write", directory), connected(options) as client:
        tables = client.backup(
            directory,
            tables=options.table,
            incremental=options.incremental,
            rewrite=rewrite_for_original if options.for_regatta else None,
            listener=report,
        )
    report.result("finished", f"backed up {counted(len(tables), 'table')}", tables=len(tables))
    return SUCCESS


def parser() -> Parser:
    """Build the argument parser."""
    found = Parser("regatta backup", description=DESCRIPTION)
    ways = found.add_mutually_exclusive_group()
    ways.add_argument(
        "--incremental",
        action="store_true",
        help="add only the changes since the last backup in the directory",
    )
    ways.add_argument(
        "--for-regatta",
        action="store_true",
        help="write a backup for Go Regatta, whose restore otherwise loses one record per 3 MiB",
    )
    add_flags(found)
    return found
