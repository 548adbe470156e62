"""An intermediate CA is a trust anchor of every port and client, for what it has signed."""

import shutil
import ssl
import subprocess
import sys
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

import pytest

from regatta.base.errors import StartError
from regatta.cli.client.diagnosis import certificate_names
from regatta.cli.client.target import Target
from regatta.server.net.served_certificate import shake_hands
from regatta.server.net.tls import mutual_tls
from regatta_client import Client, NoConnection, compiled
from regatta_client.trust import context_trusting
from testing.authority import Issued
from testing.daemon import Daemon, free_port
from testing.h1peer import request
from testing.hostile_http2 import Endpoint
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.python_client.connecting import wait_for_value


class Hierarchy(NamedTuple):
    """Two intermediate CAs of one root, and certificates from each of the three."""

    root: Issued
    team: Issued
    other_team: Issued
    member: Issued
    outsider: Issued
    other_member: Issued


@pytest.fixture(scope="module")
def pki(tmp_path_factory: pytest.TempPathFactory) -> Hierarchy:
    root = Issued.root(tmp_path_factory.mktemp("pki"))
    team, other_team = root.issue("team", is_ca=True), root.issue("other-team", is_ca=True)
    outsider = root.issue("outsider").with_chain(team, root)
    other_member = other_team.issue("other-member").with_chain(other_team, root)
    return Hierarchy(root, team, other_team, team.issue("member"), outsider, other_member)


class Node(NamedTuple):
    daemon: Daemon
    ca: Path
    ports: dict[str, int]


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory, pki: Hierarchy) -> Iterator[Node]:
    daemon = Daemon(tmp_path_factory.mktemp("node"), pki.member)
    ca = Path(shutil.copy(pki.team.certificate_path, daemon.directory))
    ports = {"api": daemon.port, "rest": daemon.rest_port}
    ports |= {"etcd": free_port(), "replication": free_port()}
    daemon.flags = (
        "--api.workers=1",
        *(f"--{name}.address=https://127.0.0.1:{port}" for name, port in ports.items()),
        *(f"--{name}.ca-filename={ca}" for name in ("api", "rest", "replication", "raft.tls")),
        *pki.member.flags("--replication.", "-filename"),
        *pki.member.flags("--raft.tls.", "-filename"),
    )
    try:
        daemon.launch()
        daemon.wait_for_line("gRPC and REST on")
        yield Node(daemon, ca, ports)
    finally:
        daemon.kill_9()


def presenting(client: Issued, ca: Issued) -> ssl.SSLContext:
    context = context_trusting(ca.certificate_path.read_bytes())
    context.load_cert_chain(client.certificate_path, client.key_path)
    return context


def admits(port: int, client: Issued, pki: Hierarchy) -> bool:
    context = presenting(client, pki.team)
    with Endpoint(port, pki.team.certificate_path).connect_tcp() as plain, suppress(OSError):  # noqa: SIM117
        with context.wrap_socket(plain, server_hostname="localhost") as connection:
            connection.sendall(request())
            return connection.recv(5) == b"HTTP/"
    return False


def client_of(daemon: Daemon, pki: Hierarchy, **options: object) -> Client:
    own = {"cert": pki.member.certificate_path, "key": pki.member.key_path, "timeout_s": TIMEOUT_S}
    return Client(f"localhost:{daemon.port}", **{"ca": pki.team.certificate_path} | own | options)


@pytest.mark.long
@pytest.mark.parametrize("name", ["api", "rest", "etcd", "replication"])
def test_port_admits_exactly_what_the_ca_has_signed(node: Node, pki: Hierarchy, name: str) -> None:
    port, department = node.ports[name], pki.team.issue("department", is_ca=True)
    assert admits(port, pki.member, pki)
    assert admits(port, pki.member.with_chain(pki.team, pki.root), pki)
    assert admits(port, department.issue("employee").with_chain(department), pki)
    assert not admits(port, pki.outsider, pki)
    assert not admits(port, pki.other_member, pki)
    assert not admits(port, pki.member.issue("forged").with_chain(pki.member), pki)
    try:
        shutil.copy(pki.other_team.certificate_path, node.ca)
        wait_until(lambda: admits(port, pki.other_member, pki), "the new CA")
        wait_until(lambda: not admits(port, pki.member, pki), "the end of the old CA")
        assert not admits(port, pki.outsider, pki)
    finally:
        shutil.copy(pki.team.certificate_path, node.ca)
        wait_until(lambda: all(admits(port, pki.member, pki) for _ in range(20)), "the old CA")


def test_peers_accept_exactly_what_the_ca_has_signed(pki: Hierarchy) -> None:
    def contexts(own: Issued, ca: Issued) -> tuple[ssl.SSLContext, ssl.SSLContext]:
        outgoing, incoming = mutual_tls(own.certificate_path, own.key_path, ca.certificate_path)
        return outgoing(), incoming

    outgoing, incoming = contexts(pki.member, pki.team)
    shake_hands(outgoing, incoming)[1].do_handshake()
    with pytest.raises(ssl.SSLCertVerificationError):
        shake_hands(outgoing, contexts(pki.other_member, pki.other_team)[1])
    outsider = presenting(pki.outsider, pki.team)
    outsider.check_hostname = False
    with suppress(ssl.SSLWantReadError):  # in which the node sends its alert
        (responding := shake_hands(outsider, incoming)[1]).do_handshake()
    assert isinstance(responding.refusal, ssl.SSLCertVerificationError)
    with pytest.raises(StartError, match="cannot verify"):
        contexts(pki.outsider, pki.team)


@pytest.mark.long
@pytest.mark.parametrize("is_compiled", [True, False])
def test_python_client_trusts_exactly_the_ca(
    node: Node, pki: Hierarchy, monkeypatch: pytest.MonkeyPatch, is_compiled: bool
) -> None:
    monkeypatch.setattr(compiled, "is_used", is_compiled)
    for options in ({}, {"ca": None, "insecure": True}):
        with client_of(node.daemon, pki, **options) as client:
            assert client.table("t").put("key", "value").revision
    with (
        client_of(node.daemon, pki, ca=pki.other_team.certificate_path) as client,
        pytest.raises(NoConnection, match="not trusted"),
    ):
        client.table("t").put("key", "value")


@pytest.mark.long
def test_commands_trust_the_ca(node: Node, pki: Hierarchy) -> None:
    ca, address = pki.team.certificate_path, f"https://localhost:{node.daemon.port}"
    etcd = [f"https://localhost:{node.ports['etcd']}", f"--etcd-ca={ca}"]
    for words in (
        ["bench", "read", "--duration=100ms", "--keys=10"],
        ["migrate-etcd", *etcd, *pki.member.flags("--etcd-"), "--dry-run"],
    ):
        flags = [f"--address={address}", f"--ca={ca}", *pki.member.flags()]
        done = subprocess.run(
            [sys.executable, "-m", "regatta", *words, *flags], capture_output=True
        )
        assert done.returncode == 0, done.stderr
    target = Target(address, str(ca), False, None, None, "", TIMEOUT_S, False)
    assert "localhost" in certificate_names(target, "localhost", str(node.daemon.port))


@pytest.mark.long
def test_follower_cluster_trusts_the_ca(node: Node, pki: Hierarchy, tmp_path: Path) -> None:
    follower = Daemon(
        tmp_path,
        pki.member,
        f"--replication.leader-address=https://localhost:{node.ports['replication']}",
        f"--replication.ca-filename={pki.team.certificate_path}",
        *pki.member.flags("--replication.", "-filename"),
    )
    with client_of(node.daemon, pki) as leader, follower, client_of(follower, pki) as client:
        leader.table("copied").put("key", "value")
        wait_for_value(client.table("copied"), "key", b"value")
