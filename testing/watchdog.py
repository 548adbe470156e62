"""A pytest plugin that makes sure a test run finishes, even if a test hangs or crashes.

A test fails if its worker exits, after a hang or a crash in C. Other workers run the rest.
"""

import faulthandler
import os
import re
import signal
import tempfile
from pathlib import Path
from typing import Any

import pytest
from xdist.scheduler import LoadGroupScheduling
from xdist.workermanage import WorkerController

from testing import time_limit

FRAME = re.compile(r'^  File "(.*)", line (\d+) in (.+)\n', re.MULTILINE)
FRAME_COUNT_MAX = 8
FRAMES_OF_PYTEST = re.compile(
    r'^  File "(<string>|.*/(_pytest|pluggy|xdist|execnet)/.*)", line .*\n', re.MULTILINE
)
SETTINGS = pytest.StashKey[Any]()
REPORTED = pytest.StashKey[list[dict[str, Any]]]()


def pytest_sessionstart(session: pytest.Session) -> None:
    """Make a pytest-xdist worker write its stack traces to a file if it dies."""
    if reported := getattr(session.config, "workerinput", None):
        time_limit.write_trace_to(trace_path(reported).open("w"))
        keep_pipe_from_forks(session.config)


def keep_pipe_from_forks(config: pytest.Config) -> None:
    """Close the worker's pipe in forks, so that its exit is noticed even if a fork survives."""
    interactor = next(
        plugin for plugin in config.pluginmanager.get_plugins() if hasattr(plugin, "torun")
    )
    pipe = interactor.channel.gateway._io.outfile.fileno()
    nothing = os.open(os.devnull, os.O_WRONLY)
    os.register_at_fork(after_in_child=lambda: os.dup2(nothing, pipe, inheritable=False))


def pytest_unconfigure(config: pytest.Config) -> None:
    """Remove the trace file of a worker that exits normally."""
    if reported := getattr(config, "workerinput", None):
        trace_path(reported).unlink(missing_ok=True)


@pytest.hookimpl(optionalhook=True)
def pytest_configure_node(node: WorkerController) -> None:
    """Remember a new worker."""
    node.config.stash.setdefault(REPORTED, []).append(node.workerinput)


def pytest_sessionfinish(session: pytest.Session) -> None:
    """Print the traces of workers whose exit went unnoticed because a fork survived."""
    for reported in session.config.stash.get(REPORTED, []):
        if trace := take_trace(reported):
            print(f"\nENDED {summary(trace)}", flush=True)


def pytest_timeout_set_timer(item: pytest.Item, settings: Any) -> None:
    """Set the hard limit whenever pytest-timeout sets a test's timeout."""
    item.stash[SETTINGS] = settings
    time_limit.end_process_after(settings.timeout)


def pytest_timeout_cancel_timer() -> None:
    """Cancel the hard limit together with the test's timeout."""
    faulthandler.cancel_dump_traceback_later()


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_teardown(item: pytest.Item) -> None:
    """Set a timeout for the teardown, too: pytest-timeout cancels its timer when a test fails."""
    is_cancelled = not signal.getitimer(signal.ITIMER_REAL)[0]
    if is_cancelled and (settings := item.stash.get(SETTINGS, None)):
        # The method "thread" has no process timer. Its timer would be lost, and end a later test.
        item.ihook.pytest_timeout_cancel_timer(item=item)
        item.ihook.pytest_timeout_set_timer(item=item, settings=settings)


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_make_scheduler(config: pytest.Config, log: Any) -> LoadGroupScheduling | None:
    """Return the scheduler for --dist=loadgroup."""
    return RunsOnce(config, log) if config.getoption("dist") == "loadgroup" else None


class RunsOnce(LoadGroupScheduling):
    """Never reruns a test that killed its worker. The base class would, killing every worker."""

    def mark_test_complete(
        self, node: WorkerController, item_index: int, duration: float = 0
    ) -> None:
        """Drop finished groups, which the base class would count again after every test."""
        super().mark_test_complete(node, item_index, duration)
        groups = self.assigned_work[node]
        for name in [name for name, tests in groups.items() if all(tests.values())]:
            del groups[name]

    def remove_node(self, node: WorkerController) -> str | None:
        """Reassign a dead worker's remaining tests, and return the test that it was running."""
        for unit in self.assigned_work[node].values():
            for test, is_done in unit.items():
                if not is_done:
                    unit[test] = True
                    super().remove_node(node)
                    return test
        return super().remove_node(node)


@pytest.hookimpl(optionalhook=True)
def pytest_handlecrashitem(crashitem: str, report: pytest.TestReport) -> None:
    """Report where the worker died, both immediately and in the failure report."""
    trace = take_trace(report.node.workerinput)  # type: ignore[attr-defined]
    report.longrepr = f"{report.longrepr}\n{trace}"
    # .ci/run repeats these lines at its end.
    print(f"\nENDED {crashitem}: {summary(trace)}", flush=True)


def summary(trace: str) -> str:
    """Return the reason and the test's innermost frames from faulthandler's output."""
    reason, *threads = re.split(r"^(?=Current thread |Thread )", trace, flags=re.MULTILINE)
    # The main thread, which runs the tests, comes last.
    thread = next((each for each in threads if each.startswith("Current")), (threads or [""])[-1])
    places = [
        f"{name} ({'/'.join(Path(file).parts[-2:])}:{line})"
        for file, line, name in FRAME.findall(thread)[:FRAME_COUNT_MAX]
    ]
    return f"{reason.strip() or 'killed'} {' < '.join(places)}".rstrip()


def take_trace(reported: dict[str, Any]) -> str:
    """Return and delete the trace of a dead worker, without pytest's own frames."""
    path = trace_path(reported)
    trace = path.read_text(errors="replace") if path.exists() else ""
    path.unlink(missing_ok=True)
    return FRAMES_OF_PYTEST.sub("", trace)


def trace_path(reported: dict[str, Any]) -> Path:
    """Return the trace file of the worker whose workerinput is *reported*."""
    return Path(tempfile.gettempdir()) / f"trace-{reported['testrunuid']}-{reported['workerid']}"
