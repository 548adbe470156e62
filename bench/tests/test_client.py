"""The tool in bench/client.py must measure, and must notice wrong values."""

import asyncio
import subprocess
import sys

import pytest

from bench.client import MEASURES, took_us
from testing.program import ProgramError


@pytest.mark.long
def test_all_measurements_print_a_line() -> None:
    command = [sys.executable, "-m", "bench.client", "--rounds=1", "--tls"]
    printed = subprocess.check_output(command, text=True, timeout=300)
    assert all(f"| {title} | " in printed for title, *_ in MEASURES.values())
    assert "regatta get: " in printed


def test_a_wrong_value_is_noticed() -> None:
    with asyncio.Runner() as runner, pytest.raises(ProgramError, match="wrong values"):
        took_us(runner, lambda keys: keys, 1, 10)
