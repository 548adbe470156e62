"""The command that stands behind -- and is run by `regatta watch` or `regatta lock`."""

import os
import shutil
from collections.abc import Sequence

from regatta.base.errors import StartError


def split(arguments: Sequence[str]) -> tuple[Sequence[str], Sequence[str]]:
    """Return what stands before the first --, and the command behind it."""
    if "--" not in arguments:
        return arguments, ()
    place = list(arguments).index("--")
    if not arguments[place + 1 :]:
        raise StartError("there is no command behind --", usage=True)
    return arguments[:place], arguments[place + 1 :]


def check_there(command: Sequence[str], remedy: str = "") -> None:
    """Raise StartError if there is no such program."""
    if not command or shutil.which(command[0]) is not None:
        return
    if "/" in command[0] and os.path.isfile(command[0]):
        raise StartError(f"{command[0]} is not executable", "Run chmod +x on it.", usage=True)
    raise StartError(f"there is no command {command[0]}", remedy, usage=True)
