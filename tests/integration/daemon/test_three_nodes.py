"""Three nodes replicate every table, and each of them serves requests."""

import shutil
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import grpc
import pytest

from regatta.pb.regatta_pb2 import PutRequest, RangeRequest, ResetRequest, ResetResponse
from testing.daemon import KV, Certificate, Daemon, unary
from testing.nodes import cluster
from testing.prerequisites import needs_tracing
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.daemon.node_calls import TABLE, keys, metrics, put, readiness

pytestmark = pytest.mark.long


@pytest.fixture
def nodes(tmp_path: Path) -> Iterator[list[Daemon]]:
    with cluster(tmp_path) as nodes:
        yield nodes


def test_any_node_accepts_writes_and_reads_writes_of_others(nodes: list[Daemon]) -> None:
    written = []
    for number in range(9):
        node = nodes[number % 3]
        header = put(node, b"%d" % number)
        written.append(b"%d" % number)
        # The write is visible at once on the node that took it, and elsewhere if linearizable.
        assert keys(node) == written
        assert keys(nodes[(number + 1) % 3], linearizable=True) == written
    assert header.raft_leader_id in (1, 2, 3)
    for node in nodes:
        wait_until(lambda node=node: keys(node) == written, "the same keys on every node")


@pytest.mark.smoke
def test_cluster_survives_leader_crash_and_old_leader_catches_up(nodes: list[Daemon]) -> None:
    leader = put(nodes[0], b"before").raft_leader_id
    lost = nodes[leader - 1]
    lost.kill_9()
    others = [node for node in nodes if node is not lost]
    header = put(others[0], b"without")
    assert header.raft_leader_id != leader
    assert keys(others[1], linearizable=True) == [b"before", b"without"]
    lost.start()
    wait_until(lambda: keys(lost) == [b"before", b"without"], "the lost node to catch up")
    put(lost, b"after")
    assert keys(others[0], linearizable=True) == [b"after", b"before", b"without"]


def test_node_without_majority_rejects_writes(nodes: list[Daemon]) -> None:
    put(nodes[0], b"before")
    for node in nodes[1:]:
        node.kill_9()
    write = PutRequest(table=TABLE, key=b"alone", value=b"value")
    read = RangeRequest(table=TABLE, key=b"before", linearizable=True)
    with nodes[0].channel() as channel:
        for call, request in ((KV(channel).put, write), (KV(channel).range, read)):
            with pytest.raises(grpc.RpcError, match="table: no response from nodes 2, 3") as caught:
                call(request, timeout=TIMEOUT_S)
            assert caught.value.code() is grpc.StatusCode.UNAVAILABLE
    assert keys(nodes[0]) == [b"before"]


def test_read_waits_for_min_revision(nodes: list[Daemon]) -> None:
    for number in range(20):
        key = b"%02d" % number
        revision = put(nodes[number % 3], key).revision
        assert keys(nodes[(number + 1) % 3], min_revision=str(revision))[-1] == key
    request = RangeRequest(table=TABLE, key=b"00")
    metadata = [("regatta-min-revision", "1000")]
    with (
        nodes[0].channel() as channel,
        pytest.raises(grpc.RpcError, match="revision 21 of the table, but 1000 was") as caught,
    ):
        KV(channel).range(request, timeout=4.0, metadata=metadata)
    assert caught.value.code() is grpc.StatusCode.UNAVAILABLE


def test_read_at_time_sees_all_earlier_writes(nodes: list[Daemon]) -> None:
    with nodes[0].channel() as first, nodes[1].channel() as second:
        stubs = [KV(first), KV(second)]
        for number in range(50):
            write = PutRequest(table=TABLE, key=b"key", value=b"%d" % number)
            stubs[number % 2].put(write, timeout=TIMEOUT_S)
            read = RangeRequest(table=TABLE, key=b"key", time_ms=int(time.time() * 1000) + 5000)
            assert stubs[1 - number % 2].range(read, timeout=TIMEOUT_S).kvs[0].value == write.value


def test_linearizable_single_key_reads_are_never_stale(nodes: list[Daemon]) -> None:
    """These reads wait in native code, many at a time."""
    put(nodes[0], b"key", b"0")
    channels = [node.channel() for node in nodes]
    stubs = [KV(channel) for channel in channels]
    request = RangeRequest(table=TABLE, key=b"key", linearizable=True)
    for number in range(1, 101):
        write = PutRequest(table=TABLE, key=b"key", value=b"%d" % number)
        stubs[number % 3].put(write, timeout=TIMEOUT_S)
        reads = [stub.range.future(request, timeout=TIMEOUT_S) for stub in stubs for _ in range(5)]
        assert {read.result().kvs[0].value for read in reads} == {b"%d" % number}
    missing = RangeRequest(table=TABLE, key=b"none", linearizable=True)
    for stub in stubs:
        assert not stub.range(missing, timeout=TIMEOUT_S).kvs
    for channel in channels:
        channel.close()
    scraped = [metrics(node) for node in nodes]
    name = "dragonboat_transport_message_connections"
    assert [scrape[name] for scrape in scraped] == [2.0, 2.0, 2.0]


def test_first_read_after_cluster_crash_sees_all_writes(nodes: list[Daemon]) -> None:
    """The nodes restart from checkpoints, which may not even contain the table."""
    put(nodes[0], b"key", b"value")
    for node in nodes:
        node.kill_9()
    for node in nodes:
        node.launch()
    request = RangeRequest(table=TABLE, key=b"key", linearizable=True)
    for node in nodes:
        wait_until(lambda node=node: responded(node, request), "a response")
        assert responded(node, request) == b"value"


def responded(node: Daemon, request: RangeRequest) -> bytes:
    """Return the value of a key that must exist, or b"" if the node is still unavailable."""
    with node.channel() as channel:
        try:
            return KV(channel).range(request, timeout=TIMEOUT_S).kvs[0].value
        except grpc.RpcError as error:
            if error.code() is not grpc.StatusCode.UNAVAILABLE:
                raise
            return b""


def test_any_node_can_reset_cluster(nodes: list[Daemon]) -> None:
    put(nodes[0], b"key")
    with nodes[1].channel() as channel:
        reset = unary(channel, "regatta.v1.Maintenance", "Reset", ResetResponse)
        reset(ResetRequest(), timeout=TIMEOUT_S)  # only this node; it rebuilds from the others
        assert keys(nodes[1], linearizable=True) == [b"key"]
        reset(ResetRequest(operation=ResetRequest.CLUSTER), timeout=TIMEOUT_S)
    for node in nodes:
        assert keys(node, linearizable=True) == []


def test_node_that_lost_its_directories_is_rejected(nodes: list[Daemon]) -> None:
    put(nodes[0], b"key")
    lost = nodes[2]
    lost.kill_9()
    for environment in lost.environments():
        shutil.rmtree(environment)
    lost.launch()
    lost.wait_for_line("node 3 has other directories than before")
    put(nodes[0], b"more")
    wait_until(lambda: "`regatta members replace 3" in readiness(lost), "the remedy")


def test_cluster_member_cannot_start_as_standalone_node(nodes: list[Daemon]) -> None:
    put(nodes[0], b"key")
    node = nodes[0]
    node.kill_9()
    node.flags = ("--raft.node-id=1",)
    node.launch()
    assert node.wait_for_end() != 0
    assert "node 1 belongs to a cluster of nodes 1, 2, 3, but its flags list none" in node.stderr


@needs_tracing
def test_leadership_moves_while_leaders_disk_is_stuck(nodes: list[Daemon]) -> None:
    leader = put(nodes[0], b"before").raft_leader_id
    stuck = nodes[leader - 1]
    others = [node for node in nodes if node is not stuck]
    slow = "inject=fdatasync:delay_enter=600000000"  # longer than the test's timeout
    command = ["strace", "-f", "-qq", "-o", "/dev/null", "-e", "trace=fdatasync", "-e", slow]
    tracer = subprocess.Popen([*command, "-p", str(stuck.process_id)])
    try:
        wait_until(lambda: put(others[0], b"after").raft_leader_id != leader, "another leader")
        stuck.wait_for_line("transferring leadership")
    finally:
        tracer.kill()
        tracer.wait()


def test_nodes_authenticate_each_other_with_certificates(tmp_path: Path) -> None:
    certificate = Certificate.make(tmp_path)
    files = certificate.certificate_path, certificate.key_path, certificate.certificate_path
    flags = [
        f"--raft.tls.{name}-filename={file}"
        for name, file in zip(("cert", "key", "ca"), files, strict=True)
    ]
    with cluster(tmp_path, 3, *flags) as nodes:
        put(nodes[0], b"key")
        assert keys(nodes[1], linearizable=True) == [b"key"]
        nodes[2].stop()
        nodes[2].flags = tuple(flag for flag in nodes[2].flags if "tls" not in flag)
        nodes[2].launch()
        put(nodes[0], b"more")
        lonely = "the catalogue has no known leader"
        wait_until(lambda: lonely in readiness(nodes[2]), "the node to find no leader")
        assert "no connection to node 1" in nodes[2].stderr


def test_idle_tables_sleep_and_wake_up(nodes: list[Daemon]) -> None:
    tables = [b"table %d" % number for number in range(30)]

    def write_all(node: Daemon) -> None:
        with node.channel() as channel:
            stub = KV(channel)
            calls = [
                stub.put.future(PutRequest(table=table, key=b"k", value=b"v"), timeout=TIMEOUT_S)
                for table in tables
            ]
            for call in calls:
                call.result()

    def messages_in_a_second(node: Daemon) -> float:
        name = "dragonboat_transport_message_send_success_total"
        before = metrics(node)[name]
        time.sleep(1.0)
        return metrics(node)[name] - before

    write_all(nodes[0])
    # A node sends 20 heartbeats a second to each of two peers; per-table ones would be 600 each.
    wait_until(lambda: all(messages_in_a_second(node) < 80 for node in nodes), "sleep")
    write_all(nodes[1])
    wait_until(lambda: all(messages_in_a_second(node) < 80 for node in nodes), "sleep again")
    nodes[0].kill_9()
    write_all(nodes[2])
    for table in tables:
        with nodes[1].channel() as channel:
            request = RangeRequest(table=table, key=b"k", linearizable=True)
            assert KV(channel).range(request, timeout=TIMEOUT_S).count == 1
