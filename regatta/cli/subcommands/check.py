"""`regatta check`: verifies the directories of a stopped node without modifying them."""

import argparse
import sys
import threading
from collections.abc import Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from regatta.base import clock
from regatta.base.errors import StartError
from regatta.base.files import exists
from regatta.base.printable import printable, table_name
from regatta.cli.arguments.node_settings import raft_settings_of
from regatta.cli.arguments.parser import Parser
from regatta.cli.output import results
from regatta.cli.output.text import counted, print_notice, print_text, replace_notice
from regatta.cluster.peer import known, state_file
from regatta.cluster.replica.opening import log_before
from regatta.config import FLAGS
from regatta.raft import DamagedLog, StableLog, decode_conf_state
from regatta.storage import META_GROUP, TableState, offline
from regatta.storage._check import PageCheck
from regatta.storage.offline import Contents, StoredLog
from regatta.storage.opening import check_format, key_format

SOUND, DAMAGED = 0, 1  # exit codes; usage errors exit with 2

USAGE = "[DIRECTORY... | node flags] [flags]"
DESCRIPTION = """\
Check the directories of a stopped node for damage, without modifying them: every page, record and
log entry, the history, the journal and the checkpoints. The exit code is 0 if no damage is found,
1 if there is damage, and 2 if nothing was checked.

Give the log directory, the data directory, or both. Alternatively, give the flags that the node is
started with, such as --raft.node-host-dir, --raft.wal-dir and --raft.state-machine-dir."""

poll_s, line_s = 0.2, 10.0  # progress intervals: on a terminal, and elsewhere
faults_shown_max = 3
files = ("data.mdb", "checkpoint", "journal")  # a node's directory contains at least one of these


class Verdict(NamedTuple):
    """The check result for one part of a directory."""

    part: str
    summary: str  # a summary of its size
    faults: list[str]


def run(arguments: Sequence[str]) -> int:
    """Run the command and return its exit code."""
    end = [*arguments, "--"].index("--")
    options, others = flag_parser().parse_known_args(arguments[:end])
    given, words = FLAGS.read([*others, *arguments[end:]])
    if words and given:
        raise StartError("give either directories or node flags, not both", usage=True)
    directories = [Path(word) for word in words]
    if not words:
        settings = raft_settings_of(given)
        directories = [settings.log_dir, settings.data_dir]
    with ExitStack() as stack:
        for directory in directories:
            lock_directory(directory, stack)
        return print_results([read_pages(directory) for directory in directories], options)


def flag_parser() -> Parser:
    """Build the parser for the command's own flags. FLAGS finds the directories."""
    found = Parser("regatta check", USAGE, description=DESCRIPTION, others=FLAGS.by_name)
    results.add_flag(found)
    return found


def parser() -> Parser:
    """Build the parser for completion and the manual page."""
    found = flag_parser()
    found.add_argument(
        "directory", nargs="*", metavar="DIRECTORY", help="log or data directory of a stopped node"
    )
    return found


def lock_directory(directory: Path, stack: ExitStack) -> None:
    """Prevent a node from starting on *directory* until *stack* is closed.

    Raises StartError if a node is running there, or if it is not a Regatta directory.
    """
    try:
        check_is_node_directory(directory)
        stack.enter_context(offline.kept_stopped(directory))
    except OSError as error:
        problem = f"cannot read {directory}: {error.strerror}"
        raise StartError(problem, "Run the command as the node's user.", usage=True) from None


def check_is_node_directory(directory: Path) -> None:
    """Raise StartError unless *directory* was created by a node."""
    if not any(exists(directory / name) for name in files):
        inside = sorted({str(path.parent) for path in directory.glob("*/data.mdb")})
        remedy = f"Did you mean {' '.join(inside)}?" if inside else "Give a log or data directory."
        raise StartError(f"{directory} is not a Regatta data directory", remedy, usage=True)


def read_pages(directory: Path) -> Contents:
    """Read all pages of a directory, showing progress. Reject a newer storage format."""
    contents = offline.read(directory, lambda check: watch(check, str(directory)))
    if not contents.faults_in("roots", "records"):
        check_format(directory, contents.records.get(key_format))
    return contents


def watch(check: PageCheck, name: str) -> None:
    """Run a check, and show its progress."""
    is_terminal = sys.stderr.isatty()
    working = threading.Thread(target=check.run, daemon=True)
    working.start()
    printed_s = clock.monotonic()
    while True:
        text = f"{name}: {check.seen_count:,} of {check.page_count:,} pages"
        if is_terminal:
            replace_notice(text)
        elif clock.monotonic() >= printed_s + line_s:
            printed_s = clock.monotonic()
            print_notice(text)
        working.join(poll_s)
        if not working.is_alive():
            break
    if is_terminal:
        replace_notice()


# Results.


@dataclass
class LogDirectory:
    """A log directory: its Raft groups, and the check result for its journal."""

    contents: Contents
    groups: dict[int, StoredLog]
    journal: Verdict


def print_results(found: list[Contents], options: argparse.Namespace) -> int:
    """Print the result for each part, and return the exit code."""
    logs = {directory.node: open_log(directory) for directory in found if directory.is_log}
    verdicts: list[Verdict] = []
    directories = []
    for directory in found:
        # A damaged directory may have lost its node ID.
        log = logs.get(directory.node) if directory.node else None
        own = (
            log_verdicts(logs[directory.node])
            if directory.is_log
            else data_verdicts(directory, log)
        )
        if not results.is_json(options):
            print_text(f"{printable(str(directory.directory))}:")
            print_verdicts(own)
        parts = [verdict._asdict() for verdict in own]
        directories.append({"directory": str(directory.directory), "parts": parts})
        verdicts += own
    problem = ""
    if len({directory.node for directory in found if directory.node}) > 1:
        problem = "these directories belong to different nodes"
    elif damaged_count := sum(bool(verdict.faults) for verdict in verdicts):
        problem = f"DAMAGED: {damaged_count} of {len(verdicts)} parts"
    fields = {"is_sound": not problem, "problem": problem, "directories": directories}
    results.print_result(options, fields, problem or "all sound")
    return DAMAGED if problem else SOUND


def open_log(contents: Contents) -> LogDirectory:
    """Return the log as the node would see it at startup, after replaying the journal."""
    groups = offline.logs_of(contents)
    try:
        count = offline.apply_journal(contents, groups)
    except StartError as error:
        problem = str(error).removeprefix(f"{contents.directory}/")
        return LogDirectory(contents, groups, Verdict("journal", "", [problem]))
    return LogDirectory(
        contents, groups, Verdict("journal", f"{count:,} changes since the last checkpoint", [])
    )


def log_verdicts(log: LogDirectory) -> list[Verdict]:
    """Return the check results for a log directory."""
    found = log.contents
    noted = [fault for name in known.FILES for fault in state_file_faults(found.directory / name)]
    files = Verdict("files", "", found.faults + noted)
    if not found.is_known:
        return [files]
    entry_count = sum(end - first for group in log.groups.values() for first, end, _ in group.runs)
    entries = f"{entry_count:,} in {len(log.groups):,} groups"
    return [
        files,
        Verdict("entries", entries, found.faults_in("roots", "records", "pairs")),
        log.journal,
        Verdict("free pages", "", found.faults_in("free list")),
    ]


def state_file_faults(path: Path) -> list[str]:
    """Return the faults in a cluster state file; a missing file is not a fault."""
    try:
        with path.open("rb") as file:
            state_file.lines_in(file.read(state_file.file_bytes_max + 1), known.FILES[path.name])
    except FileNotFoundError:
        return []
    except (OSError, ValueError) as error:
        return [f"{path.name} is damaged: {error}"]
    return []


def data_verdicts(data: Contents, log: LogDirectory | None) -> list[Verdict]:
    """Return the check results for a data directory, including its consistency with *log*."""
    files = Verdict("files", "", data.faults)
    if not data.is_known:
        return [files]
    tables = offline.tables_of(data)
    faults = offline.table_faults(data, tables)
    is_whole = log is not None and log.contents.is_known and not log.journal.faults
    behind = {other.group: log_faults(other, log.groups) for other in tables if is_whole and log}
    catalogue = [
        *data.faults_in("roots", "records"),
        *offline.name_faults(data, tables),
        *behind.get(META_GROUP, []),
    ]
    named = sorted((table for table in tables if table.name), key=lambda table: table.name)
    return [
        files,
        Verdict("catalogue", f"{len(named):,} tables", catalogue),
        *(
            Verdict(
                f"table {table_name(table.name)}",
                size_of(table, log),
                faults[table.group] + behind.get(table.group, []),
            )
            for table in named
        ),
        Verdict("history", history_size(data), offline.history_faults(data, named)),
        Verdict("orphaned keys", "", offline.other_faults(data, named)),
        Verdict("free pages", "", data.faults_in("free list")),
    ]


def size_of(table: TableState, log: LogDirectory | None) -> str:
    """Describe a table's key count, and the log entries that remain to be applied at startup."""
    text = f"{counted(table.key_count, 'key')} as of entry {table.applied_index}"
    group = log.groups.get(table.group) if log is not None else None
    count = group.last_index - table.applied_index if group is not None else 0
    return f"{text}, and {count:,} more entries in the log" if count > 0 else text


def history_size(data: Contents) -> str:
    """Describe how many undo records and tombstones, and how many former tables there are."""
    records = counted(sum(run.pair_count for run in data.history_runs), "record")
    former_count = len(offline.former_tables(data))
    return f"{records}, and {counted(former_count, 'former table')}" if former_count else records


def log_faults(table: TableState, groups: dict[int, StoredLog]) -> list[str]:
    """Return the reasons why the node would reject a table's log at startup."""
    log = groups.get(table.group) or StoredLog(log_before(table))
    members = decode_conf_state(table.membership)
    if not members.voters:  # the replica is waiting for a snapshot from another node
        log.state = log.state._replace(commit=table.applied_index)
    try:
        StableLog(log, members, table.applied_index, table.applied_term)
    except DamagedLog as error:
        return [f"its log {error}"]
    return []


def print_verdicts(verdicts: Sequence[Verdict]) -> None:
    """Print a line for each sound part, and the first few faults of each damaged part."""
    width = max(len(verdict.part) for verdict in verdicts)
    for part, summary, faults in verdicts:
        if not faults:
            print_text(f"  {part.ljust(width)}  sound    {summary}".rstrip())
        for fault in faults[:faults_shown_max]:
            print_text(f"  {part.ljust(width)}  DAMAGED  {printable(fault)}")
        if len(faults) > faults_shown_max:
            print_text(
                f"  {part.ljust(width)}  DAMAGED  and {len(faults) - faults_shown_max} more faults"
            )
