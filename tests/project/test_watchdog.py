"""A test run always finishes, and names the tests that killed their worker."""

import os
import re
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from testing.waiting import TIMEOUT_S

pytestmark = pytest.mark.long
CONFTEST = """
from testing import time_limit
from testing import watchdog

time_limit.GRACE_S = 3.0

def pytest_configure(config):
    config.pluginmanager.register(watchdog)
"""
SUITE = """
import ctypes, os, threading, time
import pytest

pytestmark = pytest.mark.xdist_group("all")

@pytest.fixture
def slow():
    yield
    time.sleep(600)

@pytest.mark.timeout(600, method="thread")
def test_with_timer_thread(): pass

def test_no_timer_is_left():
    assert not any(isinstance(thread, threading.Timer) for thread in threading.enumerate())

@pytest.mark.timeout(3)
def test_lock():
    mutex, lock = ctypes.create_string_buffer(64), ctypes.PyDLL(None).pthread_mutex_lock
    lock(mutex)
    lock(mutex)

def test_fault():
    if os.fork() == 0:
        time.sleep(200)  # longer than the run may take
        os._exit(0)
    ctypes.string_at(0)

@pytest.mark.timeout(3)
def test_clean_up(slow): assert False

def test_after(): pass
"""


def test_hung_or_crashed_test_fails_and_other_tests_run(tmp_path: Path) -> None:
    (tmp_path / "conftest.py").write_text(CONFTEST)
    (tmp_path / "test_suite.py").write_text(SUITE)
    command = [sys.executable, "-m", "pytest", f"--rootdir={tmp_path}", "-n1", "--dist=loadgroup"]
    with (tmp_path / "output").open("w") as file:
        run = subprocess.Popen(
            [*command, tmp_path], stdout=file, stderr=file, start_new_session=True
        )
        try:
            assert run.wait(TIMEOUT_S) == 1
        finally:
            os.killpg(run.pid, signal.SIGKILL)  # kill the surviving fork
    output = (tmp_path / "output").read_text()
    ended = r"^ENDED .*::(\w+)@all: (Timeout|Fatal Python error).* (\w+) \(.*test_suite.py:\d+\)$"
    assert re.findall(ended, output, re.MULTILINE) == [
        ("test_lock", "Timeout", "test_lock"),
        ("test_fault", "Fatal Python error", "test_fault"),
    ]
    assert "Failed: Timeout (>3.0s) from pytest-timeout" in output
    assert re.search("3 failed, 3 passed, 1 error in", output)
