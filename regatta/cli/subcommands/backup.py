"""`regatta backup`: writes tables of a node that runs to a directory."""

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
Write tables of a node that runs to a directory, each as it is at one moment. They can be written
meanwhile. Whatever goes wrong, the directory keeps the backup that it had."""


def run(arguments: Sequence[str]) -> int:
    """Do what *arguments* ask for, and return the exit code."""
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
    """Return what reads the command line."""
    found = Parser("regatta backup", description=DESCRIPTION)
    ways = found.add_mutually_exclusive_group()
    ways.add_argument(
        "--incremental",
        action="store_true",
        help="add to the backup in the directory what has changed since",
    )
    ways.add_argument(
        "--for-regatta",
        action="store_true",
        help="write it for the original Regatta, whose restore loses a record of every 3 MiB",
    )
    add_flags(found)
    return found
