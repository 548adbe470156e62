"""Hooks and fixtures for all tests."""

import gc
import logging
import os
import signal
from collections.abc import Generator, Iterator
from pathlib import Path

import pytest

from regatta.base import limits
from regatta.base.http2 import _session, _stream
from testing import virtual_time, watchdog
from testing.daemon import Daemon
from testing.fixtures import share_fixtures
from testing.prerequisites import summary
from testing.selection import apply_quick_cases, register_profiles

register_profiles()


def pytest_configure(config: pytest.Config) -> None:
    """Set up the test process, and reject a build outside the directory REGATTA_TESTED."""
    # Background jobs and nohup ignore these signals, and child processes would inherit that.
    for number in (signal.SIGHUP, signal.SIGQUIT):
        if signal.getsignal(number) is signal.SIG_IGN:
            signal.signal(number, lambda *_: None)
    if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
        signal.signal(signal.SIGINT, signal.default_int_handler)
    config.pluginmanager.register(watchdog)
    logging.getLogger("asyncio").addFilter(lambda record: not is_late_grpc_event(record))
    if hasattr(config, "workerinput"):
        # With these variables set, pytest prints full diffs, which takes hours for large values.
        for name in ("CI", "BUILD_NUMBER"):
            os.environ.pop(name, None)
    wanted = os.environ.get("REGATTA_TESTED")
    if wanted and not Path(_session.__file__).is_relative_to(wanted):
        raise pytest.UsageError(f"the imported build {_session.__file__} is not in {wanted}")


def is_late_grpc_event(record: logging.LogRecord) -> bool:
    """Return whether the gRPC library has failed to deliver an event to a closed loop.

    It finishes cancelled calls in a thread, for which no caller can wait. The next loop that uses
    gRPC logs the failure, perhaps in another test.
    """
    error = record.exc_info and record.exc_info[1]
    return "PollerCompletionQueue" in record.getMessage() and str(error) == "Event loop is closed"


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Group tests that share expensive fixtures. Mark tests with a broker or browser as long."""
    share_fixtures(items)
    for item in items:
        if {"broker", "browser"}.intersection(getattr(item, "fixturenames", ())):
            item.add_marker("long")
    apply_quick_cases(items)


@pytest.hookimpl(wrapper=True)
def pytest_collection() -> Generator[None, object, object]:
    """Exclude imported modules and collected tests from garbage collection.

    Otherwise every test that checks for leaked objects would scan them again.
    """
    gc.disable()
    try:
        return (yield)
    finally:
        gc.freeze()
        gc.enable()


def pytest_runtest_setup() -> None:
    """Empty the buffer pool, so that a connection's memory does not depend on earlier tests."""
    _stream.empty_pool()


@pytest.fixture
def frozen_time() -> Iterator[None]:
    """Stop the clock; the test moves it with virtual_time.advance()."""
    with virtual_time.frozen():
        yield


@pytest.fixture
def small_journal(monkeypatch: pytest.MonkeyPatch) -> None:
    """Make the directories of a node in this process cheap to copy."""
    monkeypatch.setattr(limits, "journal_bytes", limits.MIB)


@pytest.fixture(autouse=True)
def _require_mark_for_own_daemon(request: pytest.FixtureRequest) -> Iterator[None]:
    """Keep `make test` quick: starting a daemon costs as much as a hundred tests.

    Shared daemons are exempt.
    """
    with pytest.MonkeyPatch.context() as patch:
        if not any(map(request.node.get_closest_marker, ("long", "smoke"))):
            message = "use a shared daemon, or mark the test `long` or `smoke`; see tests/README.md"
            patch.setattr(Daemon, "launch", lambda _: pytest.fail(message))
        yield


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    """Print the tables that tests have recorded, and a summary of the skip reasons."""
    tables: dict[str, list[str]] = {}
    for report in terminalreporter.getreports("passed") + terminalreporter.getreports("failed"):
        for title, line in report.user_properties:
            tables.setdefault(title, []).append(str(line))
    for title, lines in tables.items():
        terminalreporter.section(title)
        for line in lines:
            terminalreporter.write_line(line)
    skipped = [str(report.longrepr[2]) for report in terminalreporter.getreports("skipped")]
    for line in summary(reason.removeprefix("Skipped: ") for reason in skipped):
        terminalreporter.write_line(line)
