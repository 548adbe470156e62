"""A node with damaged history names it, gives it up, and keeps serving its tables."""

import subprocess
import sys

import pytest

from regatta.pb.regatta_pb2 import RangeRequest
from testing.waiting import TIMEOUT_S, wait_until
from tests.faults.disk.faults import OK, TABLE, Client, DiskDaemon, outcome_of
from tests.integration.daemon.scrape import fetch
from tests.unit.storage.trees import PAGE, Trees, put_bytes

pytestmark = pytest.mark.long


def check(daemon: DiskDaemon) -> tuple[int, list[str]]:
    """Run `regatta check`; return its exit code, and the parts that it calls damaged."""
    command = [sys.executable, "-m", "regatta", "check", daemon.log_dir, daemon.data_dir]
    done = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT_S)
    lines = done.stdout.splitlines()
    return done.returncode, [line.split()[0] for line in lines if "  DAMAGED  " in line]


@pytest.mark.parametrize("finder", ["scrub", "check after a crash"])
def test_damaged_history_is_given_up(daemon: DiskDaemon, finder: str) -> None:
    daemon.start()
    client = Client(daemon)
    for number in range(200):
        assert client.put(b"key", b"%03d" % number * 50) == OK
    assert daemon.stop() == 0
    client.close()
    file = daemon.data_dir / "data.mdb"
    put_bytes(file, Trees(file).leaves[b"history"][3] * PAGE, bytes(PAGE))
    assert check(daemon) == (1, ["history"])

    if finder != "scrub":
        daemon.flags = ("--scrub.max-bytes-per-second=0",)
        (daemon.data_dir / "regatta.crash").write_text("check every page\n")
    daemon.start()
    assert "no key is lost" in daemon.logged("starts over")
    early = RangeRequest(table=TABLE, key=b"key", revision=5)
    assert "has been compacted" in outcome_of(lambda: client.calls().range(early))
    client.survey()
    assert client.put(b"key", b"after") == OK
    wait_until(lambda: fetch(daemon, "/readyz").status == 200)
    metrics = fetch(daemon, "/metrics").text
    assert "regatta_damaged_tables 0.0\n" in metrics
    assert f"regatta_scrub_findings_total {float(finder == 'scrub')}\n" in metrics
    assert daemon.stop() == 0
    assert check(daemon) == (0, [])
