"""`regatta watch`: prints the changes of a table as they happen, or runs a command on them."""

import argparse
import os
import re
import signal
from collections.abc import Sequence
from typing import TYPE_CHECKING

from regatta.base.errors import StartError
from regatta.cli.arguments import moments, ranges
from regatta.cli.arguments.command_words import check_there, split
from regatta.cli.arguments.parser import Parser
from regatta.cli.client import target
from regatta.cli.client.connection import async_client_of, create_client, errors_explained
from regatta.cli.client.target import Target
from regatta.cli.exits import SUCCESS
from regatta.cli.formats import encoding
from regatta.cli.output import results

if TYPE_CHECKING:
    from regatta_client import AsyncTable

POSITION = re.compile(r"[1-9][0-9]{0,18}-[0-9a-f]{32}(@[0-9]{1,19}\.[0-9]{1,19})?")

USAGE = "TABLE [KEY | --prefix P] [flags] [--exec COMMAND | -- COMMAND]"
DESCRIPTION = """\
Print a line for each change to a table, a key or a key range, until Ctrl-C. The watch resumes after
a node restart without missing any change.

With --exec, or a command after --, run that command instead. It starts immediately on the first
change and never runs concurrently; changes made during a run are passed together to the next run.
The variables REGATTA_EVENT, _KEY, _VALUE and _REVISION describe the latest change, and
REGATTA_COUNT is the number of changed keys. Standard input contains all changes in the -o json
format. A failed command is retried with the same changes plus any newer ones."""


def run(arguments: Sequence[str]) -> int:
    """Run the command and return its exit code."""
    arguments, command = split(arguments)
    options = parser().parse_args(arguments)
    command = checked_command(command, options)
    check_key(options)
    found = target.find(options)
    import asyncio  # takes longer to import than everything above

    with errors_explained(found, options.table):
        ended_by = asyncio.run(follow(found, options, command))
    if ended_by == signal.SIGINT:
        raise KeyboardInterrupt
    if ended_by:
        from regatta.cli.processes.signals import exit_by

        return exit_by(ended_by)
    return SUCCESS


def check_key(options: argparse.Namespace) -> None:
    """Raise StartError if the KEY argument is empty or is combined with a range."""
    if options.one_key is None:
        return
    if any(bound is not None for bound in (options.prefix, options.start, options.end)):
        raise StartError("a key cannot be combined with --prefix, --start or --end", usage=True)
    if not encoding.decoder(options)(options.one_key):
        raise StartError("the key is empty", "Omit it to watch the whole table.", usage=True)


def checked_command(words: Sequence[str], options: argparse.Namespace) -> Sequence[str]:
    """Return the command to run, empty if there is none. Raises StartError."""
    if options.exec is None:
        remedy = r"To watch a key that begins with a dash, write --in=escaped '\x2dkey'."
        check_there(words, remedy if words and words[0][:1] == "-" else "")
        return words
    if words:
        raise StartError("--exec conflicts with a command after --", "Give only one.", usage=True)
    if not options.exec.strip():
        raise StartError("--exec is empty", usage=True)
    return "/bin/sh", "-c", options.exec


async def follow(found: Target, options: argparse.Namespace, command: Sequence[str]) -> int:
    """Print changes or run a command on them; return the signal that ended the watch, or 0."""
    from regatta.cli.watching.notices import with_notices
    from regatta.cli.watching.printing import print_all
    from regatta.cli.watching.replacing import with_deletes
    from regatta.cli.watching.runner import Runner, run_at
    from regatta_client.values import watched_range

    decode = encoding.decoder(options)
    key = None if options.one_key is None else decode(options.one_key)
    bounds = ranges.chosen(options, decode)
    async with create_client(async_client_of, found) as client:
        table = client.table(os.fsencode(options.table))
        first_key, range_end = watched_range(key, **bounds)
        watch = table.watch(
            key,
            **bounds,
            since=await resolved_since(table, first_key, options),
            state=options.state,
            keys_only=options.keys,
            previous=options.previous,
            every_key=options.every_key,
        )
        updates = with_deletes(
            with_notices(watch.updates(), options.table),
            first_key,
            range_end,
            is_resumed=options.since is not None,
        )
        if not command:
            await print_all(updates, options.format, keys_only=options.keys)
            return 0
        runner = Runner(
            command, options.table, keys_only=options.keys, fails_fast=options.fail_fast
        )
        return await run_at(updates, runner)


async def resolved_since(
    table: "AsyncTable", key: bytes, options: argparse.Namespace
) -> int | str | None:
    """Return --since, with a time replaced by its revision. *key* is one that may be read."""
    from regatta_client import OutOfRange, Reason, Snapshot

    since: moments.Moment | str | None = options.since
    if since is None or isinstance(since, int | str):
        return since
    snapshot = Snapshot(since)
    try:
        await table.exists(key, at=snapshot)
    except OutOfRange as error:
        if not options.state or error.reason != Reason.REVISION_COMPACTED:
            raise
    return snapshot.revision or None


def position(text: str) -> moments.Moment | str:
    """Parse a revision, a time, or a position from -o json. Raises ArgumentTypeError."""
    return text if POSITION.fullmatch(text) else moments.past_moment(text)


def parser() -> Parser:
    """Build the argument parser."""
    found = Parser("regatta watch", USAGE, description=DESCRIPTION)
    found.add_argument("table", metavar="TABLE", help="table name")
    found.add_argument("one_key", nargs="?", metavar="KEY", help="watch only this key")
    ranges.add_flags(found)
    found.add_argument("--state", action="store_true", help="start with all existing keys")
    found.add_argument(
        "--since",
        type=position,
        metavar=moments.METAVAR,
        help="start after this revision or time; with --state, fall back to all existing keys if "
        "those changes are no longer available",
    )
    values = found.add_mutually_exclusive_group()
    values.add_argument("--keys", action="store_true", help="omit the values")
    values.add_argument(
        "--previous",
        action="store_true",
        help="add the previous value of each key; needs the table's history",
    )
    found.add_argument(
        "--every-key",
        action="store_true",
        help="report a large range delete key by key; needs the table's history",
    )
    results.add_flag(found, text="json and jsonl print a line with all fields for each change")
    found.add_argument("--exec", metavar="COMMAND", help="shell command to run on each change")
    found.add_argument("--fail-fast", action="store_true", help="exit when the command fails")
    encoding.add_flag(found)
    target.add_flags(found, reads=True)
    return found
