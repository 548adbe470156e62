"""Nodes with --raft.address-pattern join, leave and replace members, and form only one cluster."""

import asyncio
import itertools
import os
import random
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest

from regatta.cli.exits import NO_RESPONSE
from regatta.cluster.replica_set.calls import ReplicaSetClient
from regatta.config.flags import parse_address
from regatta.config.settings import ReplicaSet
from regatta.pb.peer_pb2 import ReplicaSetRequest
from regatta.storage import crash
from regatta.storage.opening import open_stores
from regatta_client import RegattaError
from testing.daemon import Certificate
from testing.kubernetes.pod_network import missing_permission
from testing.nodes import make_nodes, running
from testing.processes import tree
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.daemon.replica_sets import Replicas

pytestmark = pytest.mark.long

NO_CLUSTER = "no other replica with data responds"


@pytest.fixture
def replicas(tmp_path: Path, certificate: Certificate) -> Iterator[Replicas]:
    with Replicas(tmp_path, certificate) as found:
        yield found


def put(replicas: Replicas, ordinal: int = 0) -> None:
    with replicas.client([ordinal]) as client:
        client.table("t").put("key", "value")


def assert_kept(replicas: Replicas, count: int) -> None:
    for ordinal in range(count):
        with replicas.client([ordinal]) as client:
            assert client.table("t")["key"] == b"value"


def test_cluster_grows_and_replaces_its_first_node(replicas: Replicas) -> None:
    replicas.create(1)
    put(replicas)
    replicas.launch(1, 2)
    assert replicas.settled(3) == [1, 2, 3]
    replicas.wipe(0)
    replicas.launch(0)
    assert replicas.settled(3) == [2, 3, 11]
    assert_kept(replicas, 3)


def test_empty_node_forms_no_cluster_while_others_are_down(replicas: Replicas) -> None:
    replicas.create(3)
    put(replicas)
    replicas.kill(1, 2)
    replicas.wipe(0)
    replicas.launch(0)
    replicas.wait_for_problem(0, NO_CLUSTER)
    done = replicas.command("init", 3, "--timeout=4")
    assert done.returncode == NO_RESPONSE
    assert "timed out: cannot check for data at 127.0.0.11:" in done.stderr
    assert NO_CLUSTER in replicas.problem(0)

    replicas.launch(2)
    wait_until(lambda: NO_CLUSTER not in replicas.problem(0))
    assert replicas.command("init", 1).stdout == "the cluster exists already\n"
    replicas.launch(1)
    assert replicas.settled(3) == [2, 3, 11]
    assert_kept(replicas, 3)


def test_cluster_that_was_forced_next_to_another_is_not_ready(replicas: Replicas) -> None:
    replicas.create(3)
    put(replicas)
    replicas.kill(1, 2)
    replicas.wipe(0)
    replicas.create(1)
    replicas.launch(1, 2)
    replicas.wait_for_problem(0, "belongs to an earlier cluster")
    replicas.wipe(0)
    replicas.launch(0)
    assert replicas.settled(3) == [2, 3, 11]
    assert_kept(replicas, 3)


def test_empty_majority_waits_until_survivor_is_recovered(replicas: Replicas) -> None:
    replicas.create(3)
    put(replicas, 2)
    replicas.wipe(0, 1)
    replicas.launch(0, 1)
    for ordinal in (0, 1):
        replicas.wait_for_problem(ordinal, "cannot join the cluster yet")
    assert replicas.command("init", 3).stdout == "the cluster exists already\n"

    replicas.kill(0, 1, 2)
    for node in replicas.nodes:
        node.flags += ("--raft.cluster-id=2",)
    replicas.launch(2)
    assert replicas.nodes[2].wait_for_end() == 1
    assert "its original --raft.state-machine-dir and --raft.cluster-id" in replicas.logs()
    flags = replicas.nodes[2].command()[3:]
    recover = [sys.executable, "-m", "regatta", "recover", "--force-new-cluster", *flags]
    assert "start the other replicas" in subprocess.check_output(recover, text=True)
    replicas.launch(0, 1, 2)
    assert replicas.settled(3) == [3, 11, 12]
    assert_kept(replicas, 3)


def test_removed_node_rejoins_only_after_scaling_up(replicas: Replicas) -> None:
    replicas.create(3)
    replicas.kill(2)  # it learns of its removal only when it starts again
    assert replicas.command("scale", 1).returncode == 0
    assert replicas.nodes[1].wait_for_end() == 0
    put(replicas)
    replicas.launch(1, 2)
    for ordinal in (1, 2):
        replicas.wait_for_problem(ordinal, "the cluster was scaled down to 1")
    assert replicas.settled(1) == [1]

    assert replicas.command("scale", 3).returncode == 0
    assert replicas.settled(3) == [1, 12, 13]
    assert_kept(replicas, 3)
    directories = sorted(path.name for path in replicas.nodes[1].directory.glob("*/"))
    assert directories == ["raft", "state-machine-1-12"]


def test_scale_fails_without_quorum_unless_nothing_is_to_be_removed(replicas: Replicas) -> None:
    replicas.create(3)
    replicas.kill(0, 1)
    done = replicas.command("scale", 1, "--timeout=6", "--if-running")
    assert (done.returncode, done.stdout) == (NO_RESPONSE, "")
    assert replicas.command("scale", 3).returncode == 0
    replicas.kill(2)
    assert replicas.command("scale", 1, "--timeout=1").returncode == NO_RESPONSE
    assert "nothing was changed" in replicas.command("scale", 3, "--if-running").stdout


def test_shrinking_insists_on_response(replicas: Replicas, monkeypatch: pytest.MonkeyPatch) -> None:
    missing = [f"--raft.tls.{name}-filename=missing" for name in ("cert", "key", "ca")]
    monkeypatch.setenv("REGATTA_CURRENT_REPLICAS", "3")
    assert "does not exist yet" in replicas.command("scale", 3, "--if-running", *missing).stdout
    assert "cannot read missing" in replicas.command("scale", 1, "--if-running", *missing).stderr


@pytest.mark.skipif(bool(missing_permission()), reason=missing_permission())
def test_first_process_of_container_stops_on_sigterm(replicas: Replicas) -> None:
    command = [sys.executable, "-m", "regatta", "replicas", "init", "1", replicas.flag]
    line = ["unshare", "--pid", "--kill-child", *command]
    with subprocess.Popen(line, stderr=subprocess.PIPE) as process:
        assert process.stderr.readline().startswith(b"waiting: ")
        os.kill(tree(process.pid)[1], signal.SIGTERM)
        assert process.wait(TIMEOUT_S) == 128 + signal.SIGTERM


def test_node_finds_members_that_replaced_all_it_knew(replicas: Replicas) -> None:
    replicas.create(5)
    put(replicas)
    replicas.kill(4)
    for ordinal in range(4):
        replicas.wipe(ordinal)
        replicas.launch(ordinal)
        wait_until(lambda: not any(map(replicas.problem, range(4))), replicas.logs)
    replicas.kill(*range(4))
    replicas.launch(4)
    replicas.wait_for_problem(4, "waiting for other nodes")
    replicas.launch(*range(4))
    assert replicas.settled(5) == [5, 11, 12, 13, 14]
    assert_kept(replicas, 5)


def test_node_that_was_killed_right_after_it_got_its_id_joins(replicas: Replicas) -> None:
    replicas.create(2)
    put(replicas)
    addresses = [replicas.pattern.format(ordinal) for ordinal in range(3)]
    client = ReplicaSetClient(ReplicaSet(tuple(map(parse_address, addresses)), 1, "default"), None)
    request = ReplicaSetRequest(kind=ReplicaSetRequest.JOIN, node_id=3, address=addresses[2])
    wait_until(lambda: not asyncio.run(client.ask(0, request)).problem)
    data_dir = replicas.nodes[2].directory / "state-machine-1-3"
    open_stores(data_dir.with_name("raft"), data_dir).close()
    (data_dir / crash.report_name).unlink()

    # The members respond too late for the node's first request, and then connect to it.
    for node in replicas.nodes[:2]:
        os.kill(node.process_id, signal.SIGSTOP)
    replicas.launch(2)
    wait_until((data_dir / crash.report_name).exists)  # the node has opened its directories
    for node in replicas.nodes[:2]:
        os.kill(node.process_id, signal.SIGCONT)
    assert replicas.settled(3) == [1, 2, 3]
    assert_kept(replicas, 3)


def test_cluster_with_initial_members_becomes_replica_set(tmp_path: Path) -> None:
    (tmp_path / "old").mkdir()
    old = make_nodes(tmp_path / "old", 3)
    with Replicas(tmp_path, old[0].certificate) as replicas:
        with running(old):
            subprocess.run(old[0].asking("put", "t", "key", "value"), check=True)
            for ordinal, node in enumerate(old):
                node.stop()
                for path in node.directory.glob("*/"):
                    path.rename(replicas.nodes[ordinal].directory / path.name)
                replicas.launch(ordinal)
                wait_until(lambda one=ordinal: not replicas.problem(one), replicas.logs)
        assert replicas.settled(3) == [1, 2, 3]
        assert_kept(replicas, 3)


@pytest.mark.timeout(900)
@pytest.mark.parametrize("seed", range(int(os.environ.get("REGATTA_REPLICA_RUNS", "1"))))
def test_no_write_is_lost_when_nodes_are_killed_while_members_change(
    replicas: Replicas, seed: int
) -> None:
    chance, acknowledged, done = random.Random(seed), [], threading.Event()

    def write() -> None:
        with replicas.client(range(5)) as client:
            for number in itertools.takewhile(lambda _: not done.wait(0.01), itertools.count()):
                with suppress(RegattaError):
                    client.table(f"t{number % 4}").put(str(number), "")
                    acknowledged.append(number)

    def restart(ordinals: list[int]) -> None:
        time.sleep(chance.uniform(0, 3))
        replicas.kill(*ordinals)
        replicas.launch(*ordinals)

    def settle(count: int) -> None:
        def supervise() -> bool:
            for node in replicas.nodes[:count]:
                if not node.is_running():  # as a removed node exits
                    assert node.wait_for_end() == 0, node.stderr
                    node.launch()
            return not any(map(replicas.problem, range(count)))

        wait_until(supervise, replicas.logs)
        replicas.settled(count)

    replicas.create(count := 3)
    writer = threading.Thread(target=write)
    writer.start()
    try:
        for _ in range(8):
            wanted = chance.choice([1, 3, 3, 5, 5])
            if wanted == count > 1:
                lost = chance.sample(range(count), count // 2)
                for _ in range(chance.randint(1, 2)):
                    replicas.wipe(*lost)
                    replicas.launch(*lost)
                    time.sleep(chance.uniform(0, 3))
            elif wanted < count:
                replicas.command("scale", wanted, f"--timeout={chance.uniform(0.1, 1):.2f}")
                restart(chance.sample(range(count), 2))
            assert replicas.command("scale", wanted).returncode == 0
            replicas.kill(*range(wanted, count))
            replicas.launch(*range(count, count := wanted))
            restart(chance.sample(range(count), chance.randint(1, count)))
            settle(count)
    finally:
        done.set()
        writer.join()
    assert len(acknowledged) > 100
    for ordinal in range(count):
        with replicas.client([ordinal]) as client:
            stored = {int(key) for table in range(4) for key in client.table(f"t{table}")}
        assert stored >= set(acknowledged)
