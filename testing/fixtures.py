"""Fixtures that tests of the daemon and of the benchmarks share; conftest files take them in."""

from collections.abc import Iterable, Iterator
from pathlib import Path

import pytest

from testing.broker import Broker, class_path, missing_programs
from testing.daemon import Certificate, Daemon
from testing.program import ProgramError


@pytest.fixture(scope="session")
def certificate(tmp_path_factory: pytest.TempPathFactory) -> Certificate:
    """One certificate for all daemons of a test run."""
    return Certificate.make(tmp_path_factory.mktemp("certificate"))


@pytest.fixture
def stopped_daemon(tmp_path: Path, certificate: Certificate) -> Iterator[Daemon]:
    """A daemon with fresh directories that the test starts itself."""
    daemon = Daemon(tmp_path, certificate)
    yield daemon
    daemon.kill_9()


@pytest.fixture
def daemon(stopped_daemon: Daemon) -> Daemon:
    """A running daemon with fresh directories."""
    stopped_daemon.start()
    return stopped_daemon


def share_fixtures(items: Iterable[pytest.Item]) -> None:
    """Run in one process all tests that need the same costly fixture, in their order.

    Else each process makes its own, and what a test finds in a shared node differs from run to run.
    """
    for item in items:
        if isinstance(item, pytest.Function) and (name := _shared_by(item)):
            item.add_marker(pytest.mark.xdist_group(name))


def _shared_by(item: pytest.Function) -> str:
    """Return a name for the tests that share a fixture with this one; none if it has a group."""
    if item.get_closest_marker("xdist_group"):
        return ""
    for name in ("broker", "shared_daemon"):
        if name in item.fixturenames:
            return name
    fixtures = item._fixtureinfo.name2fixturedefs.values()
    return item.module.__name__ if any(found[-1].scope == "module" for found in fixtures) else ""


@pytest.fixture(scope="session")
def shared_broker(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Broker]:
    """The broker of the run; tests take ``broker``."""
    if missing := missing_programs():
        pytest.skip(f"a Kafka broker needs {' and '.join(missing)}")
    try:
        class_path()
    except ProgramError as error:  # no network, for one
        pytest.skip(f"a Kafka broker can't be had: {error}")
    with Broker(tmp_path_factory.mktemp("broker")) as broker:
        yield broker


@pytest.fixture
def broker(request: pytest.FixtureRequest, shared_broker: Broker) -> Iterator[Broker]:
    """A broker that runs, whatever the test before has done to it."""
    shared_broker.recover()
    yield shared_broker
    # Idle for the rest of the run, it would take more time than all of its tests.
    takers = [item for item in request.session.items if _takes_broker(item)]
    if request.node is takers[-1]:
        shared_broker.kill_9()


def _takes_broker(item: pytest.Item) -> bool:
    return isinstance(item, pytest.Function) and "broker" in item.fixturenames
