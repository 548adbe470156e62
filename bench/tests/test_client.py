"""Tests that bench/client.py runs and detects wrong values."""

import asyncio
import subprocess
import sys

import pytest

from bench.client import MEASURES, took_us
from testing.program import ProgramError


@pytest.mark.long
def test_every_measurement_prints_result() -> None:
    command = [sys.executable, "-m", "bench.client", "--rounds=1", "--tls"]
    printed = subprocess.check_output(command, text=True, timeout=300)
    assert all(f"| {title} | " in printed for title, *_ in MEASURES.values())
    assert "regatta get: " in printed


def test_wrong_value_is_detected() -> None:
    with asyncio.Runner() as runner, pytest.raises(ProgramError, match="wrong values"):
        took_us(runner, lambda keys: keys, 1, 10)
