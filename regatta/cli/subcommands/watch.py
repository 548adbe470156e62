"""`regatta watch`: prints the changes of a table as they happen, or runs a command at each."""

import argparse
import os
import re
import signal
from collections.abc import Sequence

from regatta.base.errors import StartError
from regatta.cli.arguments import ranges
from regatta.cli.arguments.command_words import check_there, split
from regatta.cli.arguments.parser import Parser
from regatta.cli.client import target
from regatta.cli.client.connection import async_client_of, checked, errors_explained
from regatta.cli.client.target import Target
from regatta.cli.exits import SUCCESS
from regatta.cli.formats import encoding

FORMATS = ("text", "json", "jsonl")
POSITION = re.compile(r"[1-9][0-9]{0,18}(-[0-9a-f]{32})?")

USAGE = "TABLE [KEY | --prefix P] [flags] [--exec COMMAND | -- COMMAND]"
DESCRIPTION = """\
Print a line for each change of a table or of some keys, from now on until Ctrl-C. It goes on when a
node is restarted, and leaves nothing out.

With --exec, or with a command behind --, run that instead: at once at the first change, never twice
at a time, and then once for all that has changed meanwhile. REGATTA_EVENT, _KEY, _VALUE and
_REVISION in its environment are the newest change, and REGATTA_COUNT is how many keys have changed.
Its standard input has all changes, as -o json prints them. A command that fails is retried, with
the same changes and newer ones."""


def run(arguments: Sequence[str]) -> int:
    """Do what *arguments* ask for, and return the exit code."""
    arguments, command = split(arguments)
    options = parser().parse_args(arguments)
    command = checked_command(command, options)
    check_key(options)
    found = target.find(options)
    import asyncio  # takes longer than all before

    with errors_explained(found, options.table):
        ended_by = asyncio.run(follow(found, options, command))
    if ended_by == signal.SIGINT:
        raise KeyboardInterrupt
    if ended_by:
        from regatta.cli.processes.signals import exit_by

        return exit_by(ended_by)
    return SUCCESS


def check_key(options: argparse.Namespace) -> None:
    """Raise StartError if a single key is given that can't be watched."""
    if options.one_key is None:
        return
    if any(bound is not None for bound in (options.prefix, options.start, options.end)):
        raise StartError("a key goes without --prefix, --from and --to", usage=True)
    if not encoding.decoder(options)(options.one_key):
        raise StartError("the key is empty", "Leave it out to watch the whole table.", usage=True)


def checked_command(words: Sequence[str], options: argparse.Namespace) -> Sequence[str]:
    """Return the command to run, empty if there is none. Raises StartError."""
    if options.exec is None:
        remedy = r"Write a key that begins with a dash as in --in=escaped '\x2dkey'."
        check_there(words, remedy if words and words[0][:1] == "-" else "")
        return words
    if words:
        raise StartError("a command stands behind --exec or behind --", "Give one.", usage=True)
    if not options.exec.strip():
        raise StartError("--exec is empty", usage=True)
    return "/bin/sh", "-c", options.exec


async def follow(found: Target, options: argparse.Namespace, command: Sequence[str]) -> int:
    """Print changes or run a command at them; return the signal that has ended it, 0 for none."""
    from regatta.cli.watching.notices import noted
    from regatta.cli.watching.printing import print_all
    from regatta.cli.watching.replacing import with_deletes
    from regatta.cli.watching.runner import Runner, run_at
    from regatta_client.values import watched_range

    decode = encoding.decoder(options)
    key = None if options.one_key is None else decode(options.one_key)
    bounds = ranges.chosen(options, decode)
    async with checked(async_client_of, found) as client:
        table = client.table(os.fsencode(options.table))
        watch = table.watch(
            key, **bounds, since=options.since, state=options.state, keys_only=options.keys
        )
        updates = with_deletes(
            noted(watch.updates(), options.table),
            *watched_range(key, **bounds),
            is_resumed=options.since is not None,
        )
        if not command:
            await print_all(updates, options.format, keys_only=options.keys)
            return 0
        runner = Runner(
            command, options.table, keys_only=options.keys, fails_fast=options.fail_fast
        )
        return await run_at(updates, runner)


def position(text: str) -> str:
    """Return where a watch goes on. Raises ArgumentTypeError."""
    if not POSITION.fullmatch(text):
        raise argparse.ArgumentTypeError(f"{text!r} is no revision, and no position of -o json")
    return text


def parser() -> Parser:
    """Return what reads the command line."""
    found = Parser("regatta watch", USAGE, description=DESCRIPTION)
    found.add_argument("table", metavar="TABLE", help="its name")
    found.add_argument("one_key", nargs="?", metavar="KEY", help="this one alone")
    ranges.add_flags(found)
    found.add_argument("--state", action="store_true", help="begin with all pairs that are there")
    found.add_argument(
        "--since",
        type=position,
        metavar="REVISION",
        help="begin with the changes after it; with --state too, with all pairs if they are gone",
    )
    found.add_argument("--keys", action="store_true", help="without the values")
    found.add_argument("-o", dest="format", choices=FORMATS, default="text", help="json has all")
    found.add_argument("--exec", metavar="COMMAND", help="what a shell runs at each change")
    found.add_argument("--fail-fast", action="store_true", help="exit when the command fails")
    encoding.add_flag(found)
    target.add_flags(found, reads=True)
    return found
