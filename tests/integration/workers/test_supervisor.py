"""Reader processes that can't start, or take their time: nobody waits for them."""

import os
import re
import signal
from collections.abc import Callable
from pathlib import Path

import pytest

from regatta.base.limits import worker_start_failures_max
from testing.daemon import Certificate
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.daemon.raw_http2 import H2, frame
from tests.integration.daemon.scrape import fetch, scrape
from tests.integration.workers.processes import Node

pytestmark = pytest.mark.long

# What every Python process runs first: only reader processes do as *what* says.
AT_START = """
import os, sys, time, signal
if "regatta.server.workers.process" in sys.orig_argv:
    {what}
"""
STATES = "regatta_reader_processes"


@pytest.fixture
def meddle(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Callable[[str], None]:
    """Return what has reader processes do something as they start."""
    folder = tmp_path / "meddling"
    folder.mkdir()
    monkeypatch.setenv("PYTHONPATH", str(folder))

    def change(what: str) -> None:
        (folder / "sitecustomize.py").write_text(AT_START.format(what=what))

    return change


def all_are_answered(node: Node, count: int) -> None:
    """See that every new connection is served, whosever share it comes to."""
    for _ in range(count):
        connection = H2(node)
        connection.socket.settimeout(TIMEOUT_S)
        headers, _ = connection.ask("/regatta.v1.KV/Range", frame(b""))
        assert headers["grpc-status"] == "3"
        connection.socket.close()


# Has the node look at a process only when that has ended.
LOOKS_LATE = """
elif "-m" in sys.orig_argv:
    import subprocess
    class Finished(subprocess.Popen):
        def __init__(self, *arguments, **options):
            super().__init__(*arguments, **options)
            self.wait()
    subprocess.Popen = Finished
"""


@pytest.mark.parametrize(
    "what",
    [
        "os._exit(7)",
        "os.kill(os.getpid(), signal.SIGKILL)",
        "sys.exit('no data')",
        f"os._exit(7){LOOKS_LATE}",
    ],
    ids=["exits", "is killed", "says why", "exits before it is looked at"],
)
def test_one_that_can_not_start_is_given_up(
    tmp_path: Path, certificate: Certificate, meddle: Callable[[str], None], what: str
) -> None:
    meddle(what)
    with Node(tmp_path, certificate, "--api.workers=2") as node:
        all_are_answered(node, 10)
        wait_until(lambda: scrape(node)(STATES, state="given_up") == 2, lambda: node.stderr)
        ready = fetch(node, "/readyz")
        assert ready.status == 200
        assert ready.text == "2 of 2 reader processes were given up: see the log\n"
        again = re.findall(r"starting it again in \d", node.stderr)
        assert len(again) == 2 * (worker_start_failures_max - 1)
        assert node.stderr.count(f"given up after {worker_start_failures_max} starts") == 2
        assert listening_sockets(node) == 1
        all_are_answered(node, 30)
        assert node.stop() == 0
        node.start()


def listening_sockets(node: Node) -> int:
    """Return how many sockets listen on the clients' port."""
    rows = [line.split() for line in Path("/proc/net/tcp").read_text().splitlines()[1:]]
    return sum(row[1].endswith(f":{node.port:04X}") and row[3] == "0A" for row in rows)


def test_while_one_starts_the_node_serves_its_share(
    tmp_path: Path, certificate: Certificate, meddle: Callable[[str], None]
) -> None:
    gate = tmp_path / "gate"
    meddle(
        "node = os.getppid()\n"
        f"    while not os.path.exists({str(gate)!r}) and os.getppid() == node: time.sleep(0.01)"
    )
    with Node(tmp_path, certificate, "--api.workers=2") as node:
        assert scrape(node)(STATES, state="starting") == 2
        assert listening_sockets(node) == 3
        all_are_answered(node, 40)
        gate.touch()
        wait_until(lambda: scrape(node)(STATES, state="serving") == 2, lambda: node.stderr)
        assert fetch(node, "/readyz").text == ""
        assert len(node.connections()) == 3
        # And again, when one has died.
        gate.unlink()
        for pid in node.worker_pids:
            os.kill(pid, signal.SIGKILL)
        wait_until(lambda: scrape(node)(STATES, state="starting") == 2, lambda: node.stderr)
        all_are_answered(node, 40)


def test_one_that_starts_at_last_is_not_given_up(
    tmp_path: Path, certificate: Certificate, meddle: Callable[[str], None]
) -> None:
    tries = tmp_path / "tries"
    meddle(
        f"tries = open({str(tries)!r}, 'a+'); tries.write('x'); tries.flush(); "
        f"os._exit(7) if tries.tell() < {worker_start_failures_max} else None"
    )
    with Node(tmp_path, certificate, "--api.workers=1") as node:
        wait_until(lambda: scrape(node)(STATES, state="serving") == 1, lambda: node.stderr)
        assert fetch(node, "/readyz").text == ""
        assert len(node.connections()) == 2


def test_one_that_stands_still_is_replaced(
    tmp_path: Path, certificate: Certificate, monkeypatch: pytest.MonkeyPatch
) -> None:
    folder = tmp_path / "meddling"
    folder.mkdir()
    often = "import regatta.base.limits; regatta.base.limits.worker_heartbeat_interval_s = 0.3"
    (folder / "sitecustomize.py").write_text(often)
    monkeypatch.setenv("PYTHONPATH", str(folder))
    with Node(tmp_path, certificate, "--api.workers=1") as node:
        (still,) = node.wait_for_workers(1)
        wait_until(lambda: scrape(node)(STATES, state="serving") == 1, lambda: node.stderr)
        os.kill(still, signal.SIGSTOP)
        node.wait_for_workers(1, other_than=(still,))
        assert "stood still and was ended" in node.stderr
        wait_until(lambda: scrape(node)(STATES, state="serving") == 1, lambda: node.stderr)
        all_are_answered(node, 20)
