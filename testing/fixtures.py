"""Fixtures shared by the daemon tests and the benchmark tests; conftest files import them."""

from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest

from testing.broker import Broker, class_path, missing_programs
from testing.daemon import Certificate, Daemon
from testing.program import ProgramError
from testing.selection import has_only_quick_tests

DIRECTORY_DAEMONS = pytest.StashKey[dict[Path, Daemon]]()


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


@contextmanager
def module_daemon(request: pytest.FixtureRequest, *flags: str) -> Iterator[Daemon]:
    """Run the daemon for the fixture ``node`` of a directory's conftest.py.

    In `make test`, where each module has only a few tests, the directory's modules share one.
    """
    daemons = request.config.stash.setdefault(DIRECTORY_DAEMONS, {})
    with ExitStack() as stack:
        if (daemon := daemons.get(request.path.parent)) is None:
            place = request.getfixturevalue("tmp_path_factory").mktemp("node")
            daemon = Daemon(place, request.getfixturevalue("certificate"), *flags)
            stack.enter_context(daemon)
            if has_only_quick_tests(request.config):
                daemons[request.path.parent] = daemon
                request.session.addfinalizer(stack.pop_all().close)
        yield daemon


def share_fixtures(items: Iterable[pytest.Item]) -> None:
    """Run all tests that share an expensive fixture in one process, in order.

    Otherwise each process creates the fixture, and the state of a shared node varies between runs.
    """
    for item in items:
        if isinstance(item, pytest.Function) and (name := _shared_by(item)):
            item.add_marker(pytest.mark.xdist_group(name))


def _shared_by(item: pytest.Function) -> str:
    """Return the xdist group for this test, or "" if it needs none or already has one."""
    if item.get_closest_marker("xdist_group"):
        return ""
    for name in ("broker", "shared_daemon"):
        if name in item.fixturenames:
            return name
    if "node" in item.fixturenames and has_only_quick_tests(item.config):
        return item.path.parent.name
    fixtures = item._fixtureinfo.name2fixturedefs.values()
    return item.module.__name__ if any(found[-1].scope == "module" for found in fixtures) else ""


@pytest.fixture(scope="session")
def shared_broker(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Broker]:
    """The broker for the whole test run. Tests use the ``broker`` fixture instead."""
    if missing := missing_programs():
        pytest.skip(f"a Kafka broker needs {missing}")
    try:
        class_path()
    except ProgramError as error:  # for example, no network
        pytest.skip(f"cannot get a Kafka broker: {error}")
    with Broker(tmp_path_factory.mktemp("broker")) as broker:
        yield broker


@pytest.fixture
def broker(request: pytest.FixtureRequest, shared_broker: Broker) -> Iterator[Broker]:
    """A running broker, even if the previous test paused or killed it."""
    shared_broker.recover()
    yield shared_broker
    # Left idle for the rest of the run, the broker would use more CPU time than all its tests.
    takers = [item for item in request.session.items if _takes_broker(item)]
    if request.node is takers[-1]:
        shared_broker.kill_9()


def _takes_broker(item: pytest.Item) -> bool:
    return isinstance(item, pytest.Function) and "broker" in item.fixturenames
