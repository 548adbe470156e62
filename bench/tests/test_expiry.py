"""The tool in bench/expiry.py must measure, and must notice steps of a counter that are lost."""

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

# One process compiles the client. Others would only wait for it.
pytestmark = [pytest.mark.xdist_group("load client"), pytest.mark.long, needs_openssl]


def test_all_measurements_print_a_line() -> None:
    done = subprocess.run(
        [sys.executable, "-m", "bench.expiry", "--scale=0.002"],
        capture_output=True, text=True, timeout=300, env=os.environ,
    )  # fmt: skip
    assert done.returncode == 0, done.stderr
    assert done.stdout.count("\n") == 13


def test_a_lost_step_is_noticed(daemon: Daemon) -> None:
    """A counter that has more than its clients have counted is as wrong as one that has less."""
    with daemon.channel() as channel:
        kv, key = KV(channel), b"inc-%012d" % 0
        kv.put(PutRequest(table=pairs.TABLE, key=key, value=b"5"))
        with pytest.raises(ProgramError, match="steps by Increment were acknowledged"):
            Measures(daemon, kv, 0.01).counter()
