"""Asks for confirmation before a destructive action."""

import argparse
import sys

from regatta.base.errors import StartError
from regatta.base.printable import printable
from regatta.cli.output.text import print_notice


def add_yes_flag(parser: argparse.ArgumentParser) -> None:
    """Add --yes."""
    parser.add_argument("--yes", action="store_true", help="do not ask for confirmation")


def can_confirm() -> bool:
    """Return whether there is a terminal to ask on."""
    return sys.stdin.isatty() and sys.stderr.isatty()


def check_can_confirm() -> None:
    """Raise StartError if there is no terminal."""
    if not can_confirm():
        raise StartError("cannot ask for confirmation without a terminal", "Add --yes.", usage=True)


def is_confirmed(text: str) -> bool:
    """Ask on the terminal, and return whether the answer is yes.

    Raises StartError if there is no terminal.
    """
    check_can_confirm()
    print_notice(f"{printable(text)} [y/N] ", end="")
    return sys.stdin.readline().strip().lower() in ("y", "yes")
