"""The command lines of Go Regatta's Helm charts start leaders, followers and backups."""

import os
import subprocess
import sys
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any

import grpc
import pytest

from regatta.pb.regatta_pb2 import (
    ListTablesRequest,
    ListTablesResponse,
    MemberListRequest,
    MemberListResponse,
    PutRequest,
    RangeRequest,
)
from regatta_client import Client, RegattaError
from testing.authority import Authority
from testing.daemon import KV, Certificate, Daemon, free_port, unary
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.daemon.scrape import fetch

pytestmark = pytest.mark.long


class Pod(Daemon):
    """A node run as in a pod: bash derives its ID from the pod name; all settings are flags."""

    def __init__(self, directory: Path, certificate: Certificate, number: int) -> None:
        """Initialize the pod with the zero-based ordinal *number* in a StatefulSet."""
        directory.mkdir()
        super().__init__(directory, certificate)
        self.name = f"regatta-{number}"
        self.members = f"1=127.0.0.1:{self.raft_port}"
        self.mode = "leader"
        self.tables_flags = "--tables.names=table-1,table-2 --tables.delete="
        self.maintenance = "--maintenance.enabled=false --maintenance.token="
        self.replication = """
            --replication.enabled=false
            --replication.address=0.0.0.0:8444
            --replication.cert-filename=/replication-cert/tls.crt
            --replication.key-filename=/replication-cert/tls.key
            --replication.ca-filename=
            --replication.client-cert-auth=false
            --replication.max-send-message-size-bytes=4194304
            --replication.log-cache-size=0"""

    def command(self) -> list[str]:
        """Return the container's command."""
        programs = self.directory / "bin"
        programs.mkdir(exist_ok=True)
        (programs / "regatta").write_text(f'#!/bin/sh\nexec {sys.executable} -m regatta "$@"\n')
        (programs / "regatta").chmod(0o755)
        path = f"{programs}:{os.environ['PATH']}"
        line = " ".join(self.line().split())
        return ["env", f"POD_NAME={self.name}", f"PATH={path}", "bash", "-c", line]

    def line(self) -> str:
        """Return the bash command line, with local addresses instead of pod addresses."""
        return f"""
            export NODE_ID=$(expr $(echo "${{POD_NAME: -1}}") + 1);
            regatta {self.mode}
            --memberlist.address=0.0.0.0:7432
            --memberlist.advertise-address=
            --memberlist.members=dnssrv+regatta.tables.kv.svc.cluster.local
            --memberlist.cluster-name=production
            --memberlist.node-name={self.name}
            --api.address=https://127.0.0.1:{self.port}
            --api.advertise-address=https://{self.name}.example.com:8443
            --api.cert-filename={self.certificate.certificate_path}
            --api.key-filename={self.certificate.key_path}
            --api.ca-filename=
            --api.client-cert-auth=false
            --api.allowed-cn=
            --api.allowed-hostname=
            --api.max-concurrent-connections=0
            --api.max-concurrent-streams=0
            --api.stream-workers=0
            --api.reflection-api
            --rest.address=127.0.0.1:{self.rest_port}
            --raft.logdb=tan
            --raft.snapshot-recovery-type=checkpoint
            --raft.address=127.0.0.1:{self.raft_port}
            --raft.listen-address=127.0.0.1:{self.raft_port}
            --raft.node-id=${{NODE_ID}}
            --raft.node-host-dir={self.directory}/raft
            --raft.wal-dir=
            --raft.initial-members={self.members}
            --raft.state-machine-dir={self.directory}/state-machine
            --raft.rtt=50ms
            --raft.election-rtt=100
            --raft.heartbeat-rtt=4
            --raft.snapshot-entries=10000
            --raft.compaction-overhead=5000
            --raft.max-in-mem-log-size=6291456
            --raft.max-recv-queue-size=0
            --raft.max-send-queue-size=0
            --storage.block-cache-size=796917760
            --storage.table-cache-size=1024
            --tables.enabled=true
            --tables.token=
            {self.tables_flags}
            {self.replication}
            {self.maintenance}"""

    def is_healthy(self) -> bool:
        """Return the result of a health probe."""
        try:
            return fetch(self, "/healthz").status == 200
        except OSError:
            return False

    def ask(self, method: str, request: Any, response: Any) -> Any:
        """Call a unary method and return its response."""
        service, name = method.split("/")
        with self.channel() as channel:
            return unary(channel, service, name, response)(request, timeout=TIMEOUT_S)

    def tables(self) -> list[str]:
        """Return the names of all tables."""
        listed = self.ask("regatta.v1.Tables/List", ListTablesRequest(), ListTablesResponse)
        return [table.name for table in listed.tables]

    def start_as_probed(self) -> None:
        """Start the pod and wait until its health probe succeeds."""
        self.launch()
        wait_until(self.is_healthy, f"/healthz of {self.name}")


@pytest.fixture
def make_pods(tmp_path: Path, certificate: Certificate) -> Any:
    pods: list[Pod] = []

    def make(count: int) -> list[Pod]:
        pods.extend(Pod(tmp_path / str(number), certificate, number) for number in range(count))
        members = ",".join(f"{id_}=127.0.0.1:{pod.raft_port}" for id_, pod in enumerate(pods, 1))
        for pod in pods:
            pod.members = members
        return pods

    yield make
    for pod in pods:
        pod.kill_9()


def test_pod_honors_chart_flags(make_pods: Callable[[int], list[Pod]]) -> None:
    (pod,) = make_pods(1)
    pod.start_as_probed()
    assert pod.tables() == ["table-1", "table-2"]
    listed = pod.ask("regatta.v1.Cluster/MemberList", MemberListRequest(), MemberListResponse)
    assert listed.cluster == "production"
    (member,) = listed.members
    assert (member.id, member.name) == ("1", "regatta-0")
    assert list(member.clientURLs) == ["https://regatta-0.example.com:8443"]
    with pytest.raises(grpc.RpcError) as caught:
        pod.ask("regatta.v1.Maintenance/Hash", MemberListRequest(), MemberListResponse)
    assert caught.value.code() is grpc.StatusCode.UNIMPLEMENTED
    assert (pod.directory / "state-machine-1-1").is_dir()
    assert pod.stop() == 0
    warnings = [line for line in pod.stderr.splitlines() if "no effect" in line]
    assert len(warnings) == len(set(warnings)) == 6
    assert '"level":"debug"' not in pod.stderr


def test_pods_started_sequentially_form_cluster(
    make_pods: Callable[[int], list[Pod]],
) -> None:
    pods = make_pods(3)
    for pod in pods:  # each pod starts only after the previous one is healthy
        pod.start_as_probed()
    for pod in pods:
        wait_until(lambda pod=pod: len(pod.tables()) == 2, f"tables of {pod.name}")
        listed = pod.ask("regatta.v1.Cluster/MemberList", MemberListRequest(), MemberListResponse)
        assert [member.name for member in listed.members] == [pod.name for pod in pods]
    with pods[0].channel() as channel:
        KV(channel).put(PutRequest(table=b"table-1", key=b"key", value=b"v"), timeout=TIMEOUT_S)
    request = RangeRequest(table=b"table-1", key=b"key", linearizable=True)
    with pods[2].channel() as channel:
        assert KV(channel).range(request, timeout=TIMEOUT_S).kvs[0].value == b"v"


def test_follower_release_follows_replication_port(
    make_pods: Callable[[int], list[Pod]], tmp_path: Path
) -> None:
    leader, follower = make_pods(2)
    # Both releases mount a secret with a certificate that is valid for servers and clients.
    secret, port = Authority(tmp_path / "ca").node("localhost"), free_port()
    files = f"""
        --replication.cert-filename={secret}/node.crt
        --replication.key-filename={secret}/node.key
        --replication.ca-filename={secret}/nodes-ca.crt"""
    leader.replication = f"""
        --replication.enabled=true --replication.address=https://127.0.0.1:{port} {files}"""
    follower.name, follower.mode, follower.tables_flags = leader.name, "follower", ""
    follower.replication = f"""
        --replication.leader-address=https://localhost:{port}
        --replication.max-snapshot-recv-bytes-per-second=0
        --replication.log-rpc-timeout=5m {files}"""
    for pod in leader, follower:
        pod.members = f"1=127.0.0.1:{pod.raft_port}"
        pod.start_as_probed()
    ca = leader.certificate.certificate_path
    with (
        Client(f"localhost:{leader.port}", ca=ca, timeout_s=TIMEOUT_S) as there,
        Client(f"localhost:{follower.port}", ca=ca, timeout_s=TIMEOUT_S) as here,
    ):
        there.table("table-1").put("key", "v")

        def has_write() -> bool:
            with suppress(RegattaError):
                return dict(here.table("table-1").items()) == {b"key": b"v"}
            return False

        wait_until(has_write, lambda: follower.stderr)
        here.table("table-1").put("forwarded", "w")
        assert there.table("table-1")["forwarded"] == b"w"
    assert leader.stop() == 0
    assert "calls still in flight" not in leader.stderr


def test_backup_job_writes_directory(make_pods: Callable[[int], list[Pod]], tmp_path: Path) -> None:
    (pod,) = make_pods(1)
    pod.maintenance = "--maintenance.enabled=true --maintenance.token=secret-token"
    pod.start_as_probed()
    (volume := tmp_path / "backup").mkdir()
    arguments = [
        *("backup", f"--address=localhost:{pod.port}", "--token=secret-token"),
        *(f"--ca={pod.certificate.certificate_path}", f"--dir={volume}", "--json=true"),
    ]
    subprocess.run([*pod.executable, *arguments], check=True, timeout=TIMEOUT_S)
    assert "table-2" in (volume / "manifest.json").read_text()


def test_flags_create_and_delete_tables_at_startup(stopped_daemon: Daemon) -> None:
    for flags, names in (("--tables.names=a,b",), ["a", "b"]), (("--tables.delete=b,c",), ["a"]):
        stopped_daemon.flags = flags
        stopped_daemon.start()
        with stopped_daemon.channel() as channel:
            listing = unary(channel, "regatta.v1.Tables", "List", ListTablesResponse)
            listed = listing(ListTablesRequest(), timeout=TIMEOUT_S)
        assert [table.name for table in listed.tables] == names
        assert stopped_daemon.stop() == 0
    stopped_daemon.flags = ("--tables.names=a/b",)
    stopped_daemon.launch()
    assert stopped_daemon.wait_for_end() == 2
    problem = "tables.names: table must not contain '/' or control characters"
    assert f"regatta: {problem}\nChoose another name.\n" in stopped_daemon.stderr
