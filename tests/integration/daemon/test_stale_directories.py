"""A node with lost or rolled-back Raft state neither votes nor serves, and reports a remedy."""

import shutil
import signal
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from testing.daemon import Daemon
from testing.nodes import cluster, hash_of, make_nodes, running
from testing.waiting import wait_until
from tests.integration.daemon.members import command, is_known, put_in_place
from tests.integration.daemon.node_calls import keys, put, readiness
from tests.integration.daemon.scrape import fetch

REMEDY = "`regatta members replace 3 <new id> <host:port>`"
STAYING_S = 3.0  # how long a node must stay passive: several election timeouts


@pytest.fixture
def nodes(tmp_path: Path) -> Iterator[list[Daemon]]:
    with cluster(tmp_path) as nodes:
        yield nodes


def copy_of(node: Daemon) -> dict[Path, Path]:
    """Copy a stopped node's directories; return the copies, keyed by original path."""
    return {
        place: Path(shutil.copytree(place, place.with_name(f"copy of {place.name}")))
        for place in node.environments()
    }


def bring_back(copies: dict[Path, Path]) -> None:
    """Replace a stopped node's directories with the copies."""
    for place, copy in copies.items():
        shutil.rmtree(place)
        shutil.copytree(copy, place)


def lose_all(node: Daemon) -> None:
    """Kill a node, and delete its directories."""
    node.kill_9()
    for place in node.environments():
        shutil.rmtree(place)


def is_silent(node: Daemon) -> bool:
    """Return whether a node is running without listening on its API port."""
    return node.is_running() and not node._is_serving()


@pytest.mark.long
def test_stale_directories_are_rejected_on_every_start(nodes: list[Daemon]) -> None:
    old = nodes[2]
    put(nodes[0], b"yesterday")
    old.stop()
    copy = copy_of(old)
    old.start()
    put(old, b"today")
    old.stop()
    bring_back(copy)
    for _ in range(2):
        old.launch()
        wait_until(lambda: REMEDY in readiness(old), "the reason")
        assert "restored from a backup" in old.stderr
        assert is_silent(old)
        old.kill_9()
    assert keys(nodes[0], linearizable=True) == [b"today", b"yesterday"]


@pytest.mark.long
def test_stale_node_does_not_vote_while_up_to_date_node_is_down(
    nodes: list[Daemon],
) -> None:
    knowing, away, old = nodes
    put(knowing, b"yesterday")
    old.stop()
    copy = copy_of(old)
    away.stop()
    old.start()
    put(knowing, b"today")  # acknowledged, and stored only on these two nodes
    old.stop()
    knowing.stop()
    bring_back(copy)
    away.launch()
    old.launch()
    wait_until(lambda: "Node 1 has not confirmed: " in readiness(old), "the reason")
    time.sleep(STAYING_S)
    assert is_silent(old)
    assert "has no known leader" in readiness(away) or not away._is_serving()
    knowing.start()
    assert keys(knowing, linearizable=True) == [b"today", b"yesterday"]
    wait_until(lambda: "restored from a backup" in readiness(old), "the rejection")
    assert is_silent(old)


class Hurried(Daemon):
    """A node that starts a new run every second."""

    def command(self) -> list[str]:
        command = super().command()
        line = (
            "import sys; from regatta.cluster.peer import run_rotation; "
            "run_rotation.run_s_max = 1.0; "
            "from regatta.cli.main import main; sys.exit(main())"
        )
        return [command[0], "-c", line, *command[3:]]


@pytest.mark.long
def test_disk_rollback_is_detected_without_intervening_restart(
    nodes: list[Daemon],
) -> None:
    back = nodes[2]
    back.__class__ = Hurried  # the same node
    back.restart()
    put(nodes[0], b"yesterday")
    runs = back.directory / "raft" / "regatta.runs"
    back.process.send_signal(signal.SIGSTOP)
    noted, copies = runs.read_bytes(), copy_of(back)
    back.process.send_signal(signal.SIGCONT)
    put(back, b"today")
    wait_until(lambda: runs.read_bytes() != noted, "another run")
    time.sleep(1.0)  # let the other nodes learn of the new run
    back.kill_9()
    bring_back(copies)
    back.launch()
    wait_until(
        lambda: "they may lack votes and acknowledged entries" in readiness(back), "the reason"
    )
    assert is_silent(back)


@pytest.mark.long
def test_nodes_rejoin_after_moving_to_other_disks(nodes: list[Daemon]) -> None:
    """First one node is moved, then all nodes at once."""
    put(nodes[0], b"key")
    for moved in (nodes[2:], nodes):
        for node in moved:
            node.stop()
        for node in moved:
            copies = copy_of(node)
            bring_back(copies)
            for copy in copies.values():
                shutil.rmtree(copy)
        for node in moved:
            node.launch()
        for node in moved:
            node.wait_until_serving()
            assert keys(node, linearizable=True) == [b"key"]


@pytest.mark.long
def test_nodes_that_lost_their_directories_do_not_form_new_cluster(nodes: list[Daemon]) -> None:
    put(nodes[0], b"key")
    lost = nodes[1:]
    for node in lost:
        lose_all(node)
    for node in lost:
        node.launch()
    for node in lost:
        wait_until(lambda node=node: "other directories" in readiness(node), "the reason")
    time.sleep(STAYING_S)
    assert all(is_silent(node) for node in lost)
    assert keys(nodes[0]) == [b"key"]


@pytest.mark.long
def test_nodes_that_lost_their_directories_detect_member_added_later(
    nodes: list[Daemon],
) -> None:
    """That member has the data, and is not in their --raft.initial-members."""
    put(nodes[0], b"key")
    wait_until(lambda: is_known(nodes), "all members to be registered")
    fourth = put_in_place(nodes, nodes[1], 1, 4)
    lost = nodes[1:3]
    for node in lost:
        lose_all(node)
    for node in lost:
        node.launch()
    reason = f"node 4 at 127.0.0.1:{fourth.raft_port} treats this node as a member"
    for node in lost:
        wait_until(lambda node=node: reason in readiness(node), "the reason")
        assert is_silent(node)
    assert keys(fourth) == [b"key"]
    others = [flag for flag in lost[0].flags if not flag.startswith("--raft.initial-members")]
    lost[0].kill_9()
    lost[0].flags = (*others, f"--raft.initial-members=4=127.0.0.1:{fourth.raft_port}")
    lost[0].launch()
    wait_until(lambda: "`regatta members replace 2" in readiness(lost[0]), "the remedy")


@pytest.mark.long
def test_empty_nodes_wait_to_be_added_to_node_with_data(tmp_path: Path) -> None:
    """Their flags list all three as initial members, as after scaling up a Helm release."""
    nodes = make_nodes(tmp_path, 3)
    first = nodes[0]
    first.flags = ("--raft.node-id=1", f"--raft.initial-members=1=127.0.0.1:{first.raft_port}")
    with running(nodes[:1]):
        put(first, b"key")
        try:
            for node in nodes[1:]:
                node.launch()
            for number, node in enumerate(nodes[1:], 2):
                how = f"run `regatta members add {number} HOST:PORT`"
                wait_until(lambda node=node, how=how: how in readiness(node), "the reason")
                assert is_silent(node)
            for number, node in enumerate(nodes[1:], 2):
                added = command(first, "add", number, f"127.0.0.1:{node.raft_port}")
                assert added.returncode == 0, added.stderr
            for node in nodes[1:]:
                node.wait_until_serving()
                assert keys(node, linearizable=True) == [b"key"]
            wait_until(lambda: len({hash_of(node) for node in nodes}) == 1, "equal hashes")
        finally:
            for node in nodes[1:]:
                node.kill_9()


@pytest.mark.long
def test_empty_node_without_reachable_peers_does_not_serve(nodes: list[Daemon]) -> None:
    """It may have lost its tables, which only the other nodes can know."""
    put(nodes[0], b"key")
    for node in nodes:
        node.kill_9()
    lost = nodes[2]
    lose_all(lost)
    lost.launch()
    wait_until(lambda: "that a majority is up" in readiness(lost), "the reason")
    # Other nodes may be started only once this one is healthy, so /healthz must succeed.
    wait_until(lambda: fetch(lost, "/healthz").status == 200, "the node to be healthy")
    assert "that a majority is up" in readiness(lost)
    assert is_silent(lost)
    nodes[0].launch()
    assert lost.wait_for_end() == 1  # it learns of the loss and exits; after a restart it waits
    assert REMEDY in lost.stderr
