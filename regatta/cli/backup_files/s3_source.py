"""Finds the files that restore tables, among the backups under a path of a bucket."""

from collections.abc import Iterable, Iterator
from dataclasses import replace
from datetime import datetime
from itertools import chain

from regatta.cli.arguments.moments import unix_ms
from regatta.cli.backup_files.listing import end_ms, first_ms
from regatta.cli.backup_files.s3_bucket import Bucket, BucketError, StoredObject
from regatta.cli.backup_files.s3_layout import StoredBackup, folders_among, in_folder, read_backup
from regatta.cli.backup_files.s3_streams import ObjectPath
from regatta_client import BackupListener
from regatta_client.backup_files import MANIFEST, File, SavedTable
from regatta_client.restore_points import EPOCH, MILLISECOND, RestorePoint, points_for, time_text

Choice = tuple[StoredBackup, SavedTable]


class BucketSource:
    """The BackupSource of a bucket. The path has backups in folders, or is one such folder."""

    def __init__(self, bucket: Bucket, listener: BackupListener) -> None:
        """Find the backups. Raises BucketError."""
        children = bucket.children()
        self._bucket, self._listener = bucket.patient(), listener
        self._folders = [""] if MANIFEST in children else folders_among(children)
        # Each manifest is read once, so that a concurrent backup cannot change the selection.
        self._backups: dict[str, StoredBackup | None] = {}
        self._objects: dict[str, dict[str, StoredObject]] = {}

    def __truediv__(self, file_name: str) -> ObjectPath:
        folder, _, name = file_name.rpartition("/")
        if folder not in self._objects:
            self._objects[folder] = self._bucket.objects(folder)
        if name not in self._objects[folder]:
            remedy = "Restore another backup; the table was not changed."
            raise BucketError(f"{self._bucket}/{file_name}: the object is missing", remedy)
        return ObjectPath(self._bucket, file_name, self._objects[folder][name].size)

    def backups(self, *, skips_invalid: bool = False) -> Iterator[StoredBackup]:
        """Yield the backups, newest first. Raises ValueError for an invalid manifest."""
        for folder in self._folders:
            try:
                if folder not in self._backups:
                    self._backups[folder] = read_backup(self._bucket, folder)
            except ValueError as error:
                if not skips_invalid:
                    raise ValueError(f"{error}: restore another backup; see --list") from None
                self._listener.note(str(error))
            if backup := self._backups.get(folder):
                yield backup

    def names(self, names: Iterable[str] | None, to: int | datetime | None) -> list[str]:
        """Return the names of the chosen tables."""
        if names is not None:
            return list(names)
        if isinstance(to, datetime):
            return sorted(self._names_at(unix_ms(to))[0])
        return list(self._newest().tables)

    def points(self, names: Iterable[str] | None, to: int | datetime | None) -> list[RestorePoint]:
        """Return the points of the chosen tables."""
        newest, chosen = self._newest(), self.names(names, to)
        if isinstance(to, datetime):
            for name in sorted(self._names_at(unix_ms(to))[1]) if names is None else ():
                self._listener.note(f"{name} had not been backed up by that time, and is skipped")
            return [self._at_time(name, to) for name in chosen]
        if to is not None:
            return [self._at_revision(name, to) for name in chosen]
        for name in chosen:
            if name not in newest.tables:
                raise LookupError(f"the newest backup in {self._bucket} has no table {name}")
        return [self._point((newest, newest.tables[name]), None) for name in chosen]

    def _newest(self) -> StoredBackup:
        for backup in self.backups():
            return backup
        raise ValueError(
            f"no backup in {self._bucket}: use the path that `regatta backup` wrote to"
        )

    def _names_at(self, time_ms: int) -> tuple[set[str], set[str]]:
        """Return the tables of the backup at a time: those that were saved by then, and others."""
        backups = self.backups()
        for backup in backups:
            if any(first_ms(table) <= time_ms for table in backup.chains):
                break
        else:
            self._newest()
            raise ValueError(f"no backup in {self._bucket} is as old as {time_text(time_ms)}")
        tables = [*backup.tables.values()]
        tables += [one.table for one in backup.ended if time_ms < one.ended_ms]
        names = {table.name for table in tables if first_ms(table) <= time_ms}
        # The full backup may not have reached all tables by that time.
        if (later := {table.name for table in tables} - names) and (older := next(backups, None)):
            names |= later & older.tables.keys()
        return names, later - names

    def _chains(self, name: str) -> Iterator[Choice]:
        """Yield each full backup of a table with its increments, newest first; at least one."""
        found = (
            (backup, table)
            for backup in self.backups()
            for table in backup.chains
            if table.name == name
        )
        if (newest := next(found, None)) is None:
            raise LookupError(f"no backup in {self._bucket} has a table {name}")
        return chain([newest], found)

    def _at_time(self, name: str, time: datetime) -> RestorePoint:
        """Return the point at a time, or the last one before it if no backup covers the time."""
        time_ms = unix_ms(time)
        is_past = time_ms <= end_ms(self._newest().chains)  # no later run can cover it
        for backup, table in self._chains(name):
            if first_ms(table) > time_ms:
                continue
            if table.taken_ms < time_ms and is_past:
                self._listener.note(
                    f"{name}: no backup covers {time_text(time_ms)}: "
                    f"using the last one before, of {time_text(table.taken_ms)}"
                )
                time = EPOCH + table.taken_ms * MILLISECOND
            return self._point((backup, table), time)
        return self._point((backup, table), time)  # fails, and tells what the oldest one covers

    def _at_revision(self, name: str, revision: int) -> RestorePoint:
        """Return the point in the newest chain that begins at or before a revision."""
        for choice in self._chains(name):
            if any(0 < end.revision <= revision for end in choice[1].ends):
                break
        return self._point(choice, revision)

    def _point(self, choice: Choice, to: int | datetime | None) -> RestorePoint:
        backup, table = choice
        (point,) = points_for(self, [with_folder(backup.folder, table)], to)
        return point


def with_folder(folder: str, table: SavedTable) -> SavedTable:
    """Return a table whose file names are relative to the path, not to its *folder*."""
    return replace(
        table,
        file_name=in_folder(folder, table.file_name),
        changes=[File(in_folder(folder, one.file_name), one.md5) for one in table.changes],
        ends=[replace(end, file_name=in_folder(folder, end.file_name)) for end in table.ends],
    )
