"""Fixtures for command tests: a node, and a user configured for only that node."""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from regatta.cli.exits import SUCCESS
from regatta_client import Table
from testing import fixtures
from testing.daemon import Daemon
from tests.integration.cli.user import User, variables_of
from tests.integration.cli.watching import client_of

certificate = fixtures.certificate


@pytest.fixture(scope="module")
def node(request: pytest.FixtureRequest) -> Iterator[Daemon]:
    """A node shared by the tests of a module; its Maintenance service requires a token."""
    with fixtures.module_daemon(request, "--maintenance.token=sesame") as daemon:
        yield daemon


@pytest.fixture
def user(node: Daemon, tmp_path: Path) -> User:
    """A user whose environment points at the node."""
    return User(tmp_path, variables_of(node))


@pytest.fixture
def table(user: User, request: pytest.FixtureRequest) -> str:
    """A table that no other test uses."""
    name: str = request.node.name
    pairs = {"a": "1", "ab": "2", "b": "3"}
    lines = "\n".join(json.dumps({"key": key, "value": value}) for key, value in pairs.items())
    assert user.run("load", name, typed=lines.encode()) == (SUCCESS, b"3 keys stored\n", "")
    return name


@pytest.fixture
def users(node: Daemon, request: pytest.FixtureRequest) -> Iterator[Table]:
    """An empty table that no other test uses, for tests that write through the client."""
    with client_of(node) as client:
        client.tables.create(request.node.name)
        yield client.table(request.node.name)
