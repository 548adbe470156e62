"""The backup of one table in a single file, as `etcdctl snapshot save` gets it from the etcd port.

"regatta snapshot 1\\n"
the table's file              as in a backup directory
the manifest                  padded with spaces, so that the next field ends a block
the offset of the manifest    8 bytes, little-endian
the SHA-256 of all that       etcdctl requires one after a multiple of 512 bytes
"""

import hashlib
import io
import os
from collections.abc import Iterable
from contextlib import AbstractContextManager
from dataclasses import replace
from functools import cached_property
from pathlib import Path
from typing import Any, BinaryIO, Literal, NamedTuple

from regatta_client.backup_files import FileEnd, SavedTable, chunks, md5, size_of
from regatta_client.backup_manifest import StoredBackup, manifest_bytes_max, name_for, now
from regatta_client.backup_storage import StoredFile, Upload, Warn

HEAD = b"regatta snapshot 1\n"
TABLE_FILE = "table.bak"
ETCD_MAGIC = slice(16, 20), b"\xed\xda\x0c\xed"  # of the database in a snapshot of etcd itself
block_bytes, offset_bytes, checksum_bytes = 512, 8, 32


class SnapshotEncoder:
    """Returns the parts of a snapshot in order."""

    def __init__(self) -> None:
        self._checksum, self._md5 = hashlib.sha256(HEAD), md5()
        self._size, self._started = len(HEAD), now()

    def add(self, data: bytes) -> None:
        """Record the next part of the table's file, which follows HEAD."""
        self._checksum.update(data)
        self._md5.update(data)
        self._size += len(data)

    def tail(self, table: SavedTable, revision: int) -> bytes:
        """Return the rest of the snapshot. *table* is its entry, without a file."""
        end = FileEnd(TABLE_FILE, revision, table.taken_ms, table.key_count)
        table = replace(table, file_name=TABLE_FILE, md5=self._md5.hexdigest(), ends=[end])
        sizes = {TABLE_FILE: self._size - len(HEAD)}
        backup = StoredBackup(name_for([table]), "", {table.name: table}, sizes=sizes)
        tail = backup.encode(self._started)
        tail += b" " * (-(self._size + len(tail) + offset_bytes) % block_bytes)
        tail += self._size.to_bytes(offset_bytes, "little")
        self._checksum.update(tail)
        return tail + self._checksum.digest()


def is_snapshot(path: str | Path) -> bool:
    """Return whether a path is a file that begins like a snapshot, ours or etcd's."""
    if not os.path.isfile(path):
        return False
    try:
        with open(path, "rb") as file:
            head = file.read(ETCD_MAGIC[0].stop)
    except OSError:
        return True  # reading it reports the cause
    return head.startswith(HEAD) or head[ETCD_MAGIC[0]] == ETCD_MAGIC[1]


class FilePart(io.RawIOBase):
    """A stream of the bytes between two offsets of a file."""

    def __init__(self, path: Path, begin: int, end: int) -> None:
        self._file = path.open("rb", buffering=0)
        self._begin, self._size, self._at = begin, end - begin, 0

    def readable(self) -> bool:
        """Return True."""
        return True

    def seekable(self) -> bool:
        """Return True."""
        return True

    def seek(self, offset: int, whence: int = os.SEEK_SET, /) -> int:
        """Move to an offset within the part, and return it."""
        self._at = offset + {os.SEEK_SET: 0, os.SEEK_CUR: self._at, os.SEEK_END: self._size}[whence]
        return self._at

    def readinto(self, buffer: Any, /) -> int:
        """Read into a buffer, and return the number of bytes."""
        self._file.seek(self._begin + self._at)
        count = self._file.readinto(memoryview(buffer)[: max(self._size - self._at, 0)]) or 0
        self._at += count
        return count

    def close(self) -> None:
        """Close the file."""
        if hasattr(self, "_file"):
            self._file.close()
        super().close()


class TableFile(NamedTuple):
    """The ReadableFile of the table in a snapshot."""

    path: Path
    end: int

    def __str__(self) -> str:
        return str(self.path)

    def open(self, mode: Literal["rb"], /) -> BinaryIO:
        """Return a stream of the table's file."""
        return io.BufferedReader(FilePart(self.path, len(HEAD), self.end))


class SnapshotStorage:
    """The Storage of a snapshot, which can only be read."""

    keeps_all_by_default = rewrites = False

    def __init__(self, path: Path) -> None:
        self._path = path

    def __str__(self) -> str:
        return str(self._path)

    def __truediv__(self, file_name: str) -> TableFile:
        return TableFile(self._path, self._manifest[0])

    @cached_property
    def _manifest(self) -> tuple[int, bytes]:
        """The offset and the contents of the manifest. Raises ValueError or OSError."""
        path, checksum = self._path, hashlib.sha256()
        if b"".join(chunks(path, 0, len(HEAD))) != HEAD:
            raise ValueError(
                f"{path} is a snapshot of etcd itself: restore it with `etcdutl snapshot restore`, "
                "start that etcd, and copy it with `regatta migrate-etcd URL`"
            )
        end = max(size_of(path) - checksum_bytes, offset_bytes)
        for chunk in chunks(path, 0, end):
            checksum.update(chunk)
        offset = int.from_bytes(b"".join(chunks(path, end - offset_bytes, end)), "little")
        is_whole = checksum.digest() == b"".join(chunks(path, end))
        if not (is_whole and 0 < end - offset < manifest_bytes_max):
            raise ValueError(f"{path} is incomplete or corrupted (checksum mismatch)")
        return offset, b"".join(chunks(path, offset, end - offset_bytes))

    def folders(self) -> list[str]:
        """Return the only folder."""
        return [""]

    def read_manifest(self, folder: str) -> bytes:
        """Return the manifest, once the checksum is verified. Raises ValueError."""
        return self._manifest[1]

    def has_orphans(self, folder: str) -> bool:
        """Return False."""
        return False

    def stat(self, folder: str, names: Iterable[str]) -> dict[str, StoredFile]:
        """Return the table's file if it is among the names."""
        stored = StoredFile(self._manifest[0] - len(HEAD), "")
        return {name: stored for name in names if name == TABLE_FILE}

    def folder_for(self, name: str) -> str:
        """Return the only folder."""
        return ""

    def prepared(self, warn: Warn) -> AbstractContextManager[None]:
        """Raise ValueError."""
        raise self._read_only()

    def upload(self, name: str, *, is_new: bool) -> AbstractContextManager[Upload]:
        """Raise ValueError."""
        raise self._read_only()

    def remove(self, folder: str) -> bool:
        """Raise ValueError."""
        raise self._read_only()

    def _read_only(self) -> ValueError:
        return ValueError(f"{self._path} is a snapshot, which takes no backups: use a directory")
