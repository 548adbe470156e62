"""Tests that bench.sizes runs."""

import subprocess
import sys

import pytest

from testing.compiled import ROOT
from testing.prerequisites import needs_openssl

pytestmark = [pytest.mark.xdist_group("load client"), pytest.mark.long, needs_openssl]


@pytest.mark.parametrize("row", ["space", "per-key", "read", "small"])
def test_row_prints_table(row: str) -> None:
    options = ["--scale=0.002", "--rounds=1", "--starts=1", f"--before={ROOT}"]
    done = subprocess.run(
        [sys.executable, "-m", "bench.sizes", *options, row],
        capture_output=True, text=True, timeout=300,
    )  # fmt: skip
    assert done.returncode == 0, done.stderr
    if row == "read" and "skipped" in done.stdout:
        pytest.skip("needs apt-cache")
    assert done.stdout.count("\n| ") >= 2  # the head and a result
