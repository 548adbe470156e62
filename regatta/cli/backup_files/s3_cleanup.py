"""Deletes expired backups and the leftovers of failed runs, while other runs may be writing.

S3 has no locks, and not every server has conditional writes. So a run stores a lease before it
reads a manifest or writes a file, and a sweep looks for leases after it has listed the files and
before it reads the manifest. Each file that it has listed is then either protected by a lease, or
listed in that manifest, or will never be.
"""

import secrets
from collections.abc import Callable
from contextlib import suppress

from regatta.base import clock, limits
from regatta.cli.backup_files.s3_bucket import Bucket, BucketError
from regatta.cli.backup_files.s3_layout import FILE, LEASE, LEASES, folders_among, read_backup
from regatta_client.backup_files import MANIFEST

renewal_s = 60.0


class RunLease:
    """Keeps sweeps away from the folder that a run writes to. It does not exclude other runs."""

    def __init__(self, bucket: Bucket, folder: str) -> None:
        """Store the lease. Raises BucketError."""
        self.run = secrets.token_hex(6)
        self.name = f"{folder}.{self.run}"
        self._bucket = bucket
        self._store()
        self._bucket = bucket.patient()

    def renew(self) -> None:
        """Extend the lease if that is due. Raises BucketError, also if it may have expired."""
        age_s = clock.unix_time() - self._stored_s  # the monotonic clock stops during a suspend
        if age_s > limits.s3_lease_s / 2:
            problem = f"{self._bucket}: the backup made no progress for {age_s / 60:.0f} minutes"
            raise BucketError(problem, "Run it again.")
        if age_s > renewal_s:
            self._store()

    def release(self) -> None:
        """Delete the lease. Raises BucketError."""
        self._bucket.call("delete_object", f"{LEASES}/{self.name}")

    def _store(self) -> None:
        now_s = clock.unix_time()
        self._bucket.call("put_object", f"{LEASES}/{self.name}", Body=b"")
        self._stored_s = now_s


def clean_up(
    bucket: Bucket,
    keep: int | None,
    on_deleted: Callable[[str], None],
    on_failure: Callable[[Exception], None],
    spared: str = "",
) -> None:
    """Delete leftovers, and all but the newest *keep* backups. Raises BucketError.

    *on_deleted* is called with the folder of each deleted backup, and *on_failure* if one folder
    cannot be swept. The backup in the folder *spared* is kept in any case.
    """
    expired = set(expired_folders(bucket, keep) if keep else []) - {spared}
    live, abandoned = leases(bucket)
    for folder in sorted({*expired, *abandoned.values()} - live):
        if folder in expired and MANIFEST in bucket.objects(folder):
            bucket.call("delete_object", f"{folder}/{MANIFEST}")
            on_deleted(folder)
        try:
            sweep(bucket, folder)
        except (ValueError, BucketError) as error:
            on_failure(error)


def expired_folders(bucket: Bucket, keep: int) -> list[str]:
    """Return the folders that are older than the newest *keep* backups with a valid manifest."""
    folders = folders_among(bucket.children())
    for number, folder in enumerate(folders, 1):
        with suppress(ValueError):
            keep -= read_backup(bucket, folder) is not None
        if not keep:
            return folders[number:]
    return []


def leases(bucket: Bucket) -> tuple[set[str], dict[str, str]]:
    """Return the folders that have a live lease, and the folder of each abandoned lease."""
    live, abandoned = set(), {}
    for name, stored in bucket.objects(LEASES).items():
        if match := LEASE.fullmatch(name):
            if stored.age_s < limits.s3_lease_s:
                live.add(match[1])
            else:
                abandoned[name] = match[1]
    return live, abandoned


def sweep(bucket: Bucket, folder: str) -> None:
    """Delete the files and uploads that a folder's manifest does not list, unless it is in use."""
    names = list(bucket.objects(folder))
    live, abandoned = leases(bucket)
    if folder in live:
        return
    backup = read_backup(bucket, folder)
    for name in {*filter(FILE.fullmatch, names)} - (backup.file_names if backup else set()):
        bucket.call("delete_object", f"{folder}/{name}")
    for lease in [name for name, its_folder in abandoned.items() if its_folder == folder]:
        abort_uploads(bucket, folder, lease)
        bucket.call("delete_object", f"{LEASES}/{lease}")


def abort_uploads(bucket: Bucket, folder: str, lease: str) -> None:
    """Abort the unfinished uploads of the run that has a lease."""
    run = lease.rpartition(".")[2]
    for name, upload_id in bucket.uploads(folder):
        if name.startswith(run) and FILE.fullmatch(name):
            bucket.call("abort_multipart_upload", f"{folder}/{name}", UploadId=upload_id)
