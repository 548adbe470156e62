"""`regatta replication rewind` and `adopt`: save and discard what the leader cluster lacks."""

import argparse
import json
import os
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from itertools import chain, islice
from pathlib import Path
from typing import IO, TYPE_CHECKING

from regatta.base import clock
from regatta.base.errors import StartError
from regatta.base.files import sync_directory
from regatta.base.printable import printable
from regatta.cli.arguments.parser import Parser
from regatta.cli.client.lost_writes import LostWrites, read_lost_writes, table_events
from regatta.cli.exits import FAILED, SUCCESS
from regatta.cli.output import results
from regatta.cli.output.columns import clipped, print_rows
from regatta.cli.output.commands import with_connection
from regatta.cli.output.confirmation import add_yes_flag, check_can_confirm, is_confirmed
from regatta.cli.output.text import counted, print_notice, print_text

if TYPE_CHECKING:
    from regatta_client import Client, DivergedTable

DESCRIPTION = """\
Make tables follow the leader cluster again that have writes which it lacks, such as those of an old
leader after a promotion. The command shows these writes, saves them to a file of JSON lines, and
then discards them. The tables can be read throughout."""
ADOPT = """\
Make this cluster follow a leader cluster that was rebuilt from a backup. The command saves all keys
of the followed tables to a file of JSON lines, and then copies the tables again. Each old table can
be read until its copy is complete."""
shown_writes_max, shown_columns_max = 10, 60  # for each table, and for each key or value
request_tables_max = 200  # a request may have 64 KiB
poll_s, recheck_s, stuck_s_max = 0.05, 2.0, 60.0


def add_arguments(parser: Parser) -> None:
    """Add the flags of both commands."""
    text = "new file for the writes (default: lost-writes-TIME.jsonl)"
    parser.add_argument("--save", type=Path, metavar="FILE", help=text)
    text = "only show the writes, and save them if --save is given"
    parser.add_argument("--dry-run", action="store_true", help=text)
    add_yes_flag(parser)
    parser.add_alias("-y", "--yes")


def rewind(client: "Client", options: argparse.Namespace) -> int:
    """Run `rewind` and return its exit code."""
    tables, path = client.divergence(*map(os.fsencode, options.tables)), path_to_save(options)
    question, is_done = f"Rewind {counted(len(tables), 'table')}?", not options.dry_run
    with results.text_aside(options):
        if not tables:
            print_text("no table has writes that the leader cluster lacks")
        elif is_done := save_and_confirm(client, tables, path, options, question):
            check_still_saved(tables, client.divergence(*map(os.fsencode, options.tables)))
            names = [os.fsencode(table.name) for table in tables]
            for first in range(0, len(names), request_tables_max):
                client.rewind(*names[first : first + request_tables_max])
    if is_done:
        wait_until_rewound(client, options.tables)
    text = f"{counted(len(tables), 'table')} rewound" if tables and is_done else ""
    results.print_result(options, json_fields(tables, path) | {"is_done": is_done}, text)
    return SUCCESS if is_done or options.dry_run else FAILED


def adopt(client: "Client", options: argparse.Namespace) -> int:
    """Run `adopt` and return its exit code."""
    leader_id, address, tables = client.adopt(dry_run=True)
    question = printable(f"Replace {counted(len(tables), 'table')} with those of {address}?")
    path, is_done = path_to_save(options), not options.dry_run
    with results.text_aside(options):
        if tables:
            is_done = save_and_confirm(client, tables, path, options, question)
        else:
            print_text("no table has to be saved")
    if is_done:
        client.adopt(leader_id)
        wait_until_rewound(client, ())
    text = printable(f"this cluster now follows {address}") if is_done else ""
    fields = json_fields(tables, path) | {"leader": address, "is_done": is_done}
    results.print_result(options, fields, text)
    return SUCCESS if is_done or options.dry_run else FAILED


def json_fields(tables: Sequence["DivergedTable"], path: Path | None) -> dict[str, object]:
    """Return the JSON fields for the tables, and for the file that has their writes."""
    objects = [
        table._asdict()
        | {"was_deleted": table.was_deleted, "lost_options": dict(table.lost_options)}
        for table in tables
    ]
    return {"tables": objects, "file": str(path) if tables and path else None}


def path_to_save(options: argparse.Namespace) -> Path | None:
    """Return the file for the writes; None if they are only shown."""
    given: Path | None = options.save
    if given or options.dry_run:
        return given
    return Path(time.strftime("lost-writes-%Y%m%dT%H%M%SZ.jsonl", time.gmtime()))


def save_and_confirm(
    client: "Client",
    tables: Sequence["DivergedTable"],
    path: Path | None,
    options: argparse.Namespace,
    question: str,
) -> bool:
    """Show and save what the leader lacks; return whether it is to be discarded."""
    if not (options.yes or options.dry_run):
        check_can_confirm()
    if path is None:
        for table in tables:
            show_and_save(client, table, None, tempfile.gettempdir())
        return False
    with new_file(path) as file:
        count = sum(show_and_save(client, table, file, str(path.parent)) for table in tables)
    print_text(printable(f"saved {counted(count, 'line')} to {path}"))
    return not options.dry_run and (options.yes or is_confirmed(question))


@contextmanager
def new_file(path: Path) -> Iterator[IO[bytes]]:
    """Create a private file, and make it durable afterwards. A failure removes it."""
    try:
        with open(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as file:
            try:
                yield file
                file.flush()
                os.fsync(file.fileno())
                sync_directory(path.parent)
            except BaseException:
                path.unlink(missing_ok=True)
                raise
    except BrokenPipeError:
        raise
    except OSError as error:
        problem = f"cannot save the writes to {path}: {error.strerror}; nothing was rewound"
        raise StartError(problem, "Name a new file with --save.") from None


def show_and_save(
    client: "Client", table: "DivergedTable", file: IO[bytes] | None, directory: str
) -> int:
    """Print a table's first lost writes, append all of them to *file*, and return their number."""
    writes = read_lost_writes(client.table(os.fsencode(table.name)), table, directory)
    events = table_events(table)
    with writes.file:
        if writes.line_count or not table.was_deleted:
            print_text(printable(summary(table, writes)))
        if not writes.is_whole_table:
            print_rows(row_of(line) for line in islice(writes.lines(), shown_writes_max))
            if writes.line_count > shown_writes_max:
                print_text(f"  and {writes.line_count - shown_writes_max:,} more")
        if file is not None:
            file.writelines(chain(events, writes.lines()))
    if table.was_deleted:
        print_text(printable(f"{table.name}: was deleted here, but the leader still has it"))
    for option, value in sorted(table.lost_options.items()):
        print_text(f"  {option} is {value} here, and differs at the leader")
    return writes.line_count + len(events)


def summary(table: "DivergedTable", writes: LostWrites) -> str:
    """Return what only this cluster has of a table."""
    keys = counted(writes.line_count, "key")
    if table.is_missing:
        return f"{table.name}: the leader lacks this table of {keys}, so a rewind deletes it"
    if writes.is_whole_table:
        return f"{table.name}: which writes the leader lacks is not known; the table has {keys}"
    count = counted(writes.line_count, "write")
    return f"{table.name}: the leader lacks {count} after revision {table.shared_revision:,}"


def row_of(line: bytes) -> Sequence[str]:
    """Return the revision, event, key and new value of a saved write."""
    record = json.loads(line)
    after = record["after"] or {}
    key, value = record.get("key", "(binary)"), after.get("value", "(binary)" if after else "")
    texts = (clipped(text[: 2 * shown_columns_max], shown_columns_max) for text in (key, value))
    return f"  {record['revision']:,}", record["event"], *texts


def check_still_saved(saved: Sequence["DivergedTable"], now: Sequence["DivergedTable"]) -> None:
    """Raise StartError if the leader lacks more of a table than when its writes were saved."""
    by_name = {table.name: table for table in saved}
    for table in now:
        old = by_name.get(table.name, table)
        has_more_options = bool(table.lost_options.keys() - old.lost_options.keys())
        if table.shared_revision < old.shared_revision or has_more_options:
            problem = f"the leader cluster now lacks more of table {printable(table.name)}"
            raise StartError(f"nothing was rewound: {problem}", "Run the command again.")


def check_not_diverged_again(client: "Client", names: set[str]) -> None:
    """Raise StartError if a rewind has ended, and its table needs another one."""
    if again := {status_name(table.name) for table in client.divergence()} & names:
        problem = f"table {printable(min(again))} has more writes that the leader cluster lacks"
        raise StartError(problem, "Run the command again.")


def status_name(name: str) -> str:
    """Return the name of a table as the status has it."""
    return os.fsencode(name).decode(errors="backslashreplace")


def wait_until_rewound(client: "Client", tables: Sequence[str]) -> None:
    """Wait until the node has rewound the tables, or all. Raises StartError if it cannot do so."""
    names = set(map(status_name, tables)) or {table.name for table in client.replication().tables}
    reported: set[str] = set()
    begun_s = connected_s = checked_s = clock.monotonic()
    while True:
        status, now_s = client.replication(), clock.monotonic()
        waiting = [other for other in status.tables if other.name in names and other.has_diverged]
        if not waiting:
            return
        is_offered = any(table.leader_revision for table in waiting)
        if is_offered and not status.problem:
            connected_s = now_s
            if now_s > checked_s + recheck_s:
                check_not_diverged_again(client, names)
                checked_s = clock.monotonic()
        elif now_s > connected_s + stuck_s_max:
            cause = status.problem or f"table {printable(waiting[0].name)}: {waiting[0].waits_for}"
            problem = f"the rewind waits for the leader cluster: {cause}"
            raise StartError(problem, "It continues by itself: see `regatta replication status`.")
        news = {f"{table.name}: {with_connection(table.waits_for)}" for table in waiting} - reported
        if now_s > begun_s + 2 and len(reported) < 2 * len(names):
            if not reported:
                print_notice("regatta: the rewind continues if you interrupt this command")
            for text in sorted(news):
                print_notice(printable(f"regatta: waiting for table {text}"))
            reported |= news
        time.sleep(poll_s)
