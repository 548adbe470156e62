"""Finds the files that restore tables, among the backups at a location."""

from collections.abc import Iterable, Iterator
from dataclasses import replace
from datetime import datetime
from itertools import chain, islice

from regatta_client.arguments import listed_names
from regatta_client.backup_files import File, ReadableFile, SavedTable, listing
from regatta_client.backup_manifest import MANIFEST, StoredBackup, in_folder
from regatta_client.backup_storage import Storage, location_of, read_backup
from regatta_client.backup_top import TopFolder
from regatta_client.listener import BackupListener
from regatta_client.restore_points import RestorePoint, points_for
from regatta_client.times import EPOCH, MILLISECOND, time_text, unix_ms

Choice = tuple[StoredBackup, SavedTable]


class BackupReader:
    """Reads a location. Methods raise OSError, ValueError, or LookupError for a missing table."""

    def __init__(
        self, storage: Storage, listener: BackupListener, *, skips_later: bool = True
    ) -> None:
        """Unless *skips_later* is set, a table that was first saved after a time is an error."""
        self.storage, self._listener, self._skips_later = storage, listener, skips_later
        self._folders = storage.folders()
        if self._folders and self._folders[0] and storage.has_orphans(""):
            self._folders.insert(0, "")
        # Each manifest is read once, so that a concurrent backup cannot change the selection.
        self._backups: dict[str, StoredBackup | None] = {}
        self._top: TopFolder | None = None
        self.invalid_count = 0  # manifests that were skipped

    def __truediv__(self, file_name: str) -> ReadableFile:
        top = self._backups.get("")
        if top and "/" not in file_name and not self.storage.folder_for(top.name):
            self._top = self._top or TopFolder(self.storage, top)
            return self._top / file_name
        return self.storage / file_name

    def _read(self, folder: str) -> StoredBackup | None:
        """Return the backup in a folder, or None if it is being written or deleted."""
        if backup := read_backup(self.storage, folder):
            return backup
        is_orphaned = self.storage.has_orphans(folder)
        backup = read_backup(self.storage, folder)  # a run may have just finished
        if backup is None and is_orphaned and self.storage.has_orphans(folder):
            raise ValueError(f"{location_of(self.storage, folder)} has files, but no {MANIFEST}")
        return backup

    def backups(self, *, skips_invalid: bool = False) -> Iterator[StoredBackup]:
        """Yield the backups, newest first. Raises ValueError for an invalid manifest."""
        for folder in self._folders:
            try:
                if folder not in self._backups:
                    self._backups[folder] = self._read(folder)
                    if not folder:  # a run may have moved the previous backup away from the top
                        self._folders[1:] = filter(None, self.storage.folders())
            except ValueError as error:
                if not skips_invalid:
                    raise ValueError(f"{error}: restore another backup; see --list") from None
                self.invalid_count += 1
                self._listener.note(str(error))
            if backup := self._backups.get(folder):
                yield backup

    def newest(self) -> StoredBackup:
        """Return the newest backup."""
        for backup in self.backups():
            return backup
        raise ValueError(
            f"no backup in {self.storage}: use the location that `regatta backup` wrote to, "
            f"or a directory with a {MANIFEST}"
        )

    def names(self, names: Iterable[str] | None, to: int | datetime | None) -> list[str]:
        """Return the names of the tables that `points` would return."""
        newest = self.newest()
        if names is not None:
            return [next(self._chains(name))[1].name for name in listed_names(names)]
        return sorted(self._names_at(to)[0]) if isinstance(to, datetime) else list(newest.tables)

    def points(self, names: Iterable[str] | None, to: int | datetime | None) -> list[RestorePoint]:
        """Return the points of the named tables, or of all, at *to* or at the end of the backup."""
        chosen = self.names(names, to)
        self._note_other_cluster(is_newest=to is None)
        if isinstance(to, datetime):
            for name in sorted(self._names_at(to)[1]) if names is None else ():
                self._listener.note(f"{name} has no backup as old as that time, and is skipped")
            return [self._at_time(name, to) for name in chosen]
        if to is None:
            return [self._at_end(name) for name in chosen]
        if not isinstance(to, int) or isinstance(to, bool):
            raise TypeError(f"to must be a revision (int) or a datetime, not {type(to).__name__}")
        if len(chosen) != 1:
            raise ValueError(
                f"to: a revision belongs to one table, not {len(chosen)}: "
                "select it with tables, or pass a datetime"
            )
        return [self._at_revision(chosen[0], to)]

    def _note_other_cluster(self, *, is_newest: bool) -> None:
        """Warn if the selected backup may not be that of the wanted cluster."""
        newest, *older = islice(self.backups(skips_invalid=True), 2 if is_newest else None)
        if clusters := newest.clusters:
            for other in older:
                if other.clusters - clusters:
                    using = "using the newest backup; " if is_newest else ""
                    location = location_of(self.storage, other.folder)
                    extra = listing(other.tables.keys() - newest.table_names)
                    also = f", and also has {extra}" if extra else ""
                    self._listener.note(f"{using}{location} is from another cluster{also}")
                    return

    def _names_at(self, time: datetime) -> tuple[set[str], set[str]]:
        """Return the tables of the backup at a time: those that were saved by then, and others."""
        backups, time_ms = self.backups(), unix_ms(time)
        for backup in backups:
            if any(table.first_ms <= time_ms for table in backup.chains):
                break
        else:
            raise self._too_early(time)
        tables = [*backup.tables.values()]
        tables += [entry.table for entry in backup.ended if time_ms < entry.ended_ms]
        names = {table.name for table in tables if table.first_ms <= time_ms}
        # The full backup may not have reached all tables by that time.
        if (later := {table.name for table in tables} - names) and (older := next(backups, None)):
            names |= later & older.tables.keys()
        return (names, later - names) if self._skips_later else (names | later, set())

    def _too_early(self, time: datetime) -> ValueError:
        problem = f"no backup in {self.storage} is as old as"
        try:
            for name in self.newest().tables:
                self._at_time(name, time)
        except ValueError as error:
            return ValueError(f"{error}; {problem} that")
        return ValueError(f"{problem} {time_text(unix_ms(time))}")

    def _chains(self, name: str) -> Iterator[Choice]:
        """Yield each full backup of a table with its increments, newest first; at least one."""
        found = (
            (backup, table)
            for backup in self.backups()
            for table in backup.chains
            if table.name == name
        )
        if (newest := next(found, None)) is None:
            raise LookupError(f"the backup in {self.storage} has no table {name}")
        return chain([newest], found)

    def _oldest(self, name: str) -> Choice:
        return list(self._chains(name))[-1]

    def _at_end(self, name: str) -> RestorePoint:
        """Return the last point of a table, which may have been deleted since."""
        backup, table = next(self._chains(name))
        if name not in self.newest().tables:
            saved = f", as of {time_text(table.taken_ms)}" if table.taken_ms else ""
            self._listener.note(
                f"{name} is no longer in the newest backup: using its last state in "
                f"{location_of(self.storage, backup.folder)}{saved}"
            )
        return self._point((backup, table), None)

    def _at_time(self, name: str, time: datetime) -> RestorePoint:
        """Return the point at a time, or the last one before it if no backup covers the time."""
        time_ms, last_ms = unix_ms(time), end_ms(self.newest())
        is_past = time_ms <= last_ms or time_ms == rounded_up(last_ms)  # no later run can cover it
        for backup, table in self._chains(name):
            if table.first_ms > time_ms:
                continue
            if 0 < table.taken_ms < time_ms and is_past:
                self._listener.note(
                    f"{name}: no backup covers {time_text(time_ms)}: "
                    f"using the last one before, of {time_text(table.taken_ms)}"
                )
                time = EPOCH + table.taken_ms * MILLISECOND
            return self._point((backup, table), time)
        return self._point(self._oldest(name), time)  # fails, and tells what it covers

    def _at_revision(self, name: str, revision: int) -> RestorePoint:
        """Return the point in the newest chain that covers a revision."""
        nearest, last = None, 0  # of the chains before the revision, the one that ends last
        later = []  # where the chains after it begin
        for choice in self._chains(name):
            ends = [end.revision for end in choice[1].ends if end.revision]
            if not ends or revision < ends[0]:
                later += ends[:1]
            elif revision <= ends[-1]:
                return self._point(choice, revision)
            elif ends[-1] > last:
                nearest, last = choice, ends[-1]
        if point := self._before_swap(name, revision):
            return point
        try:  # this fails, and tells what the chain covers
            return self._point(nearest or self._oldest(name), revision)
        except ValueError as error:
            if not (last and later):
                raise
            raise ValueError(
                f"{error}, and the next full backup has revision {min(later)}: restore to "
                f"revision {last} for the last saved state before it"
            ) from None

    def _before_swap(self, name: str, revision: int) -> RestorePoint | None:
        """Return the end of the chain that is known to have the keys of an undo revision."""
        choices = list(self._chains(name))
        known = {
            choice.undo_incarnation for _, choice in choices if choice.undo_revision == revision
        } - {""}
        for backup, table in choices:
            if table.incarnation in known and table.ends:
                last = table.ends[-1].revision
                self._listener.note(
                    f"{name}: no key has changed between revisions {last} and {revision}: using "
                    f"the backup of {time_text(table.taken_ms)}, with the TTLs of that time"
                )
                return replace(self._point((backup, table), last), revision=revision)
        return None

    def _point(self, choice: Choice, to: int | datetime | None) -> RestorePoint:
        backup, table = choice
        (point,) = points_for(self, [with_folder(backup.folder, table)], to)
        return point


def with_folder(folder: str, table: SavedTable) -> SavedTable:
    """Return a table whose file names are relative to the location, not to its *folder*."""
    return replace(
        table,
        file_name=in_folder(folder, table.file_name),
        changes=[File(in_folder(folder, change.file_name), change.md5) for change in table.changes],
        ends=[replace(end, file_name=in_folder(folder, end.file_name)) for end in table.ends],
    )


def end_ms(backup: StoredBackup) -> int:
    """Return the time of a backup's last run; 0 if it is unknown."""
    return max((table.taken_ms for table in backup.chains), default=0)


def rounded_up(time_ms: int) -> int:
    """Round a time up to a second, so that a restore to the printed time finds the backup."""
    return time_ms + -time_ms % 1000
