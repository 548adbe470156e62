"""Tests that bench.history runs, and that it detects reads of the wrong version."""

import os
import subprocess
import sys

import pytest

from bench.history.__main__ import ROWS
from bench.history.nodes import Servers, family_of, items_of
from bench.load.drive import client_module
from bench.load.table import LOAD_CPU, SERVER_CPU
from testing.compiled import ROOT
from testing.prerequisites import needs_openssl
from testing.program import ProgramError

pytestmark = [
    # Run in one worker, because other workers would only wait for the client to compile.
    pytest.mark.xdist_group("load client"),
    pytest.mark.long,
    needs_openssl,
    pytest.mark.skipif(
        not {SERVER_CPU, LOAD_CPU} <= os.sched_getaffinity(0), reason="needs two cores"
    ),
]


@pytest.mark.parametrize("row", ROWS)
def test_row_prints_table(row: str) -> None:
    options = ["--scale=0.002", "--rounds=1", "--starts=1", "--seconds=0.5", "--budget=1MiB"]
    before = [f"--before={ROOT}"] if row == "put" else []
    done = subprocess.run(
        [sys.executable, "-m", "bench.history", *options, *before, row],
        capture_output=True, text=True, timeout=300,
    )  # fmt: skip
    assert done.returncode == 0, done.stderr
    assert done.stdout.count("\n| ") >= 2  # the head and a result


def test_wrong_version_is_detected() -> None:
    family = family_of(1)
    with Servers((1, 1)) as servers:
        node = servers.regatta()
        first, second = node.write(items_of(family)), node.write(items_of(family))
        node.write([(family.key(0), b"newest")])

        servers.load(node.daemon, [0], revision=second, written_after=first).run(30, 1)
        with pytest.raises(client_module().WrongResponse, match="wrong version"):
            servers.load(node.daemon, [0], revision=first, written_after=first).run(30, 1)

        node.check(items_of(family), revision=first)
        with pytest.raises(ProgramError, match="newest"):
            node.check(items_of(family))
