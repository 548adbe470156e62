"""Flags, error handling and progress output shared by backup and restore."""

import argparse
import json
import os
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from itertools import pairwise
from pathlib import Path
from typing import Self

from regatta.base import clock
from regatta.base.errors import StartError
from regatta.base.printable import printable
from regatta.cli.client import target
from regatta.cli.exits import NOT_FOUND, CommandError
from regatta.cli.formats.encoding import as_utf8
from regatta.cli.output import results
from regatta.cli.output.commands import with_connection
from regatta.cli.output.text import counted, print_notice, print_text, replace_notice
from regatta_client import BackupListener, CopiedTable
from regatta_client.backup_directory import DirectoryStorage, Rewrite
from regatta_client.backup_reader import BackupReader
from regatta_client.backup_storage import Storage
from regatta_client.snapshot_file import SnapshotStorage, is_snapshot

MIB = 1 << 20
BOOLEANS = {"true", "t", "1", "yes", "on", "false", "f", "0", "no", "off"}
# The fields of --json that have other names in -o json.
FIELD_NAMES = {
    "table": "name",
    "pairs": "key_count",
    "index": "revision",
    "compared": "is_compared",
}
line_s, redraw_s = 10.0, 0.2  # intervals between progress lines, and between terminal redraws


def add_flags(parser: argparse.ArgumentParser) -> None:
    """Add the flags common to both commands."""
    parser.add_argument(
        "location",
        nargs="?",
        metavar="DIRECTORY|s3://BUCKET/PATH",
        help="where the backup is, or a file of etcdctl snapshot save (default: current directory)",
    )
    parser.add_argument("--dir", metavar="DIRECTORY", help="the same location, as a flag")
    parser.add_argument(
        "--list", action="store_true", help="only list the backups, and the times that they cover"
    )
    parser.add_argument(
        "--table",
        type=as_utf8,
        action="append",
        metavar="TABLE",
        help="process only this table; may be repeated",
    )
    results.add_flag(parser)
    parser.add_argument(  # prints events as JSON lines, like Go Regatta's flag
        "--json",
        nargs="?",
        type=lambda text: text.lower() in ("true", "1", "t"),
        const=True,
        default=False,
        metavar="BOOL",
        help=argparse.SUPPRESS,
    )
    target.add_flags(parser)


def parse(parser: argparse.ArgumentParser, arguments: Sequence[str]) -> argparse.Namespace:
    """Parse the arguments. A location after --json is not taken for the value of that flag."""
    words = [
        "--json=true" if word == "--json" and following.lower() not in BOOLEANS else word
        for word, following in pairwise([*arguments, ""])
    ]
    options = parser.parse_args(words)
    if options.json and results.is_json(options):
        raise StartError("--json and -o cannot be combined", "Give only -o json.", usage=True)
    return options


def storage_of(
    options: argparse.Namespace,
    listener: BackupListener,
    *,
    may_create: bool = False,
    rewrite: Rewrite | None = None,
) -> Storage:
    """Return the directory, bucket or snapshot that the arguments name. Raises StartError."""
    if options.location is not None and options.dir is not None:
        problem = f"two locations were given: {options.location} and --dir={options.dir}"
        raise StartError(problem, "Give only one. To select a table, use --table.", usage=True)
    text = options.location or options.dir or "."
    if text.lower().startswith("s3://"):
        from regatta.cli.backup_files.s3_bucket import Bucket  # needs the extra
        from regatta.cli.backup_files.s3_storage import BucketStorage

        return BucketStorage(Bucket(text, listener.note, waits_for_server=not options.list))
    # Path.is_dir() raises for a name that is too long.
    if os.path.isdir(text) or (may_create and ":/" not in text and not os.path.lexists(text)):
        return DirectoryStorage(Path(text), rewrite)
    if not may_create and is_snapshot(text):
        return SnapshotStorage(Path(text))
    flag = "" if options.dir is None else "--dir: "
    remedy = "Use a directory or s3://bucket/path."
    if os.path.isfile(text) and not may_create:
        remedy = "Use a directory, s3://bucket/path, or a file of `etcdctl snapshot save`."
    raise StartError(f"{flag}no such directory: {text}", remedy, usage=True)


def print_list(storage: Storage, listener: BackupListener, options: argparse.Namespace) -> None:
    """Print the backups at a location. Raises StartError."""
    from regatta.cli.backup_files.listing import list_backups

    with files_explained("read", storage):
        reader = BackupReader(storage, listener)
        if isinstance(storage, DirectoryStorage | SnapshotStorage) and len(storage.folders()) < 2:
            reader.newest()  # scripts rely on a failure if the directory has no valid backup
        list_backups(reader, options)


@contextmanager
def files_explained(action: str, storage: Storage) -> Iterator[None]:
    """Convert errors about missing, damaged or unwritable backup files to StartError."""
    try:
        yield
    except LookupError as error:
        raise CommandError(str(error), exit_code=NOT_FOUND) from None
    except OSError as error:
        if not isinstance(storage, DirectoryStorage | SnapshotStorage):
            raise StartError(f"cannot {action} {error}", getattr(error, "remedy", "")) from None
        remedy = "Free disk space, or use another --dir." if action == "write" else ""
        where = error.filename or storage
        raise StartError(f"cannot {action} {where}: {error.strerror}", remedy) from None
    except ValueError as error:
        raise StartError(str(error)) from None


class ResultPrinter(BackupListener):
    """Prints the result of each table on standard output, and progress on standard error.

    With -o json, the results are collected, and printed when the block exits.
    """

    def __init__(self, action: str, options: argparse.Namespace) -> None:
        self._action, self._options = action, options
        self._as_json = options.json
        self._tables: list[dict[str, object]] = []
        self.summary: dict[str, object] = {}  # the fields of -o json, besides the tables
        self._rewrites = sys.stderr.isatty() and not options.json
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
        text = with_connection(text)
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
        if not results.is_json(self._options):
            print_text(json.dumps({"event": event, **facts}) if self._as_json else printable(text))
        elif "table" in facts:
            self._add_table({FIELD_NAMES.get(name, name): facts[name] for name in facts})

    def _add_table(self, fields: dict[str, object]) -> None:
        """Add a table's result. The verification of a backup just taken joins that result."""
        for table in self._tables if "location" in fields else ():
            if table["name"] == fields["name"] and "location" not in table:
                table.update(fields)
                return
        self._tables.append(fields)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        if kind is None or self._tables:  # a failure does not undo the earlier tables
            results.print_result(self._options, self.summary | {"tables": self._tables})

    def _clear(self) -> None:
        if self._rewrites:
            replace_notice()
