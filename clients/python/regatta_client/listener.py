"""Progress callbacks for backups and restores."""

from typing import NamedTuple


class CopiedTable(NamedTuple):
    """A table that was backed up or restored."""

    name: str  # as nodes display it: bytes that are not UTF-8 are escaped as \\xff
    key_count: int
    revision: int  # the table's revision after the backup or restore


class BackupListener:
    """Receives the progress of a backup or a restore. Override the methods that you need."""

    def progress(self, table: str, done_bytes: int, all_bytes: int) -> None:
        """Called as a table's files grow or are read; *all_bytes* is 0 if the total is unknown."""

    def note(self, text: str) -> None:
        """Called with one line about a problem that does not stop the backup or restore."""

    def stops_at(self, table: str, revision: int) -> None:
        """Called before a table is restored to a revision or a time, with the revision chosen."""

    def finished(self, table: CopiedTable) -> None:
        """Called when a table is complete."""


Watcher = BackupListener  # its name up to version 0.6
