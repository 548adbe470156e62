"""Decides which files, and which keys, a sync leaves alone."""

import argparse
import re
from collections.abc import Sequence
from fnmatch import translate
from typing import NamedTuple

from regatta.cli.formats.encoding import as_utf8, from_text, leftover_in

REPOSITORIES = frozenset((b".git", b".hg", b".svn", b".bzr", b".jj"))
METADATA = frozenset(
    (b".gitattributes", b".gitignore", b".gitkeep", b".gitmodules", b".hgignore", b".DS_Store")
)
KUBERNETES = b".."  # begins the names that a mounted ConfigMap or Secret has besides its keys


class Pattern(NamedTuple):
    """A pattern of --exclude."""

    parts: tuple[re.Pattern[str] | None, ...]  # one for each name of a path; None stands for **
    only_directories: bool

    def matches(self, names: Sequence[str]) -> bool:
        """Return whether the pattern matches the whole path that consists of *names*."""
        matched = {0}  # the numbers of leading names that the parts so far can match
        for part in self.parts:
            if part is None:
                matched = set(range(min(matched), len(names)))
            else:
                matched = {count + 1 for count in matched if is_match(part, names, count)}
            if not matched:
                return False
        return len(names) in matched


def is_match(part: re.Pattern[str], names: Sequence[str], index: int) -> bool:
    """Return whether there is a name at *index*, and *part* matches it."""
    return index < len(names) and part.match(names[index]) is not None


def pattern(argument: str) -> Pattern:
    """Parse a pattern as in .gitignore, but without negation. Raises ArgumentTypeError."""
    text = as_utf8(argument)
    names = [name for name in text.split("/") if name not in ("", ".")]
    if not names or ".." in names:
        raise argparse.ArgumentTypeError(f"{text!r} matches no path in the directory")
    if text.startswith("!"):
        raise argparse.ArgumentTypeError("patterns cannot be negated; ?name matches !name")
    if leftover := leftover_in(from_text(text)):
        raise argparse.ArgumentTypeError(f"{text!r} has {leftover}")
    if "/" not in text.rstrip("/"):
        names.insert(0, "**")
    if names[-1] == "**":
        names.append("*")
    parts = (None if name == "**" else re.compile(translate(name)) for name in names)
    return Pattern(tuple(parts), only_directories=text.endswith("/"))


class Exclusions(NamedTuple):
    """The patterns of --exclude, and the names that are always excluded. Paths are relative."""

    patterns: Sequence[Pattern] = ()

    def has_entry(self, path: bytes, *, is_directory: bool) -> bool:
        """Return whether a directory entry is excluded, regardless of its parents."""
        name = path.rpartition(b"/")[2]
        if name in REPOSITORIES or name in METADATA or name.startswith(KUBERNETES):
            return True
        if not self.patterns:
            return False
        names = path.decode("utf-8", "surrogateescape").split("/")
        return any(
            one.matches(names) for one in self.patterns if is_directory or not one.only_directories
        )

    def has_file(self, path: bytes) -> bool:
        """Return whether a file at *path* would be excluded, itself or with one of its parents."""
        end = -1
        while (end := path.find(b"/", end + 1)) >= 0:
            if self.has_entry(path[:end], is_directory=True):
                return True
        return self.has_entry(path, is_directory=False)
