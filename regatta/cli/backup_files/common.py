"""Flags, error handling and progress output shared by backup and restore."""

import argparse
import json
import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from regatta.base import clock
from regatta.base.errors import StartError
from regatta.base.printable import printable
from regatta.cli.client import target
from regatta.cli.exits import NOT_FOUND, CommandError
from regatta.cli.formats.encoding import as_utf8
from regatta.cli.output.text import counted, print_notice, print_text, replace_notice
from regatta_client import BackupListener, CopiedTable

MIB = 1 << 20
line_s, redraw_s = 10.0, 0.2  # intervals between progress lines, and between terminal redraws


def add_flags(parser: argparse.ArgumentParser) -> None:
    """Add the flags common to both commands."""
    parser.add_argument(
        "--dir", type=Path, default=Path(), help="backup directory (default: current directory)"
    )
    parser.add_argument(
        "--table",
        type=as_utf8,
        action="append",
        metavar="NAME",
        help="process only this table; may be repeated",
    )
    parser.add_argument(
        "--json",
        nargs="?",
        type=lambda text: text.lower() in ("true", "1", "t"),
        const=True,
        default=False,
        metavar="BOOL",
        help="print all output as JSON lines",
    )
    target.add_flags(parser)


def check_directory(directory: Path) -> Path:
    """Return *directory*. Raises StartError if it does not exist."""
    if not os.path.isdir(directory):  # Path.is_dir() raises for a name that is too long
        raise StartError(f"--dir: no such directory: {directory}", "Create it first.", usage=True)
    return directory


@contextmanager
def files_explained(action: str, directory: Path) -> Iterator[None]:
    """Convert errors about missing, damaged or unwritable backup files to StartError."""
    try:
        yield
    except LookupError as error:
        raise CommandError(str(error), exit_code=NOT_FOUND) from None
    except OSError as error:
        remedy = "Free disk space, or use another --dir." if action == "write" else ""
        where = error.filename or directory
        raise StartError(f"cannot {action} {where}: {error.strerror}", remedy) from None
    except ValueError as error:
        raise StartError(str(error)) from None


class ResultPrinter(BackupListener):
    """Prints the result of each table on standard output, and progress on standard error."""

    def __init__(self, action: str, *, as_json: bool) -> None:
        self._action = action
        self._as_json = as_json
        self._rewrites = sys.stderr.isatty() and not as_json
        self._printed_s = clock.monotonic()

    def progress(self, table: str, done_bytes: int, all_bytes: int) -> None:
        """Print the progress of a table, unless progress was printed recently."""
        now_s = clock.monotonic()
        if now_s - self._printed_s < (redraw_s if self._rewrites else line_s):
            return
        self._printed_s = now_s
        if self._as_json:
            facts = {"event": self._action, "table": table, "bytes": done_bytes, "of": all_bytes}
            print_notice(json.dumps(facts))
            return
        of = f" of {all_bytes / MIB:,.0f}" if all_bytes else ""
        text = printable(f"{self._action} {table}: {done_bytes / MIB:,.0f}{of} MiB")
        if self._rewrites:
            replace_notice(text)
        else:
            print_notice(text)

    def note(self, text: str) -> None:
        """Print a non-fatal problem."""
        self._clear()
        line = json.dumps({"event": "note", "text": text}) if self._as_json else printable(text)
        print_notice(line)

    def finished(self, table: CopiedTable) -> None:
        """Report that a table has been backed up."""
        text = f"{table.name}: {counted(table.key_count, 'key')} as of entry {table.revision}"
        facts = {"table": table.name, "pairs": table.key_count, "index": table.revision}
        self.result("table", text, **facts)

    def result(self, event: str, text: str, **facts: object) -> None:
        """Print the result for one table, or the final summary."""
        self._clear()
        line = json.dumps({"event": event, **facts}) if self._as_json else printable(text)
        print_text(line)

    def _clear(self) -> None:
        if self._rewrites:
            replace_notice()
