"""Decides which files, and which keys, a sync leaves alone."""

import os
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from regatta.cli.syncing.patterns import Pattern

REPOSITORIES = frozenset((b".git", b".hg", b".svn", b".bzr", b".jj"))
METADATA = frozenset(
    (b".gitattributes", b".gitignore", b".gitkeep", b".gitmodules", b".hgignore", b".DS_Store")
)
KUBERNETES = b".."  # begins the names that a mounted ConfigMap or Secret has besides its keys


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
        names = path.split(b"/")
        for pattern in reversed(self.patterns):
            if (is_directory or not pattern.only_directories) and pattern.matches(names):
                return not pattern.is_negated
        return False

    def has_file(self, path: bytes) -> bool:
        """Return whether a file at *path* would be excluded, itself or with one of its parents."""
        end = -1
        while (end := path.find(b"/", end + 1)) >= 0:
            if self.has_entry(path[:end], is_directory=True):
                return True
        return self.has_entry(path, is_directory=False)

    def misplaced(self, directory: bytes, prefix: bytes) -> Iterator[tuple[Pattern, bytes]]:
        """Yield the patterns that begin with the directory's own path or with the key prefix.

        Each comes with the pattern that was probably meant.
        """
        starts = [prefix.strip(b"/").split(b"/")] if prefix else []
        for path in (os.path.abspath(directory), os.path.realpath(directory)):
            names = path.split(b"/")[1:]
            starts += (names[first:] for first in range(len(names)))
        starts.sort(key=len, reverse=True)
        for pattern in self.patterns:
            written = pattern.text.removeprefix(b"!") if pattern.is_negated else pattern.text
            names = [name for name in written.split(b"/") if name not in (b"", b".")]
            start = next((start for start in starts if names[: len(start)] == start), names)
            if len(start) < len(names) and not os.path.lexists(os.path.join(directory, *start)):
                meant = b"/".join([b"!" * pattern.is_negated, *names[len(start) :]])
                yield pattern, meant + b"/" * pattern.only_directories
