"""Stores backups in a local directory.

    manifest.json                 the newest backup, where all versions and Go Regatta look for it
    users.bak, users.changes      its files
    20261227T140230Z-5f0c1e/      an earlier backup, with the same layout
    backup.lock                   exists during a run, or after it was killed

The directory may have other files, too. So a run lists each file in the lock before it creates it
or drops it from a manifest, and only listed files are ever deleted.
"""

import fcntl
import hashlib
import json
import os
import shutil
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from itertools import count
from pathlib import Path
from typing import BinaryIO, TextIO

from regatta_client import backup_files
from regatta_client.backup_files import File
from regatta_client.backup_manifest import (
    MANIFEST,
    StoredBackup,
    in_folder,
    is_name,
    manifest_bytes_max,
    new_name,
)
from regatta_client.backup_storage import StoredFile, Warn, read_backup

Rewrite = Callable[[Path], object]  # called with each new file, and may modify it
LOCK = "backup.lock"
STREAM_HEAD = b"\xff\x06\x00\x00"
name_bytes_max = 200  # in a file name; a longer table name is replaced by its hash
day_ms = 86_400_000


class DirectoryStorage:
    """The Storage of a directory. One run at a time may write to it."""

    keeps_all_by_default = False
    _lock: TextIO  # set by `prepared`

    def __init__(self, directory: Path, rewrite: Rewrite | None = None) -> None:
        self.directory, self.rewrite = directory, rewrite
        self.rewrites = rewrite is not None

    def __str__(self) -> str:
        return str(self.directory)

    def __truediv__(self, file_name: str) -> Path:
        return self.directory / file_name

    def folders(self) -> list[str]:
        """Return the folders, newest first."""
        try:
            entries = {entry.name: entry for entry in os.scandir(self.directory)}
        except FileNotFoundError:
            return []
        folders = [name for name in filter(is_name, entries) if entries[name].is_dir()]
        return [""] * (MANIFEST in entries) + sorted(folders, reverse=True)

    def read_manifest(self, folder: str) -> bytes | None:
        """Return the manifest of a folder, or None."""
        try:
            with (self / folder / MANIFEST).open("rb") as file:
                return file.read(min(os.fstat(file.fileno()).st_size, manifest_bytes_max))
        except FileNotFoundError:
            return None

    def has_orphans(self, folder: str) -> bool:
        """Return whether a folder has full backups that the lock does not list."""
        names = {path.name for path in (self / folder).glob("*.bak") if is_snappy(path)}
        with suppress(FileNotFoundError):
            names -= self._announced().get(folder, set())
        return bool(names)

    def stat(self, folder: str, names: Iterable[str]) -> dict[str, StoredFile]:
        """Return the named files that exist.

        A disk can damage a file without changing its times, so each stamp also changes once a day.
        """
        found, day = {}, backup_files.now_ms() // day_ms
        for name in names:
            with suppress(FileNotFoundError):
                status = (self / folder / name).stat()
                stamp = f"{status.st_mtime_ns}-{status.st_ctime_ns}-{day}"
                found[name] = StoredFile(status.st_size, stamp)
        return found

    @contextmanager
    def prepared(self, warn: Warn) -> Iterator[None]:
        """Create and lock the directory. An invalid manifest may be another program's: it stays."""
        create(self.directory)
        with locked(self.directory) as self._lock:
            try:
                read_backup(self, "")
                self._sweep(warn)  # a killed run may have filled the disk
                yield
            finally:
                if self._sweep(warn):
                    (self / LOCK).unlink(missing_ok=True)

    def folder_for(self, name: str) -> str:
        """Return the top, which always has the newest backup."""
        return ""

    @contextmanager
    def upload(self, name: str, *, is_new: bool) -> Iterator["DirectoryUpload"]:
        """Yield the upload of the backup at the top."""
        yield DirectoryUpload(self, is_new=is_new)

    def remove(self, folder: str) -> bool:
        """Delete the manifest of a folder. The end of the run deletes its files."""
        if backup := read_backup(self, folder):
            self.announce_folder(folder, backup)
            (self / folder / MANIFEST).unlink()
        return True

    def announce(self, paths: Iterable[str]) -> None:
        """List files that are to be deleted unless a manifest lists them."""
        self._lock.write("".join(f"\n{json.dumps(path)}" for path in paths))
        self._lock.flush()

    def announce_folder(self, folder: str, backup: StoredBackup) -> None:
        """List all files that a backup may have in a folder."""
        self.announce(in_folder(folder, name) for name in [*backup.file_names, f"{MANIFEST}.part"])

    def _announced(self) -> dict[str, set[str]]:
        """Return the names of the listed files, by folder."""
        found: dict[str, set[str]] = {}
        with (self / LOCK).open(errors="replace") as lines:
            for line in lines:
                with suppress(ValueError):  # a full disk has cut it short
                    folder, _, name = str(json.loads(line)).rpartition("/")
                    if not folder or is_name(folder):
                        found.setdefault(folder, set()).add(name)
        return found

    def _sweep(self, warn: Warn) -> bool:
        """Delete the listed files that no manifest needs, and return whether that succeeded."""
        errors: list[Exception] = []
        with collected(errors):
            for folder, names in self._announced().items():
                with collected(errors), suppress(FileNotFoundError):
                    self._sweep_folder(folder, names, errors)
        if errors:
            warn(f"cannot delete unused files in {self}: {errors[0]}")
        return not errors

    def _sweep_folder(self, folder: str, names: set[str], errors: list[Exception]) -> None:
        top = read_backup(self, "")
        if top is not None and top.name == folder:  # the backup was copied, but not replaced
            (self / folder / MANIFEST).unlink(missing_ok=True)
        sync(self / folder)  # the files stay until the manifest without them is durable
        backup = read_backup(self, folder) if folder else top
        for name in names - (backup.file_names if backup else set()):
            with collected(errors):
                (self / folder / name).unlink(missing_ok=True)
        if folder and not os.listdir(path := self / folder):
            (os.unlink if path.is_symlink() else os.rmdir)(path)


class DirectoryUpload:
    """The Upload of a directory."""

    def __init__(self, storage: DirectoryStorage, *, is_new: bool) -> None:
        self._storage, self._is_new = storage, is_new
        self._top = read_backup(storage, "")
        self.manifest = None if is_new else storage.read_manifest("")
        self._taken = self._top.file_names if self._top else set()

    @contextmanager
    def new_file(self, table: str, kind: str, expected_bytes: int) -> Iterator["PartFile"]:
        """Yield a file that has a temporary name until it is kept."""
        name = self._free_name(table, kind)
        self._storage.announce([name, f"{name}.part"])
        part = self._storage / f"{name}.part"
        with part.open("wb") as file:
            yield PartFile(file, part, self._storage.rewrite)

    def _free_name(self, table: str, kind: str) -> str:
        if len(table.encode()) > name_bytes_max:
            table = hashlib.sha256(table.encode()).hexdigest()
        names = (f"{table}.{number}.{kind}" if number else f"{table}.{kind}" for number in count())
        return next(
            name
            for name in names
            if name not in self._taken and not os.path.lexists(self._storage / name)
        )

    def commit(self, manifest: bytes, *, keeps_top: bool, drops_files: bool) -> None:
        """Replace the manifest at the top."""
        self._storage.announce(self._taken)
        if self._top is not None and self._is_new and keeps_top:
            self._copy_to_folder(self._top)
        write_manifest(self._storage.directory, manifest)

    def _copy_to_folder(self, top: StoredBackup) -> None:
        """Give the backup at the top a folder, which shares its files if the file system can."""
        storage = self._storage
        folder = new_name([top.name]) if os.path.lexists(storage / top.name) else top.name
        storage.announce_folder(folder, top)
        create(storage / folder)
        for name in storage.stat("", top.file_names):
            try:
                os.link(storage / name, storage / folder / name)
            except OSError:
                shutil.copyfile(storage / name, storage / folder / name)
                sync(storage / folder / name)
        write_manifest(storage / folder, (storage / MANIFEST).read_bytes())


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
        sync(self._path)
        return File(self._path.replace(self._path.with_suffix("")).name, md5)


@contextmanager
def collected(errors: list[Exception]) -> Iterator[None]:
    """Append a failure to *errors* instead of raising it."""
    try:
        yield
    except (OSError, ValueError) as error:
        errors.append(error)


@contextmanager
def locked(directory: Path) -> Iterator[TextIO]:
    """Lock a directory against other backups, and yield the lock's file. Raises ValueError."""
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
            if is_at(path, file.fileno()):  # or else the backup that has just ended removed it
                yield file
                return


def is_at(path: Path, descriptor: int) -> bool:
    """Return whether a path still refers to an open file."""
    try:
        return os.path.samestat(path.stat(), os.fstat(descriptor))
    except FileNotFoundError:
        return False


def is_snappy(path: Path) -> bool:
    """Return whether a file begins as those of a backup do."""
    try:
        with path.open("rb") as file:
            return file.read(len(STREAM_HEAD)) == STREAM_HEAD
    except OSError:
        return False


def create(directory: Path) -> None:
    """Create a directory and its parents durably, unless it exists."""
    if not directory.is_dir():
        create(directory.parent)
        directory.mkdir(exist_ok=True)
        sync(directory.parent)


def write_manifest(directory: Path, manifest: bytes) -> None:
    """Replace a manifest atomically and durably, after the names of its files."""
    part = directory / f"{MANIFEST}.part"
    try:
        part.write_bytes(manifest)
        sync(part)
        sync(directory)
        part.replace(directory / MANIFEST)
    finally:
        part.unlink(missing_ok=True)
    sync(directory)


def sync(path: Path) -> None:
    """Flush a file or a directory to disk."""
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)
