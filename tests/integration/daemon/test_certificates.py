"""Mutual TLS on the API, admin and Raft ports of complete nodes."""

import argparse
import asyncio
import shutil
import socket
import ssl
import time
from pathlib import Path
from urllib.error import HTTPError, URLError
from urllib.request import Request, urlopen

import pytest

from regatta.base.errors import StartError
from regatta.cli.client import target
from regatta.cli.client.connection import connected
from regatta.pb.regatta_pb2 import PutRequest, RangeRequest, StatusRequest, StatusResponse
from regatta_client import Member
from testing.authority import Authority, client_context, node_flags
from testing.daemon import KV, Daemon, unary
from testing.nodes import make_nodes, running
from testing.waiting import TIMEOUT_S
from tests.integration.daemon import handshakes
from tests.integration.daemon.handshakes import outcome, read_during_handshakes

pytestmark = pytest.mark.long
authority, node = handshakes.authority, handshakes.node


def test_concurrent_handshakes_each_get_correct_result(node: Daemon, authority: Authority) -> None:
    read_during_handshakes(node, authority)


def test_admin_port_requires_client_certificate(node: Daemon, authority: Authority) -> None:
    ca = authority.directory / "ca.crt"
    url = f"https://localhost:{node.rest_port}"

    def ask(path: str, context: ssl.SSLContext) -> str:
        with urlopen(Request(f"{url}{path}"), timeout=TIMEOUT_S, context=context) as response:
            return str(response.read().decode())

    # Idle connections must not lock out active clients.
    silent = [socket.create_connection(("localhost", node.rest_port)) for _ in range(300)]
    prometheus = client_context(ca, authority.directory / "prometheus")
    assert "regatta_certificate_expiry_timestamp_seconds" in ask("/metrics", prometheus)
    assert ask("/readyz", prometheus) == ""
    with pytest.raises((URLError, ssl.SSLError), match="CERTIFICATE_REQUIRED"):
        ask("/metrics", client_context(ca))
    for connection in silent:
        connection.close()
    with pytest.raises(HTTPError, match="400"):
        urlopen(f"http://localhost:{node.rest_port}/metrics", timeout=TIMEOUT_S)


def test_commands_present_client_certificate(node: Daemon, authority: Authority) -> None:
    alice = authority.directory / "alice"
    flags = [f"--address=localhost:{node.port}", f"--ca={alice / 'ca.crt'}"]
    own = [f"--cert={alice / 'client.crt'}", f"--key={alice / 'client.key'}"]

    def members(*arguments: str) -> list[Member]:
        parser = argparse.ArgumentParser()
        target.add_flags(parser)
        with connected(parser.parse_args(arguments)) as client:
            return client.members()

    assert len(members(*flags, *own)) == 1
    with pytest.raises(StartError, match="--cert and --key must be used together"):
        members(*flags, own[0])
    with pytest.raises(StartError, match="rejected the client certificate, or requires") as caught:
        members(*flags)
    assert "Set --cert and --key to the files" in caught.value.remedy


def test_all_processes_reload_ca_without_restart(
    node: Daemon, authority: Authority, tmp_path: Path
) -> None:
    newer = Authority(tmp_path / "newer")
    ca = authority.directory / "ca.crt"
    old = client_context(ca, authority.directory / "alice")
    new = client_context(ca, newer.client("alice"))

    async def outcomes(context: ssl.SSLContext) -> set[str]:
        return set(await asyncio.gather(*[outcome(node.port, context) for _ in range(30)]))

    async def scenario() -> None:
        assert await outcomes(new) == {"TLSV1_ALERT_UNKNOWN_CA"}
        trusted = node.certificate.certificate_path.with_name("ca.crt")
        before = trusted.read_bytes()
        trusted.write_bytes((newer.directory / "ca.crt").read_bytes())
        await asyncio.sleep(1.1)
        assert await outcomes(new) == {"200"}
        assert await outcomes(old) == {"TLSV1_ALERT_UNKNOWN_CA"}
        trusted.write_bytes(before)
        await asyncio.sleep(1.1)
        assert await outcomes(old) == {"200"}

    asyncio.run(scenario())


def put(node: Daemon, value: bytes) -> None:
    """Write through a node as soon as it accepts writes."""
    with node.channel() as channel:
        KV(channel).put(PutRequest(table=b"t", key=b"k", value=value), timeout=TIMEOUT_S)


def read(node: Daemon) -> bytes:
    """Return the latest value, whichever node it was written through."""
    with node.channel() as channel:
        request = RangeRequest(table=b"t", key=b"k", linearizable=True)
        return bytes(KV(channel).range(request, timeout=TIMEOUT_S).kvs[0].value)


def test_running_nodes_rotate_to_certificates_from_new_ca(tmp_path: Path) -> None:
    first, second = Authority(tmp_path / "first"), Authority(tmp_path / "second")
    nodes = make_nodes(tmp_path, 3)
    places = [first.node(f"node-{number}") for number in range(1, 4)]
    for node, place in zip(nodes, places, strict=True):
        node.flags += tuple(node_flags(place))
    with running(nodes):
        put(nodes[0], b"1")
        with urlopen(
            f"http://127.0.0.1:{nodes[0].rest_port}/metrics", timeout=TIMEOUT_S
        ) as response:
            assert b"\nregatta_peer_certificate_expiry_timestamp_seconds " in response.read()
        both = b"".join((ca.directory / "nodes-ca.crt").read_bytes() for ca in (first, second))
        for place in places:
            (place / "nodes-ca.crt").write_bytes(both)
        time.sleep(1.1)
        for place in places:
            fresh = second.node(place.name)
            for name in ("node.crt", "node.key", "nodes-ca.crt"):
                shutil.copy(fresh / name, place / name)
        # The other nodes are not restarted, yet both sides accept each other's new certificates.
        nodes[2].restart()
        put(nodes[2], b"2")
        assert [read(node) for node in nodes] == [b"2"] * 3
        nodes[0].wait_for_line("reloaded the certificate")

        nodes[2].stop()
        stranger = first.node("stranger")
        (stranger / "nodes-ca.crt").write_bytes(both)  # so that it trusts the other nodes
        nodes[2].flags += tuple(node_flags(stranger))
        nodes[2].launch()
        nodes[2].wait_for_line("UNKNOWN_CA")
        nodes[0].wait_for_line("rejected a connection from another node")


def test_secrets_are_never_exposed(stopped_daemon: Daemon) -> None:
    secret, node = "hunter2", stopped_daemon
    node.flags = (
        *("--kafka.property", f"sasl.password={secret}"),
        *(f"--kafka.property=ssl.key.password={secret}", "--api.workers=1"),
    )
    node.start()
    with node.channel() as channel:
        status = unary(channel, "regatta.v1.Cluster", "Status", StatusResponse)
        config = str(status(StatusRequest(config=True), timeout=TIMEOUT_S).config)
    with urlopen(f"http://127.0.0.1:{node.rest_port}/metrics", timeout=TIMEOUT_S) as response:
        metrics = response.read().decode()
    processes = [path.read_text() for path in Path("/proc").glob("[0-9]*/cmdline")]
    arguments = "".join(text for text in processes if str(node.directory) in text)
    shown = {"config": config, "metrics": metrics, "log": node.stderr, "arguments": arguments}
    assert "kafka.property" in config
    assert "--kafka.property" in arguments
    for place, text in shown.items():
        assert secret not in text, place
