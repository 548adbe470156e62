"""Tests that bench/following.py runs."""

import subprocess
import sys

import pytest

from testing.prerequisites import needs_openssl

# Run in one worker, because other workers would only wait for the client to compile.
pytestmark = [pytest.mark.xdist_group("load client"), pytest.mark.long, needs_openssl]


def test_every_measurement_prints_result() -> None:
    command = [sys.executable, "-m", "bench.following", "--scale=0.002"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=280)
    assert done.returncode == 0, done.stderr
    assert done.stdout.count("\n") == 7
