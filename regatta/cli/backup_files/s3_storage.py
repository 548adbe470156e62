"""Stores backups under a path of a bucket.

    20261227T140230Z-5f0c1e/                  a full backup and its increments
        manifest.json                         written last, and replaced by each later run
        9d41b7aa03c2-1.bak                    a file, named after the run that wrote it
    running/20261227T140230Z-5f0c1e.9d41b7aa03c2    the lease of a run that adds to that backup

A folder has the format of a backup directory. No file is written twice, so a run cannot damage what
a concurrent one has stored.
"""

from collections.abc import Iterable, Iterator
from contextlib import closing, contextmanager, suppress

from regatta.cli.backup_files.s3_bucket import Bucket, BucketError, StoredObject
from regatta.cli.backup_files.s3_leases import (
    FILE,
    RunLease,
    abort_uploads,
    leases,
    request_sweep,
    sweep,
)
from regatta.cli.backup_files.s3_streams import ObjectPath, ObjectWriter
from regatta_client.backup_files import File, md5
from regatta_client.backup_manifest import MANIFEST, in_folder, is_name, manifest_bytes_max
from regatta_client.backup_storage import StoredFile, Warn, read_backup

ARCHIVE_CLASSES = "GLACIER", "DEEP_ARCHIVE"
CONDITION_FAILED = "PreconditionFailed", "412", "NoSuchKey"
NO_CONDITIONS = "NotImplemented", "501", "InvalidArgument", "InvalidRequest"
INCOMPLETE_CLEANUP = "the backup is complete, but the cleanup is not"


class BucketStorage:
    """The Storage of a bucket. Runs may overlap."""

    keeps_all_by_default = True
    rewrites = False
    _warn: Warn  # set by `prepared`

    def __init__(self, bucket: Bucket) -> None:
        self.bucket = bucket
        self._objects: dict[str, dict[str, StoredObject]] = {}  # the last listing of each folder

    def __str__(self) -> str:
        return str(self.bucket)

    def __truediv__(self, file_name: str) -> ObjectPath:
        folder, _, name = file_name.rpartition("/")
        if folder not in self._objects:
            self._objects[folder] = self.bucket.objects(folder)
        if name not in self._objects[folder]:
            remedy = "Restore another backup; the table was not changed."
            raise BucketError(f"{self}/{file_name}: the object is missing", remedy)
        return ObjectPath(self.bucket, file_name, self._objects[folder][name].size)

    def folders(self) -> list[str]:
        """Return the folders, newest first. The top has a backup if the path is itself a folder."""
        children = self.bucket.children()
        names = filter(is_name, (child[:-1] for child in children if child.endswith("/")))
        return [""] * (MANIFEST in children) + sorted(names, reverse=True)

    def read_manifest(self, folder: str) -> bytes | None:
        """Return the manifest of a folder, or None."""
        name = in_folder(folder, MANIFEST)
        try:
            found = self.bucket.read(name, manifest_bytes_max)
        except BucketError as error:
            if error.code == "InvalidObjectState":
                raise ValueError(f"{self}/{name} is in an archive storage class") from None
            raise
        return None if found is None else found[0]

    def has_orphans(self, folder: str) -> bool:
        """Return whether a folder has files, but no lease."""
        if not folder or not any(map(FILE.fullmatch, self.bucket.objects(folder))):
            return False
        live, abandoned = leases(self.bucket)
        return folder not in live and folder not in abandoned

    def stat(self, folder: str, names: Iterable[str]) -> dict[str, StoredFile]:
        """Return the named objects that exist."""
        objects = self._objects[folder] = self.bucket.objects(folder)
        return {
            name: StoredFile(one.size, one.etag, self._is_archived(in_folder(folder, name), one))
            for name in names
            if (one := objects.get(name))
        }

    def _is_archived(self, name: str, stored: StoredObject) -> bool:
        # A listing does not tell the tier, and only objects from 128 KiB on ever leave the first.
        if stored.storage_class == "INTELLIGENT_TIERING" and stored.size >= 128 << 10:
            return "ArchiveStatus" in self.bucket.call("head_object", name)
        return stored.storage_class in ARCHIVE_CLASSES

    @contextmanager
    def prepared(self, warn: Warn) -> Iterator[None]:
        """Check the path, and after a successful run sweep the folders that need it."""
        if "" in self.folders():
            raise ValueError(f"{self} is a single backup: use the path above it, or another one")
        self._warn = warn
        yield
        try:
            live, abandoned = leases(self.bucket)
            for folder in sorted(abandoned.keys() - live):
                try:
                    sweep(self.bucket, folder, self._listed_names)
                except ValueError as error:
                    warn(f"{INCOMPLETE_CLEANUP}: {error}")
        except BucketError as error:
            warn(f"{INCOMPLETE_CLEANUP}: {error}")

    def _listed_names(self, folder: str) -> set[str]:
        backup = read_backup(self, folder)
        return backup.file_names if backup else set()

    def folder_for(self, name: str) -> str:
        """Return the name: each backup has its own folder."""
        return name

    @contextmanager
    def upload(self, name: str, *, is_new: bool) -> Iterator["BucketUpload"]:
        """Hold a lease on the folder, and yield the upload."""
        upload = BucketUpload(self.bucket, name)
        try:
            if not is_new:  # only what is read under the lease is safe from a concurrent sweep
                upload.manifest = self.read_manifest(name)
            yield upload
        except BaseException:
            with suppress(BucketError):  # a later run does it
                upload.discard()
            raise
        try:
            upload.release(self.bucket)
        except BucketError as error:
            self._warn(f"{INCOMPLETE_CLEANUP}: {error}")

    def remove(self, folder: str) -> bool:
        """Delete the manifest of a folder. The end of this or a later run deletes its files."""
        if folder in leases(self.bucket)[0]:
            return False
        request_sweep(self.bucket, folder)
        self.bucket.call("delete_object", f"{folder}/{MANIFEST}")
        return True


class BucketUpload:
    """The Upload of a bucket."""

    def __init__(self, bucket: Bucket, folder: str) -> None:
        self.manifest: bytes | None = None
        self._bucket, self._folder = bucket, folder
        self._lease = RunLease(bucket, folder)
        self._names: list[str] = []  # of this run's files
        self._may_be_committed = False
        self._has_dropped_file = False

    @contextmanager
    def new_file(self, table: str, kind: str, expected_bytes: int) -> Iterator["NewObject"]:
        """Yield a file whose name no other run uses. Table names may not be valid in a key."""
        lease = self._lease
        lease.renew()
        name = f"{lease.run}-{len(self._names) + 1}.{kind}"
        self._names.append(name)
        path = f"{self._folder}/{name}"
        writer = ObjectWriter(self._bucket, path, expected_bytes, lambda: lease.renew(name))
        try:
            with closing(writer):
                yield NewObject(name, writer)
        except BaseException:
            self._has_dropped_file = True
            raise

    def commit(self, manifest: bytes, *, keeps_top: bool, drops_files: bool) -> None:
        """Store the manifest, unless another run has changed it."""
        self._lease.renew()
        if drops_files:
            request_sweep(self._bucket, self._folder)
        path, etag = f"{self._folder}/{MANIFEST}", self._unchanged_etag(manifest)
        self._may_be_committed = True  # a manifest may arrive although its request has failed
        try:
            self._bucket.call(
                "put_object", path, Body=manifest, **{"IfMatch": etag} if etag else {}
            )
        except BucketError as error:
            if not etag or error.code not in CONDITION_FAILED + NO_CONDITIONS:
                raise
            # An earlier attempt has stored it, or the server gets the condition wrong.
            if self._unchanged_etag(manifest) is not None:
                self._bucket.call("put_object", path, Body=manifest)

    def _unchanged_etag(self, new: bytes) -> str | None:
        """Return the ETag of the stored manifest, "" if there is none, or None if it is *new*.

        Raises ValueError if it is another run's.
        """
        found = self._bucket.read(f"{self._folder}/{MANIFEST}", manifest_bytes_max)
        if found is None:
            return ""
        stored, etag = found
        if stored not in (self.manifest, new):
            raise ValueError(f"another backup was added to {self._bucket} meanwhile: run it again")
        return etag if stored == self.manifest else None

    def discard(self) -> None:
        """Delete what the run has written, unless a manifest may list it. Raises BucketError."""
        if not self._may_be_committed:
            bucket = self._bucket.without_retries()
            for name in self._names:
                bucket.call("delete_object", f"{self._folder}/{name}")
            self.release(bucket)

    def release(self, bucket: Bucket) -> None:
        """Abort the uploads that failures have left, and delete the lease. Raises BucketError."""
        lease = self._lease
        if lease.uploaded and (self._has_dropped_file or bucket.contact.has_failed):
            abort_uploads(bucket, self._folder, lease.run, lease.uploaded)
        bucket.call("delete_object", lease.path)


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
