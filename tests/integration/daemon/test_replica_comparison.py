"""Nodes detect which replica of a table has diverged."""

import shlex
import subprocess
import sys
from pathlib import Path

import pytest

from regatta.pb.regatta_pb2 import PutRequest
from testing.daemon import KV, Daemon
from testing.nodes import cluster
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.daemon.filling import writing
from tests.integration.daemon.scrape import fetch, scrape
from tests.unit.storage.storage import tamper

TABLE = b"orders"
DIFFERS = "differ as of log entry"


def compared(node: Daemon) -> float:
    return scrape(node)("regatta_compared_parts_total")


def differing(node: Daemon) -> float:
    return scrape(node)("regatta_differing_tables")


def wait_for_comparisons(nodes: list[Daemon]) -> None:
    """Wait until each of *nodes* has completed several more comparisons."""
    counts = {node: compared(node) for node in nodes}
    wait_until(lambda: all(compared(n) > count + 2 for n, count in counts.items()), "comparisons")


@pytest.mark.long
def test_tampered_replica_is_reported(tmp_path: Path) -> None:
    with cluster(tmp_path, 3, "--raft.compare-interval=1s") as nodes:
        with nodes[0].channel() as channel:
            for number in range(10):
                request = PutRequest(table=TABLE, key=b"order-%04d" % number, value=b"paid: 1234")
                KV(channel).put(request, timeout=TIMEOUT_S)
        wait_for_comparisons(nodes)
        assert not any(map(differing, nodes))
        assert nodes[1].stop() == 0
        (data,) = nodes[1].directory.glob("state-machine-*")
        tamper(data, b"order-0007", b"paid: 1234", b"paid: 9234")
        nodes[1].start()
        for node in nodes:
            node.wait_for_line(f"replicas of table orders {DIFFERS}")
            assert "the data of node 2 differs from that of nodes 1, 3: repair it" in node.stderr
        wait_until(lambda: differing(nodes[1]), "the metric")
        assert [differing(node) for node in nodes] == [0, 1, 0]
        assert fetch(nodes[1], "/readyz").status == 200
        assert "1 tables differ from other nodes" in fetch(nodes[1], "/readyz").text
        status = subprocess.run(
            nodes[0].asking("status", "--all"), capture_output=True, text=True, check=False
        )
        assert status.returncode == 1
        assert "node 2: table orders: the replica differs from that of nodes 1, 3" in status.stdout
        # The replica is trusted again once it matches the others.
        suggested = shlex.split(status.stdout.split("`")[1])
        assert suggested[:5] == ["regatta", "members", "repair", "2", "orders"]
        subprocess.run([sys.executable, "-m", *suggested], check=True, timeout=TIMEOUT_S)
        wait_until(lambda: not differing(nodes[1]), "a comparison without differences")


@pytest.mark.long
def test_replicas_under_constant_writes_are_not_reported(tmp_path: Path) -> None:
    """This also holds while nodes are killed and lag after restarting."""
    with cluster(tmp_path, 3, "--raft.compare-interval=1s") as nodes:
        with writing(nodes[0]):
            for killed in (nodes[1], nodes[2], nodes[1]):
                killed.kill_9()
                wait_for_comparisons([node for node in nodes if node is not killed])
                killed.start()
                wait_for_comparisons(nodes)
        assert not any(map(differing, nodes))
        assert not any(DIFFERS in node.stderr for node in nodes)
