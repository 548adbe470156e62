"""The tool in bench/following.py must measure."""

import subprocess
import sys

import pytest

from testing.prerequisites import needs_openssl

# One process compiles the client. Others would only wait for it.
pytestmark = [pytest.mark.xdist_group("load client"), pytest.mark.long, needs_openssl]


def test_all_measurements_print_a_line() -> None:
    command = [sys.executable, "-m", "bench.following", "--scale=0.002"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=280)
    assert done.returncode == 0, done.stderr
    assert done.stdout.count("\n") == 7
