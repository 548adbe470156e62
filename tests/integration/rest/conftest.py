"""Fixtures for the tests of the REST routes."""

import itertools
from collections.abc import Iterator

import pytest

from testing import fixtures
from testing.daemon import Daemon
from tests.integration.rest.connections import PROTOCOLS, Connection, connected

certificate = fixtures.certificate
table_numbers = itertools.count(1)


@pytest.fixture(scope="module")
def node(request: pytest.FixtureRequest) -> Iterator[Daemon]:
    """A node for all tests of a module; each test uses its own table."""
    with fixtures.module_daemon(request) as started:
        yield started


@pytest.fixture(params=PROTOCOLS)
def http(request: pytest.FixtureRequest, node: Daemon) -> Iterator[Connection]:
    """A connection with each protocol."""
    with connected(node, request.param) as connection:
        yield connection


@pytest.fixture
def table(http: Connection) -> str:
    """The name of a new, empty table."""
    name = f"table{next(table_numbers)}"
    assert http.post("/v1/tables/create", name=name).status == 200
    return name


@pytest.fixture
def keys(table: str) -> str:
    """The URL of that table's keys."""
    return f"/v1/tables/{table}/keys"
