"""A node, a location for its backups, and a user who runs the commands."""

import json
import secrets
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path

import pytest

from regatta.base import limits
from regatta.cli.backup_files.s3_bucket import Bucket
from regatta.cli.backup_files.s3_storage import BucketStorage
from regatta_client import BackupListener, Client
from regatta_client.backup_directory import DirectoryStorage
from regatta_client.backup_reader import BackupReader
from testing.daemon import Daemon
from testing.s3 import S3Server
from testing.waiting import wait_until
from tests.integration.cli.user import Done, User, variables_of
from tests.integration.replication.directories import put_back

needs_weed = pytest.mark.skipif(shutil.which("weed") is None, reason="needs SeaweedFS (weed)")
BUCKET = "backups"


class BackupSite:
    """Subclasses have the `url` of the location, and read and write its files directly."""

    def __init__(self, node: Daemon, db: Client, home: Path) -> None:
        self.node, self.db = node, db
        self.user = User(home, variables_of(node))
        self.move()

    def run(self, *words: object) -> Done:
        return self.user.run(*words)

    def succeed(self, *words: object) -> Done:
        done = self.run(*words)
        assert done.code == 0, done.out.decode() + done.err
        return done

    def events(self, *words: object) -> list[dict]:
        return list(map(json.loads, self.succeed(*words, "--json").out.splitlines()))

    def back_up(self, *flags: str, node: Daemon | None = None) -> str:
        """Run a backup that must succeed, and return its name."""
        address = [f"--address=127.0.0.1:{node.port}"] if node else []
        done = self.succeed("backup", "--json", self.url, *flags, *address)
        assert "cleanup" not in done.err
        assert json.loads(done.out.splitlines()[-1])["location"] == self.location(self.listed()[-1])
        return self.listed()[-1]

    def reader(self) -> BackupReader:
        return BackupReader(self.storage(), BackupListener())

    def listed(self) -> list[str]:
        """Return the names of the backups, oldest first."""
        return [backup.name for backup in self.reader().backups(skips_invalid=True)][::-1]

    def folder(self, name: str) -> str:
        """Return the folder of a backup with a slash, or nothing for the top."""
        backups = self.reader().backups(skips_invalid=True)
        return next(f"{backup.folder}/".lstrip("/") for backup in backups if backup.name == name)

    def location(self, name: str) -> str:
        return f"{self.url}/{self.folder(name)}".rstrip("/")

    def restored(self, table: str, *flags: str, backup: str = "") -> dict[bytes, bytes]:
        url = self.location(backup) if backup else self.url
        self.succeed("restore", url, f"--table={table}", "--as=copy", *flags)
        found = dict(self.db.table("copy").items())
        self.db.tables.delete("copy")
        return found

    def unlisted(self) -> set[str]:
        """Return the files that are neither a manifest nor listed in one."""
        return self.names() - {
            f"{backup.folder}/{name}".lstrip("/")
            for backup in self.reader().backups()
            for name in ["manifest.json", *backup.file_names]
        }


class DirectorySite(BackupSite):
    def move(self) -> None:
        """Use a new location, which does not exist yet."""
        self.directory = self.user.home.parent / secrets.token_hex(4) / "a b+ü"
        self.url = str(self.directory)

    def storage(self) -> DirectoryStorage:
        return DirectoryStorage(self.directory)

    def names(self) -> set[str]:
        paths = self.directory.rglob("*")
        found = (path for path in paths if path.is_file() or not any(path.iterdir()))
        return {str(path.relative_to(self.directory)) for path in found}

    def put(self, name: str, body: bytes) -> None:
        (self.directory / name).parent.mkdir(parents=True, exist_ok=True)
        (self.directory / name).write_bytes(body)

    def get(self, name: str) -> bytes:
        return (self.directory / name).read_bytes()

    def delete(self, name: str) -> None:
        (self.directory / name).unlink()

    def uploads(self) -> list[str]:
        return []

    def clean_up_an_hour_later(self) -> None:
        """Do nothing: the next run cleans up a directory at once."""


class S3Site(BackupSite):
    def __init__(self, server: S3Server, node: Daemon, db: Client, home: Path) -> None:
        self.server = server
        super().__init__(node, db, home)
        self.user.variables |= server.variables

    def move(self) -> None:
        """Use a new location, which does not exist yet."""
        self.prefix = f"{secrets.token_hex(4)}/a b+ü/"
        self.url = f"s3://{BUCKET}/{self.prefix[:-1]}"

    def storage(self) -> BucketStorage:
        return BucketStorage(Bucket(self.url))

    def objects(self) -> dict[str, dict]:
        listing = self.server.client.list_objects_v2(Bucket=BUCKET, Prefix=self.prefix)
        return {one["Key"].removeprefix(self.prefix): one for one in listing.get("Contents", ())}

    def names(self) -> set[str]:
        return set(self.objects())

    def put(self, name: str, body: bytes) -> None:
        self.server.client.put_object(Bucket=BUCKET, Key=self.prefix + name, Body=body)

    def get(self, name: str) -> bytes:
        return self.server.client.get_object(Bucket=BUCKET, Key=self.prefix + name)["Body"].read()

    def delete(self, name: str) -> None:
        self.server.client.delete_object(Bucket=BUCKET, Key=self.prefix + name)

    def uploads(self) -> list[str]:
        listing = self.server.client.list_multipart_uploads(Bucket=BUCKET, Prefix=self.prefix)
        return [one["Key"].removeprefix(self.prefix) for one in listing.get("Uploads", ())]

    def clean_up_an_hour_later(self) -> None:
        """Do what ends a successful run, once all leases have expired."""
        warnings = []
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(limits, "s3_lease_s", -5.0)
            with self.storage().prepared(warnings.append):
                pass
        assert warnings == []

    @contextmanager
    def uploading(self, *flags: str) -> Iterator[subprocess.Popen]:
        """Start a backup, and yield it once it is in the middle of a multipart upload."""
        before = self.uploads()
        output = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
        with self.user.start("backup", self.url, *flags, **output) as process:
            try:
                wait_until(lambda: set(self.uploads()) - set(before))
                yield process
            finally:
                process.kill()


class ReplacingListener(BackupListener):
    """Restarts a node without its directories after the first table, and gives it other tables."""

    def __init__(self, node: Daemon, db: Client, names: str = "") -> None:
        self._node, self._db, self._names = node, db, names

    def finished(self, table: object) -> None:
        if node := self._node:
            self._node = None
            put_back(node, None)
            for name in self._names:
                self._db.table(name).put("key", "of another cluster")


def now_flag() -> str:
    return f"--to={datetime.now(UTC).isoformat()}"
