"""One node of a cluster runs out of disk space."""

import subprocess
import time
from pathlib import Path

import grpc
import pytest

from regatta.base import limits
from regatta.pb.regatta_pb2 import PutRequest
from testing.daemon import KV, Daemon
from testing.faults import fill, on_small_disk
from testing.nodes import hash_of, make_nodes, running
from testing.waiting import wait_until
from tests.integration.daemon.node_calls import keys, metrics, readiness


def put(node: Daemon, number: int, size: int = 1000) -> grpc.StatusCode:
    """Put a value of *size* bytes through *node*, and return the status code."""
    with node.channel() as channel:
        pair = PutRequest(table=b"table", key=b"%d" % number, value=bytes(size))
        try:
            KV(channel).put(pair, timeout=10)
        except grpc.RpcError as error:
            code: grpc.StatusCode = error.code()
            return code
        return grpc.StatusCode.OK


@pytest.mark.long
def test_other_nodes_accept_writes_while_one_disk_is_full(tmp_path: Path) -> None:
    """This also holds if the node with the full disk was the leader."""
    nodes = make_nodes(tmp_path, 3)
    with on_small_disk(nodes[2]) as is_small:
        if not is_small:
            pytest.skip("requires root and permission to mount")
        fill_up(nodes)


def fill_up(nodes: list[Daemon]) -> None:
    """Fill the disk of the last node, and check which nodes accept writes."""
    with running(nodes):
        ok, full = grpc.StatusCode.OK, grpc.StatusCode.RESOURCE_EXHAUSTED
        assert put(nodes[2], 0) == ok
        ballast = fill(nodes[2].directory)
        wait_until(lambda: put(nodes[2], 1) == full, "the node to notice")
        wait_until(lambda: put(nodes[0], 2) == ok, "another node to accept writes")
        assert {put(nodes[number % 2], number) for number in range(100)} == {ok}
        wait_until(lambda: "its disk is full" in readiness(nodes[2]), "/readyz to report it")
        wait_until(lambda: can_lead(nodes[0], 3) == 0, "the other nodes to notice")
        refused = subprocess.run(
            nodes[0].asking("members", "transfer", 3), capture_output=True, text=True, check=False
        )
        assert "node 3 cannot lead now: its disk is full" in refused.stderr
        assert can_lead(nodes[0], 2) == 1
        ballast.unlink()
        wait_until(lambda: put(nodes[2], 3) == ok, "free space")
        wait_until(lambda: len(set(map(hash_of, nodes))) == 1, "equal hashes")
        wait_until(lambda: can_lead(nodes[0], 3) == 1, "node 3 to be able to lead")
        wait_until(lambda: readiness(nodes[2]) == "", "node 3 to be ready")


def can_lead(node: Daemon, other: int) -> float:
    """Return whether *node* considers node *other* eligible to lead tables."""
    return metrics(node)[f'regatta_member_can_lead{{member="{other}"}}']


@pytest.mark.long
def test_node_with_no_space_for_log_stays_up_and_serves_reads(tmp_path: Path) -> None:
    """The other nodes keep writing until not even part of an entry fits on the disk."""
    nodes = make_nodes(tmp_path, 3)
    with on_small_disk(nodes[2]) as is_small:
        if not is_small:
            pytest.skip("requires root and permission to mount")
        with running(nodes):
            put(nodes[0], 0)
            ballast = fill(nodes[2].directory)
            wait_until(lambda: can_lead(nodes[0], 3) == 0, "the other nodes to notice")
            full = "writes are waiting: the disk is full"
            wait_until(
                lambda: put(nodes[0], 1, 1_000_000) and full in readiness(nodes[2]), "a full log"
            )
            time.sleep(limits.log_stall_s_max + 2)
            assert full in readiness(nodes[2])
            assert keys(nodes[2])  # reads still work
            ballast.unlink()
            wait_until(lambda: readiness(nodes[2]) == "", "node 3 to resume")
            wait_until(lambda: len(set(map(hash_of, nodes))) == 1, "equal hashes")
