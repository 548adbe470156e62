"""A node, a bucket of a real S3-compatible server, and a user who backs up the one to the other."""

import json
import secrets
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path

import pytest

from regatta.cli.backup_files import s3_bucket
from regatta_client import Client
from testing.daemon import Certificate, Daemon
from testing.s3 import S3Server
from testing.waiting import wait_until
from tests.integration.cli.user import Done, User, variables_of

needs_weed = pytest.mark.skipif(shutil.which("weed") is None, reason="needs SeaweedFS (weed)")
BUCKET = "backups"


class S3Site:
    def __init__(self, server: S3Server, node: Daemon, db: Client, home: Path) -> None:
        self.server, self.node, self.db = server, node, db
        self.prefix = f"{secrets.token_hex(4)}/a b+ü/"
        self.url = f"s3://{BUCKET}/{self.prefix[:-1]}"
        self.user = User(home, variables_of(node) | server.variables)

    def run(self, *words: object) -> Done:
        return self.user.run(*words)

    def succeed(self, *words: object) -> Done:
        done = self.run(*words)
        assert done.code == 0, done.err
        return done

    def back_up(self, *flags: str) -> str:
        """Run a backup that must succeed, and return its location."""
        done = self.succeed("backup", "--json", self.url, *flags)
        assert "cleanup" not in done.err
        return json.loads(done.out.splitlines()[-1])["location"]

    def listed(self) -> list[str]:
        lines = self.succeed("restore", self.url, "--list", "--json").out.splitlines()
        return [json.loads(line)["location"] for line in lines]

    def restored(self, table: str, *flags: str, url: str = "") -> dict[bytes, bytes]:
        self.succeed("restore", url or self.url, f"--table={table}", "--as=copy", *flags)
        found = dict(self.db.table("copy").items())
        self.db.tables.delete("copy")
        return found

    def objects(self) -> dict[str, dict]:
        listing = self.server.client.list_objects_v2(Bucket=BUCKET, Prefix=self.prefix)
        return {one["Key"].removeprefix(self.prefix): one for one in listing.get("Contents", ())}

    def uploads(self) -> list[str]:
        listing = self.server.client.list_multipart_uploads(Bucket=BUCKET, Prefix=self.prefix)
        return [one["Key"].removeprefix(self.prefix) for one in listing.get("Uploads", ())]

    def put(self, name: str, body: bytes) -> None:
        self.server.client.put_object(Bucket=BUCKET, Key=self.prefix + name, Body=body)

    def get(self, name: str) -> bytes:
        return self.server.client.get_object(Bucket=BUCKET, Key=self.prefix + name)["Body"].read()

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


def now_flag() -> str:
    return f"--to={datetime.now(UTC).isoformat()}"


@pytest.fixture(scope="module")
def s3_server(
    tmp_path_factory: pytest.TempPathFactory, certificate: Certificate
) -> Iterator[S3Server]:
    directory = tmp_path_factory.mktemp("s3")
    with S3Server(directory, certificate) as server:
        yield server
    shutil.rmtree(directory / "data")


@pytest.fixture
def site(
    s3_server: S3Server, daemon: Daemon, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> Iterator[S3Site]:
    for name, value in s3_server.variables.items():  # for code that runs in this process
        monkeypatch.setenv(name, value)
    monkeypatch.delenv("AWS_ENDPOINT_URL_S3", raising=False)
    s3_bucket.client_for.cache_clear()
    (home := tmp_path / "home").mkdir()
    with Client(f"https://localhost:{daemon.port}", ca=daemon.certificate.certificate_path) as db:
        yield S3Site(s3_server, daemon, db, home)
    assert list(home.iterdir()) == []


def folder_of(location: str) -> str:
    return location.rpartition("/")[2]
