"""Opens the files of the backup at the top of a directory, while other runs may replace it.

A new backup moves the previous one into a folder, and later runs use the freed names again.
"""

from contextlib import ExitStack, suppress
from typing import BinaryIO, Literal, NamedTuple

from regatta_client.backup_manifest import MANIFEST, StoredBackup, in_folder
from regatta_client.backup_storage import Storage, StoredFile, read_backup


class TopFolder:
    """The Folder of a backup that was read from the top."""

    def __init__(self, storage: Storage, backup: StoredBackup) -> None:
        self.storage, self._name = storage, backup.name
        self._wanted = checksums_of(backup)
        self._listed: dict[str, str] = {}  # by the manifest that was last found at the top
        self._manifest: StoredFile | None = None

    def __truediv__(self, file_name: str) -> "TopFile":
        return TopFile(self, file_name)

    def open(self, file_name: str) -> BinaryIO:
        """Open a file at the top or in the backup's folder. Raises OSError."""
        moved = self.storage / in_folder(self._name, file_name)
        with ExitStack() as stack:
            try:
                file = stack.enter_context((self.storage / file_name).open("rb"))
            except FileNotFoundError:
                with suppress(FileNotFoundError):
                    return moved.open("rb")
                raise
            if not self._is_listed(file_name):  # only now, or the name could be reused in between
                return moved.open("rb")
            stack.pop_all()
        return file

    def _is_listed(self, file_name: str) -> bool:
        """Return whether the manifest at the top still has a file, with the same checksum."""
        manifest = self.storage.stat("", [MANIFEST]).get(MANIFEST)
        if manifest != self._manifest:
            backup = None
            with suppress(ValueError):
                backup = read_backup(self.storage, "")
            self._listed, self._manifest = checksums_of(backup) if backup else {}, manifest
        return self._listed.get(file_name) == self._wanted[file_name]


class TopFile(NamedTuple):
    """The ReadableFile of a TopFolder."""

    folder: TopFolder
    file_name: str

    def __str__(self) -> str:
        return f"{self.folder.storage}/{self.file_name}"

    def open(self, mode: Literal["rb"], /) -> BinaryIO:
        """Open the file at either place."""
        return self.folder.open(self.file_name)


def checksums_of(backup: StoredBackup) -> dict[str, str]:
    """Return the checksums of a backup's files, by name."""
    return {file.file_name: file.md5 for table in backup.chains for file in table.files}
