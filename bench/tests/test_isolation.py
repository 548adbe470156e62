"""Tests that bench.isolation runs."""

import shutil
import subprocess
import sys

import pytest

from testing.compiled import ROOT
from testing.prerequisites import needs_openssl

pytestmark = [pytest.mark.xdist_group("load client"), pytest.mark.long, needs_openssl]
needs_tools = pytest.mark.skipif(
    not (shutil.which("fio") and shutil.which("h2load")), reason="needs fio and h2load"
)


@pytest.mark.parametrize(
    "row", [pytest.param("cold", marks=needs_tools), "busy", "background", "cold-jobs", "capacity"]
)
def test_row_prints_table(row: str) -> None:
    scale = 0.0005 if row == "capacity" else 0.01
    options = [f"--scale={scale}", "--rounds=1", "--seconds=0.3", f"--before={ROOT}"]
    options.append("--client-policy=other")  # other tests would starve the commands
    done = subprocess.run(
        [sys.executable, "-m", "bench.isolation", *options, row],
        capture_output=True, text=True, timeout=300,
    )  # fmt: skip
    if "choose a disk" in done.stderr:
        pytest.skip("needs a temporary directory on a disk")
    assert done.returncode == 0, done.stderr
    assert done.stdout.count("\n| ") >= 3  # the head and two results
