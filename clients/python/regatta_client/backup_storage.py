"""What a backup and a restore need from the place that stores the files."""

from collections.abc import Iterable
from contextlib import AbstractContextManager
from datetime import datetime
from typing import Protocol

from regatta_client.backup_files import File, ReadableFile, SavedTable
from regatta_client.restore_points import RestorePoint


class NewFile(Protocol):
    """A file that is being written. It is discarded unless it is kept."""

    def write(self, data: bytes) -> None:
        """Append data. Raises OSError."""
        ...

    def keep(self) -> File:
        """Make the file durable, and return its manifest entry. Raises OSError."""
        ...


class BackupTarget(Protocol):
    """Stores a backup. Its methods raise OSError or ValueError."""

    @property
    def rewrites(self) -> bool:
        """Whether the files differ from what the node has sent."""
        ...

    def writing(
        self, names: list[str] | None, *, is_incremental: bool
    ) -> AbstractContextManager[dict[str, SavedTable]]:
        """Begin a backup of some or all tables, and return those of the backup that it continues.

        Unless `commit` is called inside the context, the stored backup is left unchanged.
        """
        ...

    def check(self, table: SavedTable) -> None:
        """Raise an error unless the stored files of a table can be added to."""
        ...

    def new_file(self, table: str, kind: str) -> AbstractContextManager[NewFile]:
        """Begin a file of a table. *kind* is the suffix of its name."""
        ...

    def commit(self, started: str, tables: list[SavedTable]) -> None:
        """Make *tables* the contents of the backup, atomically and durably."""
        ...


class BackupSource(Protocol):
    """Reads a backup. Its methods raise OSError, ValueError, or LookupError for a missing table."""

    def __truediv__(self, file_name: str, /) -> ReadableFile:
        """Return a file of a restore point."""
        ...

    def names(self, names: Iterable[str] | None, to: int | datetime | None) -> list[str]:
        """Return the names of the tables that `points` would return."""
        ...

    def points(self, names: Iterable[str] | None, to: int | datetime | None) -> list[RestorePoint]:
        """Return the points of the named tables, or of all, at *to* or at the end of the backup."""
        ...
