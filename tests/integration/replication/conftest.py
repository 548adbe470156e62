"""Fixtures for the tests of follower clusters."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from testing import fixtures
from testing.daemon import Certificate
from tests.integration.replication.clusters import Site, sites

certificate = fixtures.certificate


@pytest.fixture
def site(tmp_path: Path, certificate: Certificate) -> Iterator[Site]:
    """Create the nodes of one test, and kill them afterwards."""
    yield from sites(tmp_path, certificate)
