"""Fixtures of the tests that look at the console."""

from collections.abc import Iterator

import pytest
from playwright.sync_api import Browser, expect

from testing import fixtures
from testing.browser import browser_path, running_browser
from testing.daemon import KV, Certificate, Daemon

certificate, stopped_daemon = fixtures.certificate, fixtures.stopped_daemon
shared_broker, broker = fixtures.shared_broker, fixtures.broker

expect.set_options(timeout=60_000)  # a busy machine may take long


@pytest.fixture(scope="module")
def browser() -> Iterator[Browser]:
    """Chromium, which the tests of a module share."""
    if browser_path() is None:
        pytest.skip("needs Chromium")
    with running_browser() as found:
        yield found


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory, certificate: Certificate) -> Iterator[Daemon]:
    """A node whose console may write."""
    directory = tmp_path_factory.mktemp("node")
    with Daemon(directory, certificate, "--console.write") as node:
        yield node


@pytest.fixture(scope="module")
def kv(node: Daemon) -> Iterator[KV]:
    """The node's KV as clients call it."""
    with node.channel() as channel:
        yield KV(channel)
