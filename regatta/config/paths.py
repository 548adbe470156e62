"""Parses paths, expanding ~ and $HOME, which the shell does not always expand."""

import locale
import os
import re
from contextlib import suppress
from glob import escape, iglob

from regatta.config.stray_characters import slip_in

HOME = re.compile(r"\$HOME(?=/|$)|\$\{HOME\}(?=/|$)")


def parse_path(text: str) -> str:
    """Return a valid file system path with the home directory expanded. Raises ValueError.

    A path that already exists as written is not expanded, because earlier versions created
    directories named ~.
    """
    if b"\0" in os.fsencode(text):
        raise ValueError(text)
    if not is_odd(text) or path_exists(text):
        return in_existing_encoding(text)
    path = os.path.expanduser(HOME.sub("~", text, count=1) if text.startswith("$") else text)
    if path.startswith("~/") or slip_in(path):
        raise ValueError(text)
    return in_existing_encoding(path)


def in_existing_encoding(path: str) -> str:
    """Return a path in the locale's encoding if only that form exists.

    Python encoded paths that way before 3.15, and now uses UTF-8.
    """
    with suppress(UnicodeEncodeError):
        earlier = os.fsdecode(path.encode(locale.getencoding(), "surrogateescape"))
        if earlier != path and not path_exists(path) and path_exists(earlier):
            return earlier
    return path


def is_odd(text: str) -> bool:
    """Return whether a path is probably not meant literally."""
    return text.startswith("~") or bool(slip_in(text))


def path_exists(text: str) -> bool:
    """Return whether a file or data exists at this literal path, with or without the id suffix."""
    data = iglob(f"{escape(text)}-[0-9]*-[0-9]*")
    return any(os.path.isfile(path) or has_entries(path) for path in (text, *data))


def has_entries(path: str) -> bool:
    """Return whether *path* is a non-empty directory."""
    try:
        return bool(os.listdir(path))
    except OSError:
        return False
