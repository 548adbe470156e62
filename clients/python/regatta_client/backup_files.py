"""The files of a backup: their entries in the manifest, and their checksums."""

import hashlib
import os
import re
import sys
import time
from collections.abc import Iterable, Iterator
from dataclasses import astuple, dataclass, field
from pathlib import Path
from typing import Any, BinaryIO, Literal, Protocol

chunk_bytes = 256 << 10
listed_names_max = 5
revision_block = 10**10  # a promotion keeps the incarnation, but skips at least as many revisions
LIKE_AN_ESCAPE = rb"(?=x(?:5cx)*[89a-f][0-9a-f])"  # after a backslash that is part of a name
SHOWN_BYTE = re.compile(rb"\\x([89a-f][0-9a-f]|5c" + LIKE_AN_ESCAPE + rb")")
AMBIGUOUS_BACKSLASH = re.compile(rb"\\" + LIKE_AN_ESCAPE)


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
class SavedOptions:
    """The options of a table, as in mvcc.v1.TableMeta.Options."""

    history_retention_ms: int = 0
    quota_bytes: int = 0
    quota_keys: int = 0


NO_OPTIONS = SavedOptions()


@dataclass(frozen=True, slots=True)
class SavedTable:
    """The manifest entry of a table: a chain of a full backup and its increments."""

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
    cluster: str = ""  # the id of that cluster; empty before version 0.9
    options: SavedOptions = NO_OPTIONS  # as of the last run
    is_rewritten: bool = False  # the files may lack what the node has sent, such as TTLs
    # The revision just before the swap that preceded this chain, if the node has shown that an
    # earlier chain ends with the same keys; and the incarnation of that chain.
    undo_revision: int = 0
    undo_incarnation: str = ""
    highest_revision: int = 0  # as of the last run, like that of SnapshotChunk; 0 if unknown

    @property
    def files(self) -> list[File]:
        """All files of the table, in order."""
        return [File(self.file_name, self.md5), *self.changes]

    @property
    def first_ms(self) -> int:
        """The earliest time that the files cover; 0 if it is unknown."""
        return self.ends[0].taken_ms if self.ends else self.taken_ms

    @property
    def has_keys(self) -> bool:
        """Whether the table had keys at any run, or the files do not tell."""
        return self.key_count != 0 or any(end.key_count != 0 for end in self.ends)

    def may_be_from(self, cluster: str) -> bool:
        """Return False if the chain is known to be from another cluster. An id may be empty."""
        return not cluster or self.cluster in ("", cluster)

    def check_entry(self) -> None:
        """Raise ValueError if the entry was edited, so that it contradicts itself."""
        names = iter(file.file_name for file in self.files)
        if not all(end.file_name in names for end in self.ends):  # consumes the names in order
            raise ValueError(
                f"table '{self.name}' has files missing or out of order in the manifest"
            )
        if not re.fullmatch("(?:[0-9a-fA-F]{2})*", self.incarnation):
            raise ValueError(f"table '{self.name}' has an invalid incarnation in the manifest")


def shown(name: bytes) -> str:
    """Return a table's name as text, from which `name_of` recovers it."""
    return AMBIGUOUS_BACKSLASH.sub(rb"\\x5c", name).decode(errors="backslashreplace")


def name_of(shown: str) -> bytes:
    r"""Return a table's raw name. Nodes display bytes that are not UTF-8 as escapes like \xff."""
    return SHOWN_BYTE.sub(lambda found: bytes([int(found[1], 16)]), shown.encode())


def listing(names: Iterable[str]) -> str:
    """Return the first few of some table names, for a message."""
    names = sorted(names)
    rest = len(names) - listed_names_max
    return ", ".join(names[:listed_names_max]) + (f" and {rest:,} more" if rest > 0 else "")


def now_ms() -> int:
    """Return the current Unix time in milliseconds."""
    return int(time.time() * 1000)


def to_table(found: dict[str, Any]) -> SavedTable:
    """Parse the manifest entry of a table. Raises ValueError, KeyError or TypeError."""
    known = known_fields(found, SavedTable.__slots__)
    changes = [File(**entry) for entry in known.pop("changes", [])]
    ends = [FileEnd(**known_fields(entry, FileEnd.__slots__)) for entry in known.pop("ends", [])]
    options = SavedOptions(**known_fields(known.pop("options", {}), SavedOptions.__slots__))
    table = SavedTable(**known, changes=changes, ends=ends, options=options)
    texts = [
        table.name,
        table.incarnation,
        table.cluster,
        table.undo_incarnation,
        *(text for file in table.files for text in astuple(file)),
        *(end.file_name for end in ends),
    ]
    numbers = [table.index, table.key_count or 0, table.taken_ms, table.undo_revision]
    numbers += [table.highest_revision, *astuple(options)]
    numbers += [
        number for end in ends for number in (end.revision, end.taken_ms, end.key_count or 0)
    ]
    if {*map(type, texts)} != {str} or {*map(type, numbers)} != {int}:
        raise TypeError(f"in table {table.name!r}: a field has the wrong type")
    if not 0 <= table.highest_revision < 2**63:
        raise ValueError(f"in table {table.name!r}: highest_revision is out of range")
    if not all(
        0 <= number < 2**bits for number, bits in zip(astuple(options), (64, 64, 32), strict=True)
    ):
        raise ValueError(f"in table {table.name!r}: an option is out of range")
    for file in table.files:
        if Path(file.file_name).name != file.file_name:
            raise ValueError(f"the file {file.file_name!r} is outside the backup directory")
    return table


def known_fields(found: dict[str, Any], names: Iterable[str]) -> dict[str, Any]:
    """Return the named fields of an object. Other tools and later versions may write more."""
    return {name: found[name] for name in names if name in found}


def files_of(tables: Iterable[SavedTable]) -> set[str]:
    """Return the names of all files of *tables*."""
    return {file.file_name for table in tables for file in table.files}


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
    for chunk in chunks(path):
        digest.update(chunk)
    return str(digest.hexdigest())


def size_of(path: ReadableFile) -> int:
    """Return the size of a file. Raises OSError."""
    with path.open("rb") as file:
        return file.seek(0, os.SEEK_END)


def chunks(path: ReadableFile, begin: int = 0, end: int = sys.maxsize) -> Iterator[bytes]:
    """Yield a file's contents in chunks, from offset *begin* up to *end*. Raises OSError."""
    with path.open("rb") as file:
        file.seek(begin)
        while chunk := file.read(max(min(chunk_bytes, end - file.tell()), 0)):
            yield chunk
