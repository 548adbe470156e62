"""Fixtures for the tests of etcd's API."""

import itertools
from collections.abc import Iterator
from pathlib import Path

import pytest

from testing import fixtures
from testing.daemon import Certificate, Daemon
from testing.etcd import Client, etcd_client
from tests.integration.etcd.nodes import EtcdSite, etcd_site

certificate = fixtures.certificate
_prefix_numbers = itertools.count()


@pytest.fixture
def site(tmp_path: Path, certificate: Certificate) -> Iterator[EtcdSite]:
    """Create the nodes and clients of one test, and clean them up afterwards."""
    with etcd_site(tmp_path, certificate) as made:
        yield made


@pytest.fixture(scope="session")
def shared_daemon(
    tmp_path_factory: pytest.TempPathFactory, certificate: Certificate
) -> Iterator[Daemon]:
    """A node with a plaintext etcd port. Each test keeps to the keys under its `prefix`."""
    with etcd_site(tmp_path_factory.mktemp("etcd"), certificate) as made:
        yield made.started("node")


@pytest.fixture
def etcd(shared_daemon: Daemon) -> Iterator[Client]:
    """A client for the etcd port of the shared node."""
    with etcd_client(shared_daemon) as client:
        yield client


@pytest.fixture
def prefix() -> bytes:
    """A key prefix that no other test uses."""
    return b"/%d/" % next(_prefix_numbers)
