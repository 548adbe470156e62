"""The backup directory: manifest.json, and the table files that it lists.

Go Regatta's tools read and write the same manifest; this one has additional fields. It is written
last and replaced atomically, so the files that it lists are always complete.
"""

import datetime
import fcntl
import hashlib
import json
import os
import re
import sys
import time
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import asdict, astuple, dataclass, field
from pathlib import Path
from typing import Any, BinaryIO, Literal, Protocol

from regatta_client.arguments import listed_names

MANIFEST = "manifest.json"
LOCK = "backup.lock"
piece_bytes = 256 << 10
name_bytes_max = 200  # in a file name; a longer table name is replaced by its hash
SHOWN_BYTE = re.compile(rb"\\x([89a-f][0-9a-f])")


class ReadableFile(Protocol):
    """A Path, or an object in other storage that can be read like one."""

    def open(self, mode: Literal["rb"], /) -> BinaryIO:
        """Return a stream that can seek. Raises OSError."""
        ...


class Folder(Protocol):
    """The Path of a backup directory, or its equivalent in other storage."""

    def __truediv__(self, file_name: str, /) -> ReadableFile:
        """Return a file by its name."""
        ...


@dataclass(frozen=True, slots=True)
class File:
    """A file of a backup. Its name is relative to the backup directory."""

    file_name: str
    md5: str


@dataclass(frozen=True, slots=True)
class FileEnd:
    """The state of a table at the end of one of its files."""

    file_name: str
    revision: int  # 0 if an older node wrote the file
    taken_ms: int
    key_count: int | None
    has_markers: bool = False  # a marker precedes the records of each revision in the file


@dataclass(frozen=True, slots=True)
class SavedTable:
    """The manifest entry of a table."""

    name: str  # bytes that are not UTF-8 are escaped as \\xff
    file_name: str
    md5: str
    # The table's revision, incarnation and key count; unset in backups written by other tools.
    index: int = 0
    incarnation: str = ""
    key_count: int | None = None
    taken_ms: int = 0  # when the backup was taken, in Unix milliseconds
    # The incremental files, oldest first.
    changes: list[File] = field(default_factory=list)
    # Not part of `changes`, where older versions reject unknown fields. They drop this field when
    # they write the manifest, so only the newest files may have an end.
    ends: list[FileEnd] = field(default_factory=list)
    is_followed: bool = False  # the backup was taken at a follower cluster

    @property
    def files(self) -> list[File]:
        """All files of the table, in order."""
        return [File(self.file_name, self.md5), *self.changes]


def name_of(shown: str) -> bytes:
    r"""Return a table's raw name. Nodes display bytes that are not UTF-8 as escapes like \xff."""
    return SHOWN_BYTE.sub(lambda found: bytes([int(found[1], 16)]), shown.encode())


def now() -> str:
    """Return the current time in the manifest's format."""
    return datetime.datetime.now(datetime.UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def now_ms() -> int:
    """Return the current Unix time in milliseconds."""
    return int(time.time() * 1000)


@contextmanager
def locked(directory: Path) -> Iterator[None]:
    """Lock a directory against other backups. Raises ValueError if it is locked, or OSError."""
    path = directory / LOCK
    while True:
        with path.open("a") as file:
            try:
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                raise ValueError(
                    f"another backup is being written to {directory}: wait until it has finished, "
                    "or use another directory"
                ) from None
            if not is_at(path, file.fileno()):
                continue  # the backup that has just ended removed the file
            try:
                yield
            finally:
                path.unlink(missing_ok=True)
            return


def is_at(path: Path, descriptor: int) -> bool:
    """Return whether a path still refers to an open file."""
    try:
        return os.path.samestat(path.stat(), os.fstat(descriptor))
    except FileNotFoundError:
        return False


def read_manifest(directory: Path) -> dict[str, SavedTable]:
    """Return the tables of a backup by name. Raises ValueError if there is none, or OSError."""
    path = directory / MANIFEST
    try:
        tables = [to_table(one) for one in json.loads(path.read_bytes())["tables"]]
    except FileNotFoundError:
        raise ValueError(f"no backup in {directory}: use a directory with a {MANIFEST}") from None
    except (ValueError, KeyError, TypeError, AttributeError, RecursionError) as error:
        raise ValueError(f"invalid manifest {path}: {type(error).__name__} {error}") from None
    return {table.name: table for table in tables}


def to_table(found: dict[str, Any]) -> SavedTable:
    """Parse the manifest entry of a table. Raises ValueError, KeyError or TypeError."""
    known = known_fields(found, SavedTable.__slots__)
    changes = [File(**one) for one in known.pop("changes", [])]
    ends = [FileEnd(**known_fields(one, FileEnd.__slots__)) for one in known.pop("ends", [])]
    table = SavedTable(**known, changes=changes, ends=ends)
    texts = [
        table.name,
        table.incarnation,
        *(text for file in table.files for text in astuple(file)),
        *(end.file_name for end in ends),
    ]
    numbers = [table.index, table.key_count or 0, table.taken_ms]
    numbers += [
        number for end in ends for number in (end.revision, end.taken_ms, end.key_count or 0)
    ]
    if {*map(type, texts)} != {str} or {*map(type, numbers)} != {int}:
        raise TypeError(f"in table {table.name!r}: a field has the wrong type")
    for file in table.files:
        if Path(file.file_name).name != file.file_name:
            raise ValueError(f"the file {file.file_name!r} is outside the backup directory")
    return table


def known_fields(found: dict[str, Any], names: Iterable[str]) -> dict[str, Any]:
    """Return the named fields of an object. Other tools and later versions may write more."""
    return {name: found[name] for name in names if name in found}


def write_manifest(directory: Path, started: str, tables: Iterable[SavedTable]) -> None:
    """Commit the backup by atomically replacing its manifest. Raises OSError."""
    content = {"started": started, "finished": now(), "tables": [asdict(one) for one in tables]}
    part = directory / f"{MANIFEST}.part"
    text = json.dumps(content, indent=2, ensure_ascii=False) + "\n"
    try:
        part.write_text(text, encoding="utf-8")
        sync(part)
        part.replace(directory / MANIFEST)
    finally:
        part.unlink(missing_ok=True)


def sync(path: Path) -> None:
    """Flush a file or a directory to disk. Raises OSError."""
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def chosen_tables(directory: Path, names: Iterable[str] | None) -> list[SavedTable]:
    """Return the named tables of a backup, or all of them.

    Raises LookupError if one is missing, ValueError if there is no backup, or OSError.
    """
    there = read_manifest(directory)
    chosen = list(there) if names is None else listed_names(names)
    for name in chosen:
        if name not in there:
            raise LookupError(f"the backup in {directory} has no table {name}")
    return [there[name] for name in chosen]


def files_of(tables: Iterable[SavedTable]) -> set[str]:
    """Return the names of all files of *tables*."""
    return {file.file_name for table in tables for file in table.files}


def free_name(table: str, kind: str, taken: set[str]) -> str:
    """Return a file name for a table that is not in *taken*."""
    stem = table
    if len(table.encode()) > name_bytes_max:
        stem = hashlib.sha256(table.encode()).hexdigest()
    name, number = f"{stem}.{kind}", 1
    while name in taken:
        name, number = f"{stem}.{number}.{kind}", number + 1
    return name


def check_files(directory: Folder, table: str, files: Iterable[File]) -> None:
    """Verify the checksums of a table's files. Raises ValueError on a mismatch, or OSError."""
    for file in files:
        if md5_of(directory / file.file_name) != file.md5:
            raise ValueError(
                f"table '{table}' file '{file.file_name}' corrupted (checksum mismatch)"
            )


def check_restorable(directory: Folder, table: str, files: Iterable[File]) -> None:
    """Verify the checksums like check_files(), with advice for a restore in the error."""
    try:
        check_files(directory, table, files)
    except ValueError as error:
        remedy = "use another copy of the backup; the table was not changed"
        raise ValueError(f"{error}: {remedy}") from None


def md5(data: bytes = b"") -> Any:
    """Return an MD5 hash object for manifest checksums, which are not a security measure."""
    return hashlib.md5(data, usedforsecurity=False)


def md5_of(path: ReadableFile) -> str:
    """Return the MD5 of a file. Raises OSError."""
    digest = md5()
    for piece in pieces(path):
        digest.update(piece)
    return str(digest.hexdigest())


def size_of(path: ReadableFile) -> int:
    """Return the size of a file. Raises OSError."""
    with path.open("rb") as file:
        return file.seek(0, os.SEEK_END)


def pieces(path: ReadableFile, begin: int = 0, end: int = sys.maxsize) -> Iterator[bytes]:
    """Yield a file's contents in chunks, from offset *begin* up to *end*. Raises OSError."""
    with path.open("rb") as file:
        file.seek(begin)
        while piece := file.read(max(min(piece_bytes, end - file.tell()), 0)):
            yield piece
