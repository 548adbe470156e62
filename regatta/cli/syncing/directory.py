"""Lists and reads the files of a directory tree, and notices if they change meanwhile."""

import errno
import os
import stat
from collections import Counter
from collections.abc import Iterator
from typing import NamedTuple

from regatta.base import limits
from regatta.cli.exits import CommandError
from regatta.cli.formats.encoding import readable
from regatta.cli.syncing.exclusions import REPOSITORIES, Exclusions

# Paths that lead to one directory. Without a limit, a few links could multiply them exponentially.
visits_max = 100
KINDS = {
    stat.S_IFIFO: "a FIFO",
    stat.S_IFSOCK: "a socket",
    stat.S_IFCHR: "a device",
    stat.S_IFBLK: "a device",
}
EXCLUDE = "Nothing was written. Use --exclude to leave it out."


class DirectoryChanged(Exception):
    """A file was written, added or removed while the directory was read. str() is its name."""


class Stamp(NamedTuple):
    """Identifies a version of a file."""

    device: int
    inode: int
    size_bytes: int
    modified_ns: int
    changed_ns: int


def stamp_of(status: os.stat_result) -> Stamp:
    """Return the stamp of a file."""
    return Stamp(
        status.st_dev, status.st_ino, status.st_size, status.st_mtime_ns, status.st_ctime_ns
    )


class Directory:
    """The files of a tree at one moment. Raises CommandError for one that cannot become a key."""

    def __init__(self, name: bytes, exclusions: Exclusions, path_bytes_max: int) -> None:
        self._name, self._exclusions, self._path_bytes_max = name, exclusions, path_bytes_max
        self._root = os.path.realpath(name)
        self._stamps = dict(self._walk())
        self.paths = sorted(self._stamps)  # relative to the directory

    def __contains__(self, path: bytes) -> bool:
        return path in self._stamps

    def read(self, path: bytes) -> bytes:
        """Return the contents of a listed file. Raises DirectoryChanged or CommandError."""
        stamp = self._stamps[path]
        try:
            # O_NONBLOCK, in case a FIFO has replaced the file.
            descriptor = os.open(os.path.join(self._root, path), os.O_RDONLY | os.O_NONBLOCK)
            try:
                if stamp_of(os.fstat(descriptor)) != stamp:
                    raise DirectoryChanged(self._shown(path))
                with open(descriptor, "rb", closefd=False) as file:
                    data = file.read(stamp.size_bytes + 1)
                    if len(data) > stamp.size_bytes:  # virtual files report the size 0
                        data += file.read(limits.value_bytes_max + 1 - len(data))
            finally:
                os.close(descriptor)
        except OSError as error:
            raise self._unreadable(path, error) from None
        self._check_size(path, len(data))
        return data

    def check_unchanged(self) -> None:
        """Raise DirectoryChanged unless the tree is as it was listed, and so as it was read."""
        if os.path.realpath(self._name) != self._root:
            raise DirectoryChanged(self._shown(b""))
        missing = set(self._stamps)
        for path, stamp in self._walk():
            if self._stamps.get(path) != stamp:
                raise DirectoryChanged(self._shown(path))
            missing.discard(path)
        if missing:
            raise DirectoryChanged(self._shown(min(missing)))

    def _walk(self) -> Iterator[tuple[bytes, Stamp]]:
        """Yield the relative path and the stamp of each file."""
        visits: Counter[bytes] = Counter()
        waiting: list[tuple[bytes, tuple[bytes, ...]]] = [(b"", (self._root,))]
        while waiting:
            parent, places = waiting.pop()  # the real paths of a directory and of its parents
            for name in self._names(parent, places[0]):
                path = os.path.join(parent, name)
                if (found := self._resolve(path, os.path.join(places[0], name))) is None:
                    continue
                place, status = found
                if not stat.S_ISDIR(status.st_mode):
                    self._check_file(path, status)
                    yield path, stamp_of(status)
                    continue
                if any(is_inside(other, place) for other in places):
                    raise self._refusal(path, "is a symbolic link that forms a loop")
                visits[place] += 1
                if visits[place] > visits_max:
                    raise self._refusal(path, f"is linked to by more than {visits_max} paths")
                waiting.append((path, (place, *places)))

    def _names(self, path: bytes, place: bytes) -> list[bytes]:
        try:
            return sorted(os.listdir(place))
        except OSError as error:
            raise self._unreadable(path, error) from None

    def _resolve(self, path: bytes, place: bytes) -> tuple[bytes, os.stat_result] | None:
        """Return the real path and the status of an entry, or None if it is excluded."""
        is_excluded = self._exclusions.has_entry(path, is_directory=False)
        if is_excluded != self._exclusions.has_entry(path, is_directory=True):
            is_excluded ^= os.path.isdir(place)
        if is_excluded:
            return None
        try:
            status = os.lstat(place)
            if stat.S_ISLNK(status.st_mode):
                place = self._target(path, place)
                status = os.lstat(place)
        except OSError as error:
            raise self._unreadable(path, error) from None
        return place, status

    def _target(self, path: bytes, link: bytes) -> bytes:
        """Return the real path to which a symbolic link leads. Raises OSError or CommandError."""
        try:
            os.stat(link)
        except (FileNotFoundError, NotADirectoryError):
            raise self._refusal(path, "is a symbolic link to a missing file") from None
        except OSError as error:
            if error.errno == errno.ELOOP:
                raise self._refusal(path, "is a symbolic link that forms a loop") from None
            raise
        target = os.path.realpath(link)
        # Otherwise a commit could publish any file of the machine that syncs it, or the
        # credentials in .git/config.
        if not is_inside(target, self._root):
            raise self._refusal(path, "is a symbolic link that leaves the directory")
        if REPOSITORIES.intersection(target.removeprefix(self._root).split(b"/")):
            raise self._refusal(path, "is a symbolic link into the data of a repository")
        return target

    def _check_file(self, path: bytes, status: os.stat_result) -> None:
        if not stat.S_ISREG(status.st_mode):
            kind = KINDS.get(stat.S_IFMT(status.st_mode), "a special file")
            raise self._refusal(path, f"is {kind}, not a regular file")
        if len(path) > self._path_bytes_max:
            limit = f"{limits.key_bytes_max:,} bytes"
            raise self._refusal(path, f"has too long a path: a key is limited to {limit}")
        self._check_size(path, status.st_size)

    def _check_size(self, path: bytes, size_bytes: int) -> None:
        if size_bytes > limits.value_bytes_max:
            limit = f"{limits.value_bytes_max // limits.MIB} MiB"
            raise self._refusal(path, f"is too large: a value is limited to {limit}")

    def _unreadable(self, path: bytes, error: OSError) -> Exception:
        if path and error.errno in (errno.ENOENT, errno.ENOTDIR):  # it has been listed
            return DirectoryChanged(self._shown(path))
        problem = f"cannot read {self._shown(path)}: {error.strerror}"
        return CommandError(problem, EXCLUDE if path else "Nothing was written.")

    def _refusal(self, path: bytes, problem: str) -> CommandError:
        return CommandError(f"{self._shown(path)} {problem}", EXCLUDE)

    def _shown(self, path: bytes) -> str:
        return readable(os.path.join(self._name, path) if path else self._name)


def is_inside(path: bytes, directory: bytes) -> bool:
    """Return whether a real path is *directory*, or is below it."""
    return path == directory or path.startswith(os.path.join(directory, b""))
