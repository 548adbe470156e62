"""Asks for confirmation before something that can't be undone."""

import sys

from regatta.base.errors import StartError
from regatta.base.printable import printable
from regatta.cli.output.text import print_notice


def is_confirmed(text: str) -> bool:
    """Ask on the terminal, and return whether the answer is yes.

    Raises StartError if there is no terminal.
    """
    if not (sys.stdin.isatty() and sys.stderr.isatty()):
        raise StartError("nobody can be asked whether that is meant", "Add --yes.", usage=True)
    print_notice(f"{printable(text)} [y/N] ", end="")
    return sys.stdin.readline().strip().lower() in ("y", "yes")
