"""`regatta restore`: restores tables from a backup written by `regatta backup`."""

from collections.abc import Sequence
from typing import TYPE_CHECKING

from regatta.base import clock
from regatta.cli.arguments.parser import Parser
from regatta.cli.backup_files.common import (
    ResultPrinter,
    add_flags,
    check_directory,
    files_explained,
)
from regatta.cli.client.connection import connected
from regatta.cli.exits import SUCCESS
from regatta.cli.output.text import counted
from regatta_client import CopiedTable

if TYPE_CHECKING:
    from regatta_client import Client

hash_timeout_s = 600.0  # long enough for a large table

DESCRIPTION = """\
Restore tables from a backup. Once a table is fully uploaded, it atomically replaces the table of
the same name, which stays readable and writable until then. After an interruption, run the same
command again to resume."""


def run(arguments: Sequence[str]) -> int:
    """Run the command and return its exit code."""
    options = parser().parse_args(arguments)
    directory = check_directory(options.dir)
    with files_explained("read", directory), connected(options) as client:
        report = RestoreReport(client, as_json=options.json)
        if options.give_up:
            for name in client.give_up_restore(directory, tables=options.table):
                report.result("given up", f"{name}: no restore is in progress", table=name)
            return SUCCESS
        tables = client.restore(directory, tables=options.table, listener=report)
    report.result("finished", f"restored {counted(len(tables), 'table')}", tables=len(tables))
    return SUCCESS


def parser() -> Parser:
    """Build the argument parser."""
    found = Parser("regatta restore", description=DESCRIPTION)
    found.add_argument(
        "--give-up",
        action="store_true",
        help="cancel unfinished restores of the tables and free their disk space",
    )
    add_flags(found)
    return found


class RestoreReport(ResultPrinter):
    """Prints a summary of each restored table; equal tables have equal hashes on all nodes."""

    def __init__(self, client: "Client", *, as_json: bool) -> None:
        super().__init__("restoring", as_json=as_json)
        self._client = client
        self._begun_s = clock.monotonic()

    def finished(self, table: CopiedTable) -> None:
        """Print a restored table's key count, hash and elapsed time."""
        took_s = clock.monotonic() - self._begun_s
        found = self._hash(table.name)
        self.result(
            "table",
            f"{table.name}: {counted(table.key_count, 'key')}, hash {found}, {took_s:.1f} s",
            **{"table": table.name, "pairs": table.key_count},
            **{"hash": found, "index": table.revision},
        )
        self._begun_s = clock.monotonic()

    def _hash(self, name: str) -> str:
        from regatta_client import RegattaError
        from regatta_client.backup_files import name_of

        try:
            return f"{self._client.hash(name_of(name), timeout_s=hash_timeout_s):016x}"
        except RegattaError as error:
            self.note(f"{name}: restored, but cannot compute its hash: {error}")
            return "unknown"
