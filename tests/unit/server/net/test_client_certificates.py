"""Client certificates: a client with a missing or invalid one is rejected with the reason."""

import asyncio
import logging
import shutil
import socket
import ssl
import time
from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import grpc
import pytest
import uvloop

from regatta.base.http2 import Call
from regatta.node.certificate_authority import FOR_CLIENTS, Issued, issue
from regatta.server.net import Listener, RequiredNames, listen, tls, tls_context, validity
from regatta.server.net.client_certificates import ANY, is_for
from regatta.server.net.client_identity import Peer
from testing.authority import Authority, client_context, credentials
from testing.waiting import TIMEOUT_S, wait_until_async
from tests.unit.server.net.nodes import echo

REQUEST = b"GET / HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n"


@pytest.fixture(scope="module")
def authority(tmp_path_factory: pytest.TempPathFactory) -> Authority:
    made = Authority(tmp_path_factory.mktemp("authority"))
    made.node("localhost")
    made.client("alice", "alice.example.com", "10.0.0.1", "*.example.org")
    made.client("bob")
    return made


class Port:
    """A port that requires certificates, and the clients that it has accepted."""

    def __init__(self, trusted: Path) -> None:
        self.trusted = trusted  # the CA file that clients trust
        self.peers: list[Peer] = []
        self.listener: Listener

    @property
    def number(self) -> int:
        return self.listener.addresses[0][1]

    def connect(self, peer: Peer) -> Callable[[Call], None]:
        self.peers.append(peer)
        return lambda call: echo(call) if call.is_grpc else call.respond(200, [], b"welcome")

    async def ask(self, client: Path | None) -> bytes:
        """Return the response over HTTP/1.1. Raises ssl.SSLError with the port's reason."""
        context = client_context(self.trusted, client)
        reader, writer = await asyncio.open_connection("localhost", self.number, ssl=context)
        try:
            writer.write(REQUEST)
            return await reader.read()
        finally:
            writer.close()


@asynccontextmanager
async def port(
    node: Path, required_names: RequiredNames = ANY, trusted: Path | None = None
) -> AsyncIterator[Port]:
    made = Port(trusted or node / "ca.crt")
    context = tls_context(node / "server.crt", node / "server.key", node / "ca.crt")
    made.listener = await listen(
        "127.0.0.1", 0, context, None, made.connect, required_names=required_names
    )
    try:
        yield made
    finally:
        await made.listener.stop(0.5)
    assert made.listener.slots.count == 0


def run(scenario: Callable[[], Coroutine[Any, Any, None]]) -> None:
    uvloop.run(asyncio.wait_for(scenario(), TIMEOUT_S))


def write(directory: Path, issued: Issued) -> Path:
    """Write a client's certificate as `regatta cert` does."""
    directory.mkdir()
    (directory / "client.crt").write_bytes(issued.certificate_pem)
    (directory / "client.key").write_bytes(issued.key_pem)
    return directory


async def call(port: Port, client: Path) -> bytes:
    """Return the response to a gRPC call."""
    target = f"localhost:{port.number}"
    options = (("grpc.use_local_subchannel_pool", 1), ("grpc.enable_retries", 0))
    async with grpc.aio.secure_channel(target, credentials(client), options) as channel:
        response: bytes = await channel.unary_unary("/test.Echo/Echo")(b"hello", timeout=TIMEOUT_S)
        return response


def test_client_is_identified_by_certificate_name(authority: Authority) -> None:
    async def scenario() -> None:
        async with port(authority.directory / "localhost") as opened:
            assert (await opened.ask(authority.directory / "alice")).endswith(b"welcome")
            assert await call(opened, authority.directory / "bob") == b"hello"
            assert [peer.common_name for peer in opened.peers] == ["alice", "bob"]
            assert all(peer.startswith("127.0.0.1:") for peer in opened.peers)

    run(scenario)


def test_missing_and_invalid_certificates_are_rejected_with_reason(
    authority: Authority, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.DEBUG, "regatta.server")
    ca = Issued.read(authority.directory / "ca.crt", authority.directory / "ca.key")
    nodes_ca = Issued.read(
        authority.directory / "nodes-ca.crt", authority.directory / "nodes-ca.key"
    )
    server = authority.directory / "localhost"
    bad = {
        "CERTIFICATE_REQUIRED": (None, "PEER_DID_NOT_RETURN_A_CERTIFICATE"),
        "CERTIFICATE_EXPIRED": (
            write(tmp_path / "late", issue("alice", (), [FOR_CLIENTS], 0, ca)),
            "certificate has expired",
        ),
        "UNKNOWN_CA": (
            write(tmp_path / "other", issue("alice", (), [FOR_CLIENTS], 9, nodes_ca)),
            "unable to get local issuer certificate",
        ),
        "UNSUPPORTED_CERTIFICATE": (tmp_path / "server", "unsuitable certificate purpose"),
    }
    (tmp_path / "server").mkdir()
    for name in ("crt", "key"):
        shutil.copy(server / f"server.{name}", tmp_path / "server" / f"client.{name}")

    async def scenario() -> None:
        async with port(server) as opened:
            for alert, (client, reason) in bad.items():
                caplog.clear()
                with pytest.raises(ssl.SSLError, match=alert):
                    await opened.ask(client)
                await wait_until_async(lambda: caplog.messages)  # logged once the client has closed
                assert reason in caplog.messages[-1]
                assert "127.0.0.1:" in caplog.messages[-1]
            assert not opened.peers
            assert (await opened.ask(authority.directory / "alice")).endswith(b"welcome")

    run(scenario)


@pytest.mark.parametrize(
    ("required_names", "problem"),
    [
        (RequiredNames(common_name="alice"), 'of "bob" does not match --api.allowed-cn'),
        (RequiredNames(hostname="alice.example.com"), 'of "bob" is not valid for the host'),
    ],
)
def test_required_certificate_name_is_enforced(
    authority: Authority, required_names: RequiredNames, problem: str
) -> None:
    async def scenario() -> None:
        async with port(authority.directory / "localhost", required_names) as opened:
            assert (await opened.ask(authority.directory / "alice")).endswith(b"welcome")
            assert await call(opened, authority.directory / "alice") == b"hello"
            response = (await opened.ask(authority.directory / "bob")).decode()
            assert response.startswith("HTTP/1.1 403 ")
            assert problem in response.replace('\\"', '"')
            with pytest.raises(grpc.aio.AioRpcError, match=problem.replace(".", r"\.")) as caught:
                await call(opened, authority.directory / "bob")
            assert caught.value.code() is grpc.StatusCode.PERMISSION_DENIED
            assert {peer.common_name for peer in opened.peers} == {"alice"}

    run(scenario)


@pytest.mark.parametrize(
    ("host", "expected"),
    [
        ("a.example.com", True),
        ("A.Example.com.", True),
        ("b.example.com", False),
        ("x.example.org", True),
        ("x.y.example.org", False),
        ("example.org", False),
        ("10.0.0.1", True),
        ("10.0.0.2", False),
        ("::1", True),
    ],
)
def test_hosts_are_found_in_certificates(host: str, expected: bool) -> None:
    names = [("DNS", "a.example.com"), ("DNS", "*.example.org"), ("URI", "b.example.com")]
    names += [("IP Address", "10.0.0.1"), ("IP Address", "0:0:0:0:0:0:0:1")]
    assert is_for({"subjectAltName": names}, host) is expected
    assert not is_for({}, host)


def test_new_ca_applies_from_next_handshake(
    authority: Authority, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(tls, "check_interval_s", 0.0)
    old = authority.directory / "alice"
    newer = Authority(tmp_path / "newer")
    new = newer.client("alice")
    node = tmp_path / "node"
    shutil.copytree(authority.directory / "localhost", node)

    first, second = authority.directory / "ca.crt", newer.directory / "ca.crt"
    steps = [
        (first.read_bytes(), [old]),
        (first.read_bytes() + second.read_bytes(), [old, new]),
        (b"nonsense", [old, new]),  # the previous CAs stay in use
        (second.read_bytes(), [new]),
    ]

    async def scenario() -> None:
        async with port(node, trusted=first) as opened:
            for content, welcome in steps:
                (node / "fresh.crt").write_bytes(content)
                (node / "fresh.crt").rename(node / "ca.crt")
                for client in (old, new):
                    if client in welcome:
                        assert (await opened.ask(client)).endswith(b"welcome")
                    else:
                        with pytest.raises(ssl.SSLError, match="UNKNOWN_CA"):
                            await opened.ask(client)

    run(scenario)


def test_expiry_is_known_without_a_client_certificate(authority: Authority) -> None:
    node = authority.directory / "localhost"
    context = tls_context(node / "server.crt", node / "server.key", node / "ca.crt")
    assert validity(context).end_s > time.time() + 300 * 86400


def test_session_resumption_is_off_with_client_certificates(authority: Authority) -> None:
    """A resumed session sends no certificate, so it would outlast the removal of its CA."""
    context = client_context(authority.directory / "ca.crt", authority.directory / "alice")

    def shake(port: int) -> ssl.SSLSession | None:
        with (
            socket.create_connection(("localhost", port), timeout=TIMEOUT_S) as bare,
            context.wrap_socket(bare, server_hostname="localhost") as secured,
        ):
            secured.sendall(REQUEST)
            while secured.recv(4096):
                pass
            return secured.session

    async def scenario() -> None:
        async with port(authority.directory / "localhost") as opened:
            session = await asyncio.to_thread(shake, opened.number)
            assert session is None or not session.has_ticket

    run(scenario)
