"""Deletes the files that no manifest lists, while other runs may be writing.

S3 has no locks, and not every server has conditional writes. So a run stores a lease before it
reads a manifest or writes a file, and a sweep looks for leases after it has listed the files and
before it reads the manifest. Each file that it has listed is then either protected by a lease, or
listed in that manifest, or will never be.
"""

import re
import secrets
from collections.abc import Callable, Iterable

from regatta.base import clock, limits
from regatta.cli.backup_files.s3_bucket import Bucket, BucketError
from regatta_client.backup_manifest import NAME

LEASES = "running"
DELETING = "deleting"  # in place of a run: the folder's files are being deleted
FILE = re.compile(r"[0-9a-f]{12}-[0-9]+\.(?:bak|changes)")
LEASE = re.compile(rf"({NAME.pattern})\.([0-9a-f]{{12}}|{DELETING})")
renewal_s = 60.0
lease_bytes_max = 1 << 20


class RunLease:
    """Keeps sweeps away from the folder that a run writes to. It does not exclude other runs.

    It lists the files for which the run has begun multipart uploads.
    """

    def __init__(self, bucket: Bucket, folder: str) -> None:
        """Store the lease. Raises BucketError."""
        self.run = secrets.token_hex(6)
        self.path = f"{LEASES}/{folder}.{self.run}"
        self.uploaded: list[str] = []
        self._bucket = bucket
        self._store()

    def renew(self, uploaded: str = "") -> None:
        """Extend the lease if that is due, or to add a file that is *uploaded* in parts.

        Raises BucketError, also if the lease may have expired.
        """
        age_s = clock.unix_time() - self._stored_s  # the monotonic clock stops during a suspend
        if age_s > limits.s3_lease_s / 2:
            problem = f"{self._bucket}: the backup made no progress for {age_s / 60:.0f} minutes"
            raise BucketError(problem, "Run it again.")
        if is_new := uploaded not in ("", *self.uploaded[-1:]):
            self.uploaded.append(uploaded)
        if is_new or age_s > renewal_s:
            self._store()

    def _store(self) -> None:
        now_s = clock.unix_time()
        self._bucket.call("put_object", self.path, Body="\n".join(self.uploaded).encode())
        self._stored_s = now_s


def leases(bucket: Bucket) -> tuple[set[str], dict[str, list[str]]]:
    """Return the folders that have a live lease, and the runs that have abandoned each folder."""
    live: set[str] = set()
    abandoned: dict[str, list[str]] = {}
    for name, stored in bucket.objects(LEASES).items():
        if match := LEASE.fullmatch(name):
            folder, run = match.groups()
            if run != DELETING and stored.age_s < limits.s3_lease_s:
                live.add(folder)
            else:
                abandoned.setdefault(folder, []).append(run)
    return live, abandoned


def request_sweep(bucket: Bucket, folder: str) -> None:
    """Make the end of this or a later run sweep a folder."""
    bucket.call("put_object", f"{LEASES}/{folder}.{DELETING}", Body=b"")


def sweep(bucket: Bucket, folder: str, listed_names: Callable[[str], set[str]]) -> None:
    """Delete the files and uploads that a folder's manifest does not list, unless it is in use."""
    names = list(bucket.objects(folder))
    live, abandoned = leases(bucket)
    if folder in live:
        return
    for name in {*filter(FILE.fullmatch, names)} - listed_names(folder):
        bucket.call("delete_object", f"{folder}/{name}")
    for run in abandoned.get(folder, ()):
        path = f"{LEASES}/{folder}.{run}"
        if run != DELETING:
            lease, _ = bucket.read(path, lease_bytes_max) or (b"", "")
            abort_uploads(bucket, folder, run, lease.decode(errors="replace").split())
        bucket.call("delete_object", path)


def abort_uploads(bucket: Bucket, folder: str, run: str, names: Iterable[str]) -> None:
    """Abort the unfinished uploads of a run, which has begun those of the *names*."""
    for name, upload_id in bucket.uploads(folder, filter(FILE.fullmatch, names)):
        if name.startswith(run) and FILE.fullmatch(name):
            try:
                bucket.call("abort_multipart_upload", f"{folder}/{name}", UploadId=upload_id)
            except BucketError as error:
                if not error.is_missing:
                    raise
