"""Provides the fixtures of the upgrade tests, and skips them outside of `make upgrades`."""

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from testing import fixtures
from testing.daemon import Certificate
from tests.integration.replication.clusters import Site, sites
from tests.integration.upgrade.releases import RELEASES

pytest.register_assert_rewrite(
    "tests.integration.upgrade.following",
    "tests.integration.upgrade.nodes",
    "tests.integration.upgrade.writes",
)

certificate = fixtures.certificate


@pytest.fixture
def site(tmp_path: Path, certificate: Certificate) -> Iterator[Site]:
    """Create the nodes of one test, and kill them afterwards."""
    yield from sites(tmp_path, certificate)


@pytest.fixture(autouse=True)
def needs_releases() -> None:
    """Skip the test unless `make upgrades` runs it."""
    if os.environ.get("REGATTA_UPGRADES") != "all":
        pytest.skip("needs earlier releases: run `make upgrades`")


@pytest.fixture(params=RELEASES)
def release(request: pytest.FixtureRequest) -> str:
    """Run the test once for each earlier release."""
    return request.param


@pytest.fixture(params=["stop", "kill_9"])
def shutdown(request: pytest.FixtureRequest) -> str:
    """Run the test once with a clean stop and once with SIGKILL."""
    return request.param
