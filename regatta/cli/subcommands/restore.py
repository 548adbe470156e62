"""`regatta restore`: restores tables from a backup written by `regatta backup`."""

import argparse
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING

from regatta.base import clock
from regatta.cli.arguments.moments import METAVAR, parse_moment
from regatta.cli.arguments.parser import Parser
from regatta.cli.backup_files.common import (
    ResultPrinter,
    add_flags,
    files_explained,
    parse,
    print_list,
    storage_of,
)
from regatta.cli.client.connection import connected, table_exists
from regatta.cli.client.undo_guard import UNDO_HELP, UndoGuard, warn_of_dropped_table
from regatta.cli.exits import SUCCESS, WRONG_USAGE, CommandError
from regatta.cli.formats.encoding import as_utf8
from regatta.cli.output.confirmation import add_yes_flag, can_confirm, is_confirmed
from regatta.cli.output.text import counted
from regatta_client import CopiedTable
from regatta_client.backup_files import name_of
from regatta_client.backup_reader import BackupReader

if TYPE_CHECKING:
    from regatta_client import Client
    from regatta_client.restore_points import RestorePoint

hash_timeout_s = 600.0  # long enough for a large table

USAGE = "[DIRECTORY | s3://BUCKET/PATH] [--table TABLE] [--to REVISION|TIME] [flags]"
DESCRIPTION = f"""\
Restore tables from a backup. Once a table is fully uploaded, it atomically replaces the table of
the same name, which stays readable and writable until then. After an interruption, run the same
command again to resume.
{UNDO_HELP}

With --to, the restore stops inside an incremental backup: at any revision or time from the end of
the full backup to the last incremental one.

If the location has several backups, the newest is restored, or the one that --to falls into."""


def run(arguments: Sequence[str]) -> int:
    """Run the command and return its exit code."""
    options = parse(parser(), arguments)
    notes = ResultPrinter("restoring", options)
    location = storage_of(options, notes)
    if options.list:
        print_list(location, notes, options)
        return SUCCESS
    with files_explained("read", location):
        source = BackupReader(location, notes)
        check_selection(options, source)
    with (
        files_explained("read", location),
        connected(options) as client,
        RestoreReport(client, options) as report,
    ):
        if options.give_up:
            chosen = source.names(options.table, options.to)
            names = client.give_up_restore(source, tables=chosen, as_name=options.as_name)
            for name in names:
                report.result("given up", f"{name}: no restore is in progress", table=name)
            return SUCCESS
        from regatta_client.blocking.restore import Restore

        restore = Restore(client._nodes, source, report)
        plan = restore.plan(options.table, options.to, options.as_name)
        if not confirm_and_protect(client, dict(plan), options):
            return SUCCESS
        report.reset_clock()
        tables = restore.run(plan, options.to)
    report.result("finished", f"restored {counted(len(tables), 'table')}", tables=len(tables))
    return SUCCESS


def confirm_and_protect(
    client: "Client", points: Mapping[str, "RestorePoint"], options: argparse.Namespace
) -> bool:
    """Warn of what cannot be undone, and protect the rest. Return false if the user declines."""
    guards = {name: UndoGuard(client.table(name_of(name))) for name in points}
    dropped = []
    for name, guard in guards.items():
        guard.protect(dry_run=True)
        if guard.is_protected and drops_deleted_table(client, name, points[name]):
            warn_of_dropped_table(name_of(name))
            dropped.append(name)
    if not options.yes and can_confirm() and not may_proceed(client, options.as_name, dropped):
        return False
    for guard in guards.values():
        guard.protect()
    return True


def drops_deleted_table(client: "Client", name: str, point: "RestorePoint") -> bool:
    """Return whether a restore would drop the history of a deleted table."""
    from regatta_client import RegattaError
    from regatta_client.blocking.restore import dry_run

    with suppress(RegattaError):  # the restore itself retries, or reports the error
        return dry_run(client._nodes, name_of(name), point.options).drops_history
    return False


def may_proceed(client: "Client", as_name: str | None, dropped: Sequence[str]) -> bool:
    """Ask before deleted tables are dropped, or --as replaces a table."""
    if dropped:
        return is_confirmed(f"Restore, and drop the deleted keys of {', '.join(dropped)}?")
    if as_name is None or not table_exists(client.table(as_name.encode())):
        return True
    return is_confirmed(f"Replace all keys of the table {as_name} with those of the backup?")


def check_selection(options: argparse.Namespace, source: BackupReader) -> None:
    """Raise CommandError unless the flags that apply to one table have exactly one."""
    if options.as_name == "":
        raise CommandError("--as: the name is empty", "Name a table.", exit_code=WRONG_USAGE)
    if options.as_name is not None:
        problem, remedy = "--as names one table", "Select one with --table."
    elif isinstance(options.to, int):
        problem = "--to: a revision belongs to one table"
        remedy = "Select one with --table, or restore to a time."
    else:
        return
    count = len(source.names(options.table, options.to))
    if count != 1:
        origin = "--table selects" if options.table else "the backup has"
        raise CommandError(f"{problem}, but {origin} {count}", remedy, exit_code=WRONG_USAGE)


def parser() -> Parser:
    """Build the argument parser."""
    found = Parser("regatta restore", USAGE, description=DESCRIPTION)
    found.add_argument(
        "--to",
        type=parse_moment,
        metavar=METAVAR,
        help="restore the state at this revision of one table, or at a time such as 14:02 or "
        "'10m ago' (default: the end of the backup)",
    )
    found.add_argument(
        "--as",
        dest="as_name",
        type=as_utf8,
        metavar="TABLE",
        help="restore one table under this name, and leave the original unchanged",
    )
    found.add_argument(
        "--give-up",
        action="store_true",
        help="cancel unfinished restores of the tables and free their disk space",
    )
    add_yes_flag(found)
    add_flags(found)
    return found


class RestoreReport(ResultPrinter):
    """Prints a summary of each restored table; equal tables have equal hashes on all nodes."""

    def __init__(self, client: "Client", options: argparse.Namespace) -> None:
        super().__init__("restoring", options)
        self._client = client
        self._begun_s = clock.monotonic()
        self._revision = 0  # at which the current table stops; 0 without --to

    def stops_at(self, table: str, revision: int) -> None:
        """Remember the revision for the table's summary."""
        self._revision = revision

    def finished(self, table: CopiedTable) -> None:
        """Print a restored table's key count, hash and elapsed time."""
        took_s = clock.monotonic() - self._begun_s
        found = self._hash(table.name)
        as_of = f" as of revision {self._revision}" if self._revision else ""
        self.result(
            "table",
            f"{table.name}: {counted(table.key_count, 'key')}{as_of}, hash {found}, {took_s:.1f} s",
            **{"table": table.name, "pairs": table.key_count},
            **{"hash": found, "index": table.revision},
            **({"to_revision": self._revision} if self._revision else {}),
        )
        self.reset_clock()

    def reset_clock(self) -> None:
        """Count the next table's elapsed time from now."""
        self._begun_s = clock.monotonic()

    def _hash(self, name: str) -> str:
        from regatta_client import RegattaError

        try:
            return f"{self._client.hash(name_of(name), timeout_s=hash_timeout_s):016x}"
        except RegattaError as error:
            self.note(f"{name}: restored, but cannot compute its hash: {error}")
            return "unknown"
