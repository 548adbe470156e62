"""Tests that bench/expiry.py runs and detects lost increments."""

import os
import subprocess
import sys

import pytest

from bench.expiry import Measures
from bench.load import pairs
from regatta.pb.regatta_pb2 import PutRequest
from testing.daemon import KV, Daemon
from testing.prerequisites import needs_openssl
from testing.program import ProgramError

# Run in one worker, because other workers would only wait for the client to compile.
pytestmark = [pytest.mark.xdist_group("load client"), pytest.mark.long, needs_openssl]


def test_every_measurement_prints_result() -> None:
    done = subprocess.run(
        [sys.executable, "-m", "bench.expiry", "--scale=0.002"],
        capture_output=True, text=True, timeout=300, env=os.environ,
    )  # fmt: skip
    assert done.returncode == 0, done.stderr
    assert done.stdout.count("\n") == 13


def test_counter_mismatch_is_detected(daemon: Daemon) -> None:
    """A counter above the number of acknowledged increments is as wrong as one below it."""
    with daemon.channel() as channel:
        kv, key = KV(channel), b"inc-%012d" % 0
        kv.put(PutRequest(table=pairs.TABLE, key=key, value=b"5"))
        with pytest.raises(ProgramError, match=r"Increment: \d+ increments acknowledged"):
            Measures(daemon, kv, 0.01).counter()
