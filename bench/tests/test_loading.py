"""Tests that bench/loading.py runs and detects a wrong dump."""

import subprocess
import sys

import pytest

from bench import loading
from testing.program import ProgramError

pytestmark = pytest.mark.long


def test_every_case_prints_its_rows():
    cases = ["csv-escapes", "pipe", "gzip", "replace-unsorted"]
    command = [sys.executable, "-m", "bench.loading", "--rows=2500", *cases]
    done = subprocess.run(command, capture_output=True, text=True, timeout=300)
    assert done.returncode == 0, done.stderr
    assert done.stdout.count("| 2,500 |") == 2 * len(cases) + 1


def test_missing_row_is_detected(tmp_path):
    case = loading.CASES["jsonl"]
    loading.write_input(tmp_path / "input", case, 9)
    with pytest.raises(ProgramError, match="the dump differs"):
        list(loading.measure(case, tmp_path / "input", loading.digest_of(case, 10), None))
