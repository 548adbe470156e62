"""Handles the command after --, which `regatta watch` or `regatta lock` runs."""

import os
import shutil
from collections.abc import Sequence

from regatta.base.errors import StartError


def split(arguments: Sequence[str]) -> tuple[Sequence[str], Sequence[str]]:
    """Return the arguments before the first --, and the command after it."""
    if "--" not in arguments:
        return arguments, ()
    place = list(arguments).index("--")
    if not arguments[place + 1 :]:
        raise StartError("missing command after --", usage=True)
    return arguments[:place], arguments[place + 1 :]


def check_there(command: Sequence[str], remedy: str = "") -> None:
    """Raise StartError if the program does not exist or is not executable."""
    if not command or shutil.which(command[0]) is not None:
        return
    if "/" in command[0] and os.path.isfile(command[0]):
        raise StartError(f"{command[0]} is not executable", "Run chmod +x on it.", usage=True)
    raise StartError(f"command not found: {command[0]}", remedy, usage=True)
