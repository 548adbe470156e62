"""Writes a full or an incremental backup to a path of a bucket."""

from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress

from regatta.base import clock, limits
from regatta.cli.backup_files.s3_bucket import Bucket, BucketError, StoredObject
from regatta.cli.backup_files.s3_cleanup import RunLease, abort_uploads
from regatta.cli.backup_files.s3_layout import (
    EndedTable,
    StoredBackup,
    backups_in,
    begun_s,
    folders_among,
    new_folder,
    read_backup,
)
from regatta.cli.backup_files.s3_streams import ObjectWriter
from regatta_client import BackupListener
from regatta_client.backup_files import MANIFEST, File, SavedTable, files_of, md5

due_share = 0.99  # a run that starts a little earlier than the last period's is still on time


class BucketTarget:
    """The BackupTarget of a bucket. It begins a new folder, or adds to the newest one."""

    rewrites = False

    def __init__(
        self, bucket: Bucket, full_every_s: float | None, listener: BackupListener
    ) -> None:
        """Find the existing backups. Raises BucketError, or ValueError for an unsuitable path."""
        children = bucket.children()
        if MANIFEST in children:
            raise ValueError(f"{bucket} is a single backup: use the path above it, or another one")
        self._quick, self._bucket = bucket, bucket.patient()
        self._full_every_s, self._listener = full_every_s, listener
        self._folders = folders_among(children)
        self._base = StoredBackup("")  # the backup before this run
        self._stored: dict[str, StoredObject] = {}  # the objects in its folder
        self._new: dict[str, int | None] = {}  # the sizes of this run's files; None if unfinished
        self._is_committing = False

    @property
    def folder(self) -> str:
        """The folder of the backup, once the run has begun."""
        return self._base.folder

    @contextmanager
    def writing(
        self, names: list[str] | None, *, is_incremental: bool
    ) -> Iterator[dict[str, SavedTable]]:
        """Choose the folder, and yield the tables of its backup."""
        folder = self._continued(names, is_incremental) or new_folder(self._folders)
        self._lease = RunLease(self._quick, folder)
        self._base = StoredBackup(folder)
        try:
            # Only what is read under the lease is safe from a concurrent sweep.
            self._base = read_backup(self._bucket, folder) or self._base
            self._stored = self._bucket.objects(folder)
            yield self._base.tables
        except BaseException:
            if not self._is_committing:  # a manifest may arrive although its request has failed
                self._discard()
            raise
        with suppress(BucketError):  # a later run does it
            if None in self._new.values():  # a table was retried
                abort_uploads(self._bucket, folder, self._lease.name)
            self._lease.release()

    def _continued(self, names: list[str] | None, is_incremental: bool) -> str:
        """Return the folder to add to, or "" if the run begins a new backup."""
        if names is None and not is_incremental:
            return ""
        try:
            newest = next(backups_in(self._quick, self._folders), None)
        except ValueError as error:
            self._listener.note(f"{error}: taking a full backup")
            return ""
        if newest is None:
            return ""
        if names is not None and newest.tables.keys() - names:
            return newest.folder  # a new backup without the other tables would displace theirs
        age_s = clock.unix_time() - begun_s(newest.folder)
        is_due = self._full_every_s is not None and age_s >= self._full_every_s * due_share
        is_full = len(newest.sizes) - len(newest.tables) >= limits.s3_added_files_max
        return newest.folder if is_incremental and not (is_due or is_full) else ""

    def check(self, table: SavedTable) -> None:
        """Raise ValueError unless a table's files exist with their sizes. They are not read."""
        for file in table.files:
            found = self._stored.get(file.file_name)
            if found is None or found.size != self._base.sizes.get(file.file_name):
                problem = "is missing" if found is None else "has the wrong size"
                raise ValueError(f"table '{table.name}' file '{file.file_name}' {problem}")

    @contextmanager
    def new_file(self, table: str, kind: str) -> Iterator["NewObject"]:
        """Yield a file whose name no other run uses. Table names may not be valid in a key."""
        self._lease.renew()
        name = f"{self._lease.run}-{len(self._new) + 1}.{kind}"
        self._new[name] = None
        writer = ObjectWriter(self._bucket, f"{self.folder}/{name}", self._lease.renew)
        with closing(writer):
            yield NewObject(name, writer)
        self._new[name] = writer.size

    def commit(self, started: str, tables: list[SavedTable]) -> None:
        """Write the manifest. Tables that it replaces or drops stay in it, as ended ones."""
        base, now_ms = self._base, int(clock.unix_time() * 1000)
        listed = files_of(tables)
        ended = [
            EndedTable(old, now_ms) for old in base.tables.values() if old.file_name not in listed
        ]
        sizes = base.sizes | {name: self._new[name] or 0 for name in sorted(listed & {*self._new})}
        backup = StoredBackup(
            base.folder, {table.name: table for table in tables}, base.ended + ended, sizes
        )
        manifest = backup.encode(started)
        if len(manifest) > limits.s3_manifest_bytes_max:
            raise ValueError(f"the manifest in {self._bucket} would be too large: use a new path")
        self._lease.renew()
        if (read_backup(self._bucket, base.folder) or base) != base:
            raise ValueError(f"another backup was added to {self._bucket} meanwhile: run it again")
        self._is_committing = True
        self._bucket.call("put_object", f"{base.folder}/{MANIFEST}", Body=manifest)

    def _discard(self) -> None:
        """Delete what this run has written. If that fails, a later run does it."""
        with suppress(BucketError):
            for name in self._new:
                self._quick.call("delete_object", f"{self.folder}/{name}")
            abort_uploads(self._quick, self.folder, self._lease.name)
            self._lease.release()


class NewObject:
    """The NewFile of a bucket."""

    def __init__(self, name: str, writer: ObjectWriter) -> None:
        self._name, self._writer, self._md5 = name, writer, md5()

    def write(self, data: bytes) -> None:
        """Append data."""
        self._md5.update(data)
        self._writer.write(data)

    def keep(self) -> File:
        """Complete the object."""
        self._writer.finish()
        return File(self._name, self._md5.hexdigest())
