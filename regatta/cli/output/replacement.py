"""Prints the result of `regatta load --replace`."""

import argparse
from typing import TYPE_CHECKING

from regatta.cli.output import results
from regatta.cli.output.commands import command_line
from regatta.cli.output.text import counted

if TYPE_CHECKING:
    from regatta_client import Replacement


def print_replacement(result: "Replacement", promise: str, options: argparse.Namespace) -> None:
    """Print the numbers of keys, and with a *promise* the command that undoes the replacement."""
    counts = result.created, result.changed, result.deleted, result.unchanged
    undo = None
    if not (result.created or result.changed or result.deleted):
        text = f"{counted(result.unchanged, 'key')} unchanged; nothing was written"
    elif options.dry_run:
        form = "{:,} to create, {:,} to change, {:,} to delete, {:,} unchanged"
        text = f"dry run: {form.format(*counts)}; nothing was written"
    else:
        form = "{:,} created, {:,} changed, {:,} deleted, {:,} unchanged"
        text = f"replaced at revision {result.revision}: {form.format(*counts)}"
        if promise:
            flags = [f"--to={result.previous_revision}"]
            undo = command_line("rollback", options.table, flags=flags)
            text += f"; {promise}\nto undo it: {undo}"
    results.print_result(options, result._asdict() | {"undo": undo}, text)
