"""The flags that select a period of a table's history."""

import argparse

from regatta.base.errors import StartError
from regatta.cli.arguments import moments
from regatta.cli.arguments.parser import Parser


def add_flags(parser: Parser, since: str, until: str, *, needs_since: bool = False) -> None:
    """Add --since and --until; *since* and *until* are their help."""
    moments.add_flag(parser, "--since", since, required=needs_since)
    moments.add_flag(parser, "--until", until)
    parser.add_alias("--from", "--since")
    parser.add_alias("--to", "--until")


def check_order(options: argparse.Namespace) -> None:
    """Raise StartError if the period is reversed. A revision and a time are not compared."""
    since, until = options.since, options.until
    if since is None or until is None or isinstance(since, int) != isinstance(until, int):
        return
    if since > until:
        texts = moments.moment_text(since), moments.moment_text(until)
        problem = "--since ({}) is after --until ({})".format(*texts)
        raise StartError(problem, "Give the earlier one as --since.", usage=True)
