"""Reader processes that fail to start, or start slowly, delay no client."""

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

# Every Python process runs this at startup, but only reader processes execute *what*.
AT_START = """
import os, sys, time, signal
if "regatta.node.reader.process" in sys.orig_argv:
    {what}
"""
STATES = "regatta_reader_processes"


@pytest.fixture
def meddle(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Callable[[str], None]:
    """Return a function that sets the code which reader processes run at startup."""
    folder = tmp_path / "meddling"
    folder.mkdir()
    monkeypatch.setenv("PYTHONPATH", str(folder))

    def change(what: str) -> None:
        (folder / "sitecustomize.py").write_text(AT_START.format(what=what))

    return change


def all_are_served(node: Node, count: int) -> None:
    """Check that every new connection is served, whichever process's socket receives it."""
    for _ in range(count):
        connection = H2(node)
        connection.socket.settimeout(TIMEOUT_S)
        headers, _ = connection.ask("/regatta.v1.KV/Range", frame(b""))
        assert headers["grpc-status"] == "3"
        connection.socket.close()


# Makes the node see a process only after it has exited.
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
    ids=["exits", "is killed", "exits with a message", "exits before it is monitored"],
)
def test_process_that_fails_to_start_is_abandoned(
    tmp_path: Path, certificate: Certificate, meddle: Callable[[str], None], what: str
) -> None:
    meddle(what)
    with Node(tmp_path, certificate, "--api.workers=2") as node:
        all_are_served(node, 10)
        wait_until(lambda: scrape(node)(STATES, state="given_up") == 2, lambda: node.stderr)
        ready = fetch(node, "/readyz")
        assert ready.status == 200
        assert ready.text == "2 of 2 reader processes failed to start: see the log\n"
        again = re.findall(r"restarting it in \d", node.stderr)
        assert len(again) == 2 * (worker_start_failures_max - 1)
        assert node.stderr.count(f"giving up after {worker_start_failures_max} failed starts") == 2
        assert listening_sockets(node) == 1
        all_are_served(node, 30)
        assert node.stop() == 0
        node.start()


def listening_sockets(node: Node) -> int:
    """Return how many sockets listen on the API port."""
    rows = [line.split() for line in Path("/proc/net/tcp").read_text().splitlines()[1:]]
    return sum(row[1].endswith(f":{node.port:04X}") and row[3] == "0A" for row in rows)


def test_node_accepts_connections_for_starting_process(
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
        all_are_served(node, 40)
        gate.touch()
        wait_until(lambda: scrape(node)(STATES, state="serving") == 2, lambda: node.stderr)
        assert fetch(node, "/readyz").text == ""
        assert len(node.connections()) == 3
        # The node also stands in for processes that have died.
        gate.unlink()
        for pid in node.worker_pids:
            os.kill(pid, signal.SIGKILL)
        wait_until(lambda: scrape(node)(STATES, state="starting") == 2, lambda: node.stderr)
        all_are_served(node, 40)


def test_process_that_starts_on_last_attempt_is_kept(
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


def test_hung_process_is_replaced(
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
        assert "stopped sending heartbeats and was killed" in node.stderr
        wait_until(lambda: scrape(node)(STATES, state="serving") == 1, lambda: node.stderr)
        all_are_served(node, 20)
