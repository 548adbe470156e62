"""Fixtures for tests that need a complete server."""

import itertools
from collections.abc import Iterator

import pytest

from testing import fixtures
from testing.daemon import KV, Certificate, Daemon
from tests.integration.daemon.tables import Table

certificate, stopped_daemon, daemon = (
    fixtures.certificate,
    fixtures.stopped_daemon,
    fixtures.daemon,
)
table_numbers = itertools.count(1)


@pytest.fixture(scope="session")
def shared_daemon(
    tmp_path_factory: pytest.TempPathFactory, certificate: Certificate
) -> Iterator[Daemon]:
    """A running daemon shared by all these tests; each test uses its own tables."""
    with Daemon(tmp_path_factory.mktemp("daemon"), certificate) as daemon:
        yield daemon


@pytest.fixture(scope="module")
def calls(shared_daemon: Daemon) -> Iterator[KV]:
    """A blocking KV stub for the shared daemon."""
    with shared_daemon.channel() as channel:
        yield KV(channel)


@pytest.fixture
def table(calls: KV) -> Table:
    """A table private to the test, on the shared daemon; the first write creates it."""
    return Table(calls, b"table_%d" % next(table_numbers))
