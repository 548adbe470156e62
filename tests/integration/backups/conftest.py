"""Fixtures for the tests of backup locations."""

import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from regatta.cli.backup_files import s3_bucket
from regatta_client import Client
from testing import fixtures
from testing.daemon import Certificate, Daemon
from testing.s3 import S3Server
from testing.waiting import TIMEOUT_S
from tests.integration.backups.sites import BackupSite, DirectorySite, S3Site, needs_weed
from tests.integration.replication.clusters import Site, sites

certificate, stopped_daemon, daemon = (
    fixtures.certificate,
    fixtures.stopped_daemon,
    fixtures.daemon,
)


@pytest.fixture(scope="module")
def s3_server(
    tmp_path_factory: pytest.TempPathFactory, certificate: Certificate
) -> Iterator[S3Server]:
    directory = tmp_path_factory.mktemp("s3")
    with S3Server(directory, certificate) as server:
        yield server
    shutil.rmtree(directory / "data")


@pytest.fixture
def db(daemon: Daemon) -> Iterator[Client]:
    ca = daemon.certificate.certificate_path
    with Client(f"https://localhost:{daemon.port}", ca=ca, timeout_s=TIMEOUT_S) as client:
        yield client


@pytest.fixture
def home(tmp_path: Path) -> Iterator[Path]:
    (directory := tmp_path / "home").mkdir()
    yield directory
    assert list(directory.iterdir()) == []


@pytest.fixture
def directory_site(daemon: Daemon, db: Client, home: Path) -> DirectorySite:
    return DirectorySite(daemon, db, home)


@pytest.fixture
def s3_site(
    s3_server: S3Server, daemon: Daemon, db: Client, home: Path, monkeypatch: pytest.MonkeyPatch
) -> S3Site:
    for name, value in s3_server.variables.items():  # for code that runs in this process
        monkeypatch.setenv(name, value)
    monkeypatch.delenv("AWS_ENDPOINT_URL_S3", raising=False)
    s3_bucket.client_for.cache_clear()
    return S3Site(s3_server, daemon, db, home)


@pytest.fixture(params=["directory", pytest.param("s3", marks=needs_weed)])
def site(request: pytest.FixtureRequest) -> BackupSite:
    """Each kind of location in turn."""
    return request.getfixturevalue(f"{request.param}_site")


@pytest.fixture
def others(tmp_path: Path, certificate: Certificate) -> Iterator[Site]:
    """Starts the nodes of other clusters."""
    yield from sites(tmp_path, certificate)
