"""Stores one backup in a local directory."""

import os
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from datetime import datetime
from pathlib import Path
from typing import BinaryIO

from regatta_client import backup_files
from regatta_client.backup_files import File, SavedTable, files_of
from regatta_client.backup_storage import BackupSource, BackupTarget
from regatta_client.restore_points import RestorePoint, points_for

Rewrite = Callable[[Path], None]  # called with each new file, and may modify it


def target_at(place: str | Path | BackupTarget, rewrite: Rewrite | None) -> BackupTarget:
    """Return the target for a directory, or *place* itself if it is one already."""
    return DirectoryTarget(Path(place), rewrite) if isinstance(place, str | os.PathLike) else place


def source_at(place: str | Path | BackupSource) -> BackupSource:
    """Return the source for a directory, or *place* itself if it is one already."""
    return DirectorySource(Path(place)) if isinstance(place, str | os.PathLike) else place


class DirectoryTarget:
    """The BackupTarget of a directory. A commit removes the files that it no longer lists."""

    def __init__(self, directory: Path, rewrite: Rewrite | None) -> None:
        self.rewrites = rewrite is not None
        self._directory, self._rewrite = directory, rewrite
        self._names: set[str] = set()  # of the existing backup's files, and of the new ones
        self._unlisted: set[str] = set()  # of the files that the stored manifest does not list

    @contextmanager
    def writing(
        self, names: list[str] | None, *, is_incremental: bool
    ) -> Iterator[dict[str, SavedTable]]:
        """Lock the directory, and yield the tables of its backup."""
        with backup_files.locked(self._directory):
            before = {}
            if is_incremental or (self._directory / backup_files.MANIFEST).exists():
                before = backup_files.read_manifest(self._directory)
            self._names = files_of(before.values())
            try:
                yield before
            finally:
                for name in self._unlisted:
                    (self._directory / name).unlink(missing_ok=True)

    def check(self, table: SavedTable) -> None:
        """Verify the checksums of a table's files."""
        backup_files.check_files(self._directory, table.name, table.files)

    @contextmanager
    def new_file(self, table: str, kind: str) -> Iterator["PartFile"]:
        """Yield a file that has a temporary name until it is kept."""
        name = backup_files.free_name(table, kind, self._names)
        part = self._directory / f"{name}.part"
        self._unlisted |= {name, part.name}
        with part.open("wb") as file:
            yield PartFile(file, part, self._rewrite)
        self._names.add(name)

    def commit(self, started: str, tables: list[SavedTable]) -> None:
        """Replace the manifest."""
        backup_files.write_manifest(self._directory, started, tables)
        # The old files stay until the new manifest is durable.
        created, self._unlisted = self._unlisted, set()
        backup_files.sync(self._directory)
        self._unlisted = (self._names | created) - files_of(tables)


class PartFile:
    """The NewFile of a directory."""

    def __init__(self, file: BinaryIO, path: Path, rewrite: Rewrite | None) -> None:
        self._file, self._path, self._rewrite = file, path, rewrite
        self._md5 = backup_files.md5()

    def write(self, data: bytes) -> None:
        """Append data."""
        self._file.write(data)
        self._md5.update(data)

    def keep(self) -> File:
        """Sync the file, and give it its final name."""
        self._file.close()
        md5 = self._md5.hexdigest()
        if self._rewrite is not None:
            self._rewrite(self._path)
            md5 = backup_files.md5_of(self._path)
        backup_files.sync(self._path)
        return File(self._path.replace(self._path.with_suffix("")).name, md5)


class DirectorySource:
    """The BackupSource of a directory."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory

    def __truediv__(self, file_name: str) -> Path:
        return self._directory / file_name

    def names(self, names: Iterable[str] | None, to: int | datetime | None) -> list[str]:
        """Return the names of the chosen tables."""
        return [table.name for table in backup_files.chosen_tables(self._directory, names)]

    def points(self, names: Iterable[str] | None, to: int | datetime | None) -> list[RestorePoint]:
        """Return the points of the chosen tables."""
        return points_for(self._directory, backup_files.chosen_tables(self._directory, names), to)
