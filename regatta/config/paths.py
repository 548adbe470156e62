"""Paths as people write them, with ~ and $HOME, which not every shell replaces."""

import os
import re
from glob import escape, iglob

from regatta.config.stray_characters import slip_in

HOME = re.compile(r"\$HOME(?=/|$)|\$\{HOME\}(?=/|$)")


def parse_path(text: str) -> str:
    """Return a path that the system can be asked for. Raises ValueError.

    What is there already under the name as it is written is meant: earlier versions have made
    directories called ~.
    """
    if b"\0" in os.fsencode(text):
        raise ValueError(text)
    if not is_odd(text) or is_there(text):
        return text
    path = os.path.expanduser(HOME.sub("~", text, count=1) if text.startswith("$") else text)
    if path.startswith("~/") or slip_in(path):
        raise ValueError(text)
    return path


def is_odd(text: str) -> bool:
    """Tell whether a path is most likely not meant to be called as it is written."""
    return text.startswith("~") or bool(slip_in(text))


def is_there(text: str) -> bool:
    """Tell whether something is at this very path, or data whose directory has ids behind it."""
    data = iglob(f"{escape(text)}-[0-9]*-[0-9]*")
    return any(os.path.isfile(path) or has_entries(path) for path in (text, *data))


def has_entries(path: str) -> bool:
    """Tell whether *path* is a directory with something in it."""
    try:
        return bool(os.listdir(path))
    except OSError:
        return False
