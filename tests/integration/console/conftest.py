"""Fixtures for the console tests."""

from collections.abc import Iterator

import pytest
from playwright.sync_api import Browser, expect

from testing import fixtures
from testing.browser import axe_source, browser_path, running_browser
from testing.daemon import KV, Certificate, Daemon
from testing.program import ProgramError

certificate, stopped_daemon = fixtures.certificate, fixtures.stopped_daemon
shared_broker, broker = fixtures.shared_broker, fixtures.broker

expect.set_options(timeout=60_000)  # a busy machine may be slow


@pytest.fixture(scope="module")
def browser() -> Iterator[Browser]:
    """A Chromium instance shared by the tests of a module."""
    if browser_path() is None:
        pytest.skip("needs Chromium")
    with running_browser() as found:
        yield found


@pytest.fixture(scope="module")
def axe() -> str:
    """The source of axe-core, the accessibility checker."""
    try:
        return axe_source()
    except ProgramError as error:
        pytest.skip(f"axe-core: {error}")


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory, certificate: Certificate) -> Iterator[Daemon]:
    """A node with --console.write."""
    directory = tmp_path_factory.mktemp("node")
    with Daemon(directory, certificate, "--console.write") as node:
        yield node


@pytest.fixture(scope="module")
def kv(node: Daemon) -> Iterator[KV]:
    """A client of the node's KV service."""
    with node.channel() as channel:
        yield KV(channel)
