"""Fixtures for the Python client's tests: a node, and a client that is connected to it."""

from collections.abc import Iterator

import pytest

from regatta_client import Client, Table, compiled, messages
from testing import fixtures
from testing.daemon import Daemon
from tests.integration.python_client.shared_node import options

certificate = fixtures.certificate
stopped_daemon, daemon = fixtures.stopped_daemon, fixtures.daemon


@pytest.hookimpl(tryfirst=True)  # or the names of the cases would depend on pytest's arguments
def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    """Run each test with and without the compiled modules, unless its module defines ONE_WAY."""
    if not hasattr(metafunc.module, "ONE_WAY"):
        ways = ["compiled", pytest.param("grpc", marks=pytest.mark.long)]
        metafunc.parametrize("way", ways, indirect=True, scope="module")


@pytest.fixture(scope="module", autouse=True)
def way(request: pytest.FixtureRequest) -> Iterator[None]:
    """Select the transport for unary calls, also for clients in child processes."""
    assert compiled.is_used
    with pytest.MonkeyPatch.context() as patch:
        if getattr(request, "param", "") == "grpc":
            patch.setenv(compiled.VARIABLE, "1")
            patch.setattr(compiled, "is_used", False)
            patch.setattr(compiled, "codec", messages)
        yield


@pytest.fixture(scope="module")
def node(request: pytest.FixtureRequest, way: None) -> Iterator[Daemon]:
    """A node that the tests of a module share. An admin port would only slow down its start."""
    with fixtures.module_daemon(request, "--rest.address=") as daemon:
        yield daemon


@pytest.fixture
def db(node: Daemon) -> Iterator[Client]:
    """A client of the shared node."""
    with Client(**options(node)) as client:
        yield client


@pytest.fixture
def table(db: Client, request: pytest.FixtureRequest) -> Table:
    """A table with three keys that no other test uses."""
    found = db.table(request.node.name)
    for key in ("a", "ab", "b"):
        found.put(key, f"value of {key}")
    return found
