"""If pending results exhaust memory, the data thread waits: a committed batch cannot be retried."""

import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.long
SCRIPT = """
import resource, sys, time
from pathlib import Path
from regatta.storage import StateMachine
from tests.unit.storage.storage import Applier, put, running, wait_until

with running(StateMachine, Path(sys.argv[1])) as machine:
    applier = Applier(machine)
    large = put(b"key", bytes(2 << 20), prev_kvs=True)
    applier.apply(large)
    applier.apply(large)
    words = Path("/proc/self/status").read_text().split()
    used_bytes = int(words[words.index("VmData:") + 1]) << 10
    resource.setrlimit(resource.RLIMIT_DATA, (used_bytes + (96 << 20), resource.RLIM_INFINITY))
    while not machine.stalled:
        applier.queue(large)
        wait_until(lambda: machine.committed == machine.queued or machine.stalled)
    resource.setrlimit(resource.RLIMIT_DATA, (resource.RLIM_INFINITY, resource.RLIM_INFINITY))
    wait_until(lambda: machine.committed == machine.queued)
    assert len(machine.take_results()) == machine.queued - 3
"""


def test_unconsumed_results_stall_data_thread(tmp_path: Path) -> None:
    subprocess.run([sys.executable, "-c", SCRIPT, tmp_path / "data"], check=True)
