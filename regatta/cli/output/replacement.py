"""Prints the result of `regatta load --replace`."""

from typing import TYPE_CHECKING

from regatta.cli.output.commands import command_line
from regatta.cli.output.text import counted, print_text

if TYPE_CHECKING:
    from regatta_client import Replacement


def print_replacement(result: "Replacement", promise: str, table: str, *, is_dry_run: bool) -> None:
    """Print the numbers of keys, and with a *promise* the command that undoes the replacement."""
    if not (result.created or result.changed or result.deleted):
        print_text(f"{counted(result.unchanged, 'key')} unchanged; nothing was written")
        return
    counts = result.created, result.changed, result.deleted, result.unchanged
    if is_dry_run:
        form = "{:,} to create, {:,} to change, {:,} to delete, {:,} unchanged"
        print_text(f"dry run: {form.format(*counts)}; nothing was written")
    else:
        form = "{:,} created, {:,} changed, {:,} deleted, {:,} unchanged"
        summary = f"replaced at revision {result.revision}: {form.format(*counts)}"
        print_text(f"{summary}; {promise}" if promise else summary)
    if promise and not is_dry_run:
        undo = command_line("rollback", table, flags=[f"--to={result.previous_revision}"])
        print_text(f"to undo it: {undo}")
