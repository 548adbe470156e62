"""Nodes join, leave and change address while the cluster keeps serving."""

import re
import shutil
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc
import pytest

from regatta.cli.subcommands.members import followed
from regatta.cluster.peer import identity
from regatta.pb.regatta_pb2 import MemberStatus, PutRequest
from regatta_client.cluster import to_member_status
from testing.daemon import KV, Certificate, Daemon, free_port
from testing.nodes import cluster, make_joining_node, make_nodes, running
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.daemon.members import (
    WITHOUT_CHECKPOINTS,
    Patched,
    change,
    command,
    is_known,
    members,
    put_in_place,
)
from tests.integration.daemon.node_calls import keys, metrics, put, readiness

EXTRA = 1 << 20  # a feature that no version has


@pytest.fixture
def nodes(tmp_path: Path) -> Iterator[list[Daemon]]:
    """Three running nodes; a test may append more to the list."""
    with cluster(tmp_path) as nodes:
        yield nodes


@pytest.mark.parametrize(
    ("copied_bytes", "copying_bytes", "shown"),
    [
        (0, 0, "3/4"),
        (439 << 20, 1000 << 20, "3/4 (43% of 1,000 MiB)"),
        (9, 8, "3/4 (100% of 1 MiB)"),
    ],
)
def test_members_list_shows_snapshot_progress(
    copied_bytes: int, copying_bytes: int, shown: str
) -> None:
    status = MemberStatus(table_count=3, unfinished_count=1)
    status.copied_bytes, status.copying_bytes = copied_bytes, copying_bytes
    assert followed(to_member_status(status)) == shown


@pytest.mark.long
def test_new_node_replaces_lost_node(nodes: list[Daemon]) -> None:
    for number in range(30):
        put(nodes[number % 3], b"%02d" % number)
    written = keys(nodes[0], linearizable=True)
    wait_until(lambda: is_known(nodes), "all members to be registered")
    lost = nodes[1]
    lost.kill_9()
    nodes.append(make_joining_node(nodes, 4))
    new = nodes[3]
    new.launch()
    new.wait_for_line("node 4 is not a member: run `regatta members add 4 HOST:PORT`")
    said = change(nodes[0], "replace", 2, 4, f"127.0.0.1:{new.raft_port}")
    assert "--raft.node-id=4" in said
    new.wait_until_serving()
    assert keys(new) == written
    wait_until(lambda: members(new).keys() == {1, 3, 4}, "the lost node to be removed")
    # The lost node missed all this, and learns of its removal when it restarts.
    lost.launch()
    assert lost.wait_for_end() == 0
    assert "this node was removed from the cluster" in lost.stderr
    refused = command(nodes[0], "add", 2, f"127.0.0.1:{lost.raft_port}")
    assert refused.returncode == 1
    assert "node 2 was removed, and ids cannot be reused" in refused.stderr
    # Two of the three members continue without the third.
    nodes[2].kill_9()
    put(new, b"after")
    assert keys(nodes[0], linearizable=True) == [*written, b"after"]


@pytest.mark.long
def test_removed_node_finishes_requests_before_exiting(nodes: list[Daemon]) -> None:
    put(nodes[2], b"key")
    wait_until(lambda: is_known(nodes), "all members to be registered")
    removed = nodes[2]
    with removed.channel() as channel, ThreadPoolExecutor(20) as pool:
        calls = [pool.submit(put_until_gone, channel, number) for number in range(20)]
        change(nodes[0], "remove", 3)
        assert removed.wait_for_end() == 0
        ends = {call.result() for call in calls}
    # No request was cut off. A GOAWAY only fails those that the node has not accepted.
    assert all("failed to connect" in end or "GOAWAY received" in end for end in ends), ends
    assert removed.stderr.count("stopping the node permanently") == 1
    # If it is restarted, for example by a service manager, it again exits with success.
    removed.launch()
    assert removed.wait_for_end() == 0


@pytest.mark.long
@pytest.mark.parametrize("count", [2, 3])
def test_last_voter_leads_its_tables_after_a_crash_before_any_checkpoint(
    tmp_path: Path, count: int
) -> None:
    nodes = make_nodes(tmp_path, count)
    nodes[0].executable = (sys.executable, "-c", WITHOUT_CHECKPOINTS)
    with running(nodes):
        put(nodes[0], b"before")
        wait_until(lambda: is_known(nodes), "all members to be registered")
        for number in range(2, count + 1):
            change(nodes[0], "remove", number)
            assert nodes[number - 1].wait_for_end() == 0
        nodes[0].kill_9()
        nodes[0].start()
        put(nodes[0], b"after")
        assert keys(nodes[0], linearizable=True) == [b"after", b"before"]


def put_until_gone(channel: grpc.Channel, number: int) -> str:
    """Put a key repeatedly until a request fails; return the error message."""
    pair = PutRequest(table=b"table", key=b"%d" % number, value=b"value")
    while True:
        try:
            KV(channel).put(pair, timeout=TIMEOUT_S)
        except grpc.RpcError as error:
            return str(error.details())


@pytest.mark.long
def test_unreachable_node_cannot_become_leader(tmp_path: Path) -> None:
    nodes = make_nodes(tmp_path, 3)
    elsewhere = f"--raft.listen-address=127.0.0.1:{free_port()}"  # not its advertised address
    nodes[2].flags = (*nodes[2].flags, elsewhere)
    try:
        for node in nodes:
            node.launch()
        for node in nodes[:2]:
            node.wait_until_serving()
        put(nodes[0], b"key")
        for number in (1, 2):  # a new connection briefly counts as a heartbeat
            nodes[2].wait_for_line(f"connected to node {number}")
        reason = re.compile("node 3 cannot lead now: nodes 1, 2 cannot connect to it")
        wait_until(
            lambda: reason.search(command(nodes[0], "transfer", 3).stderr),
            "node 3 to report which nodes reach it",
        )
        assert metrics(nodes[0])['regatta_member_can_lead{member="3"}'] == 0
    finally:
        for node in nodes:
            node.kill_9()


@pytest.mark.long
def test_node_added_by_mistake_can_be_removed(nodes: list[Daemon]) -> None:
    put(nodes[0], b"key")
    wait_until(lambda: is_known(nodes), "all members to be registered")
    done = command(nodes[1], "add", 4, f"127.0.0.1:{free_port()}")
    assert done.returncode == 0, done.stderr

    def waits() -> bool:
        status = members(nodes[1])[4]
        known = status.is_there, status.unfinished_count, status.waits_for
        return known == (False, 2, "node 4")

    wait_until(waits, "both groups to wait for the node")
    put(nodes[0], b"more")  # writes do not wait for node 4
    change(nodes[2], "remove", 4)
    assert members(nodes[2]).keys() == {1, 2, 3}


@pytest.mark.long
def test_removal_that_would_lose_quorum_is_rejected(nodes: list[Daemon]) -> None:
    put(nodes[0], b"key")
    wait_until(lambda: is_known(nodes), "all members to be registered")
    nodes[2].kill_9()
    wait_until(lambda: not members(nodes[0])[3].is_there, "node 3 to be reported down")
    refused = command(nodes[0], "remove", 2)
    assert refused.returncode == 1
    assert re.search("of voters 1, 3, these are unreachable: 3. Start", refused.stderr)
    unknown = command(nodes[0], "remove", 7)
    assert "node 7 is not a member of this cluster" in unknown.stderr
    change(nodes[0], "remove", 3)
    assert members(nodes[0]).keys() == {1, 2}


@pytest.mark.long
def test_node_can_move_to_another_port(nodes: list[Daemon]) -> None:
    put(nodes[0], b"key")
    wait_until(lambda: is_known(nodes), "all members to be registered")
    moved = nodes[2]
    moved.stop()
    moved.raft_port = free_port()
    address = f"127.0.0.1:{moved.raft_port}"
    own = "--raft.address", "--raft.listen-address"
    moved.flags = tuple(flag for flag in moved.flags if not flag.startswith(own))
    moved.start()
    wait_until(lambda: members(nodes[0])[3].address == address, "the new address")
    nodes[0].kill_9()  # now the other two must reach each other
    put(nodes[1], b"more")
    assert keys(moved, linearizable=True) == [b"key", b"more"]


@pytest.mark.long
def test_new_node_joins_with_outdated_initial_members(nodes: list[Daemon]) -> None:
    """Only one of the initial members is left, and it is not the leader."""
    first, second, third = nodes
    put(first, b"key")
    wait_until(lambda: is_known(nodes), "all members to be registered")
    put_in_place(nodes, first, 2, 4)
    put_in_place(nodes, first, 3, 5)
    first.restart()
    new = make_joining_node([first, second, third], 6)
    nodes.append(new)
    new.launch()
    change(first, "add", 6, f"127.0.0.1:{new.raft_port}")
    new.wait_until_serving()
    assert keys(new, linearizable=True) == [b"key"]


@pytest.mark.long
def test_returning_node_finds_members_added_in_its_absence(nodes: list[Daemon]) -> None:
    first, second, away = nodes
    put(first, b"key")
    wait_until(lambda: is_known(nodes), "all members to be registered")
    away.stop()
    fourth = put_in_place(nodes, second, 1, 4)
    command(second, "transfer", 4)
    away.start()
    put(fourth, b"more")
    wait_until(lambda: keys(away, linearizable=True) == [b"key", b"more"], "it to catch up")
    away.stop()
    fifth = put_in_place(nodes, fourth, 2, 5)
    sixth = put_in_place(nodes, fifth, 4, 6)
    # It knows only nodes 2 and 4, which have both been replaced.
    others = [flag for flag in away.flags if not flag.startswith("--raft.initial-members")]
    away.flags = (*others, f"--raft.initial-members=6=127.0.0.1:{sixth.raft_port}")
    away.start()
    put(sixth, b"now")
    assert keys(away, linearizable=True) == [b"key", b"more", b"now"]


@pytest.mark.long
def test_new_node_can_reuse_address_of_lost_node(nodes: list[Daemon]) -> None:
    put(nodes[0], b"key")
    wait_until(lambda: is_known(nodes), "all members to be registered")
    lost = nodes[1]
    lost.kill_9()
    new = make_joining_node(nodes, 4)
    nodes.append(new)
    new.raft_port = lost.raft_port
    place = f"127.0.0.1:{new.raft_port}"
    done = command(nodes[0], "replace", 2, 4, place)
    assert done.returncode == 0, done.stderr
    assert f"=127.0.0.1:{nodes[0].raft_port},3=" in done.stdout  # node 2 is not listed
    new.start()
    wait_until(lambda: members(new).keys() == {1, 3, 4}, "the lost node to be removed")
    nodes[2].kill_9()
    put(new, b"more")
    assert keys(nodes[0], linearizable=True) == [b"key", b"more"]


@pytest.mark.long
def test_single_node_grows_to_three(tmp_path: Path) -> None:
    first = Daemon(tmp_path / "node-1", Certificate.make(tmp_path))
    first.directory.mkdir()
    nodes = [first]
    with running(nodes):
        put(first, b"key")
        alone = command(first, "add", 2, "127.0.0.1:1")
        assert "start it with --raft.initial-members=1=<its address>" in alone.stderr
        first.stop()
        first.flags = (f"--raft.initial-members=1=127.0.0.1:{first.raft_port}",)
        first.start()
        put(first, b"more")
        wait_until(lambda: is_known(nodes), "all members to be registered")
        for number in (2, 3):
            nodes.append(make_joining_node(nodes, number))
            nodes[-1].launch()
            change(first, "add", number, f"127.0.0.1:{nodes[-1].raft_port}")
            nodes[-1].wait_until_serving()
        first.kill_9()
        put(nodes[2], b"without it")
        assert keys(nodes[1], linearizable=True) == [b"key", b"more", b"without it"]


@pytest.mark.long
@pytest.mark.parametrize("left", ["copy", "standalone copy", "nothing"])
def test_first_node_does_not_start_over_beside_a_later_member(tmp_path: Path, left) -> None:
    nodes, copy, has_copy = make_nodes(tmp_path, 1), tmp_path / "copy", left != "nothing"
    first, flags = nodes[0], nodes[0].flags
    if left == "standalone copy":
        first.flags = tuple(flag for flag in flags if "initial-members" not in flag)
    with running(nodes):
        put(first, b"key")
        if left != "standalone copy":
            wait_until(lambda: is_known(nodes), "all members to be registered")
        first.stop()
        shutil.copytree(first.directory, copy)
        first.flags = flags
        first.start()
        wait_until(lambda: is_known(nodes), "all members to be registered")
        nodes.append(make_joining_node(nodes, 2))
        nodes[1].launch()
        change(first, "add", 2, f"127.0.0.1:{nodes[1].raft_port}")
        nodes[1].wait_until_serving()
        put(first, b"later")
        first.kill_9()
        shutil.rmtree(first.directory)
        copy.rename(first.directory) if has_copy else first.directory.mkdir()
        first.launch()
        first.wait_for_line("were copied before node 2" if has_copy else "treats this node as a")
        nodes[1].kill_9()
        first.kill_9()
        first.start()
        put(first, b"new")
        assert keys(first, linearizable=True) == [b"key"] * has_copy + [b"new"]


@pytest.mark.long
def test_new_cluster_accepts_ttl_as_soon_as_it_serves(tmp_path: Path) -> None:
    [node] = make_nodes(tmp_path, 1)
    node.__class__ = Patched
    node.features, node.poll_s = identity.features, 3600  # no periodic update records the features
    with running([node]), node.channel() as channel:
        request = PutRequest(table=b"table", key=b"key", ttl_ms=60_000)
        KV(channel).put(request, timeout=TIMEOUT_S)
        assert keys(node) == [b"key"]


@pytest.mark.long
def test_feature_is_enabled_only_when_all_nodes_support_it(tmp_path: Path) -> None:
    nodes = make_nodes(tmp_path, 3)
    for node in nodes:
        node.__class__ = Patched  # the same node, posing as another version
        node.features = 1 | EXTRA  # type: ignore[attr-defined]
    older = nodes[2]
    older.features = 0  # type: ignore[attr-defined]
    with running(nodes):
        put(older, b"key")
        refused = command(nodes[0], "add", 4, "127.0.0.1:1")
        assert "node 3 does not support membership changes: upgrade it" in refused.stderr
        older.features = 1  # type: ignore[attr-defined]
        older.restart()
        wait_until(lambda: is_known(nodes), "all members to be registered")
        put(older, b"more")  # it may lack the extra feature while that is not enabled
        older.features = 1 | EXTRA  # type: ignore[attr-defined]
        older.restart()
        time.sleep(2.5)  # long enough for the extra feature to be enabled
        older.stop()
        older.features = 1  # type: ignore[attr-defined]
        older.launch()
        nodes[0].wait_for_line("which lacks features that the cluster now uses: upgrade it")
        lonely = "the catalogue has no known leader"
        wait_until(lambda: lonely in readiness(older), "the node to find no leader")
        assert keys(nodes[1], linearizable=True) == [b"key", b"more"]


@pytest.mark.long
def test_drained_node_leads_nothing_until_undrained(nodes: list[Daemon]) -> None:
    for number in range(8):
        with nodes[0].channel() as channel:
            pair = PutRequest(table=b"table %d" % number, key=b"key", value=b"1")
            KV(channel).put(pair, timeout=TIMEOUT_S)
    wait_until(lambda: is_known(nodes), "all members to be registered")

    def led(node: int) -> int:
        return members(nodes[0])[node].led_count

    wait_until(lambda: sum(map(led, (1, 2, 3))) == 8, "leaders")
    assert command(nodes[0], "transfer", 2).returncode == 0
    wait_until(lambda: led(2) == 8, "node 2 to lead all tables")
    assert re.search("^2 +voter, drained", command(nodes[0], "drain", 2).stdout, re.MULTILINE)
    wait_until(lambda: led(2) == 0, "others to lead")
    refused = command(nodes[0], "transfer", 2)
    assert "node 2 cannot lead now: it is drained" in refused.stderr
    nodes[1].restart()
    nodes[0].restart()  # hands its tables over to the other nodes
    wait_until(lambda: sum(map(led, (1, 3))) == 8, "others to lead again")
    assert led(2) == 0
    command(nodes[0], "undrain", 2)
    wait_until(lambda: not command(nodes[0], "transfer", 2).returncode, "it to be undrained")
    wait_until(lambda: led(2) == 8, "node 2 to lead all tables")
