"""What backups need from the place that stores them: a directory, or a path of a bucket.

A location has a folder for each backup, with its files and its manifest. One backup may be at the
top instead, in the folder "". All methods raise OSError.
"""

from collections.abc import Callable, Iterable
from contextlib import AbstractContextManager
from typing import NamedTuple, Protocol

from regatta_client.backup_files import File, ReadableFile
from regatta_client.backup_manifest import StoredBackup, decode

Warn = Callable[[str], None]  # reports a problem that does not fail the backup


class StorageError(OSError):
    """A remote storage has failed a request."""

    is_transient = False  # the failure says nothing about the stored files


class StoredFile(NamedTuple):
    """What the storage knows about a file without reading it."""

    size: int
    stamp: str  # changes whenever the contents may have changed
    is_archived: bool = False  # it cannot be read until it is brought back


class NewFile(Protocol):
    """A file that is being written. It is discarded unless it is kept."""

    def write(self, data: bytes) -> None:
        """Append data."""
        ...

    def keep(self) -> File:
        """Make the file durable, and return its manifest entry."""
        ...


class Upload(Protocol):
    """Adds files to one backup. Unless it is committed, the location is left unchanged."""

    @property
    def manifest(self) -> bytes | None:
        """The manifest that the commit replaces; None for a new backup."""
        ...

    def new_file(
        self, table: str, kind: str, expected_bytes: int
    ) -> AbstractContextManager[NewFile]:
        """Begin a file of a table. *kind* is the suffix of its name."""
        ...

    def commit(self, manifest: bytes, *, keeps_top: bool, drops_files: bool) -> None:
        """Store the manifest atomically and durably. Raises ValueError if another run was faster.

        If a new backup takes the top of the location, *keeps_top* gives the previous one a folder.
        *drops_files* says that the replaced manifest has files that must be deleted.
        """
        ...


class Storage(Protocol):
    """A location. str() returns it as commands take it."""

    @property
    def keeps_all_by_default(self) -> bool:
        """Whether a plain full backup leaves the previous one in place."""
        ...

    @property
    def rewrites(self) -> bool:
        """Whether new files differ from what the node has sent."""
        ...

    def folders(self) -> list[str]:
        """Return the folders, newest first. Some may have no manifest."""
        ...

    def read_manifest(self, folder: str) -> bytes | None:
        """Return the manifest of a folder, or None. Raises ValueError if it is archived."""
        ...

    def has_orphans(self, folder: str) -> bool:
        """Return whether a folder without a manifest has files that no run is responsible for."""
        ...

    def stat(self, folder: str, names: Iterable[str]) -> dict[str, StoredFile]:
        """Return those of the named files that a folder has."""
        ...

    def __truediv__(self, file_name: str, /) -> ReadableFile:
        """Return a file by its name relative to the location."""
        ...

    def prepared(self, warn: Warn) -> AbstractContextManager[None]:
        """Prepare for the following methods, and finally remove what killed runs have left.

        Raises ValueError if the location cannot take a backup now.
        """
        ...

    def folder_for(self, name: str) -> str:
        """Return the folder that the newest backup has, given its name."""
        ...

    def upload(self, name: str, *, is_new: bool) -> AbstractContextManager[Upload]:
        """Begin a backup with a name, or add to the newest one, which has that name."""
        ...

    def remove(self, folder: str) -> bool:
        """Delete a folder's manifest and then its files. Return False if a run is adding to it."""
        ...


def location_of(storage: Storage, folder: str) -> str:
    """Return the location of one backup, as commands take it."""
    return f"{storage}/{folder}" if folder else str(storage)


def read_backup(storage: Storage, folder: str) -> StoredBackup | None:
    """Return the backup in a folder, or None. Raises ValueError if its manifest is unusable."""
    manifest = storage.read_manifest(folder)
    return None if manifest is None else decode(manifest, folder, storage)
