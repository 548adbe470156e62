"""A command reports why it cannot reach a node, even when gRPC's error is incomplete."""

import socket
import threading
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest

from regatta.cli.client.diagnosis import diagnose
from regatta.cli.client.target import Target
from regatta_client import NoConnection
from testing.authority import Authority
from testing.daemon import Certificate, Daemon, free_port

pytestmark = pytest.mark.long
NOBODY_LISTENS = "connection refused"


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Daemon]:
    """A node whose certificate is not for localhost."""
    directory = tmp_path_factory.mktemp("node")
    own = Authority(directory / "authority").node("kv1.example.com", "10.0.0.1")
    files = (f"--api.cert-filename={own}/server.crt", f"--api.key-filename={own}/server.key")
    made = Daemon(directory, Certificate.make(directory), *files)
    made.launch()
    made.wait_for_line("gRPC and REST on")
    yield made
    made.kill_9()


@pytest.fixture(params=[["127.0.0.1", "127.0.0.2"], ["127.0.0.1"]], ids=len)
def _addresses(monkeypatch: pytest.MonkeyPatch, request: pytest.FixtureRequest) -> None:
    """Give localhost a second address without a listener, or one that only gRPC knows."""
    find = socket.getaddrinfo

    def find_more(host: str, port: Any, *arguments: Any, **options: Any) -> list[Any]:
        addresses = request.param if host == "localhost" else [host]
        return [one for each in addresses for one in find(each, port, *arguments, **options)]

    monkeypatch.setattr(socket, "getaddrinfo", find_more)


def said(address: str, ca: Path | None) -> str:
    """Return the diagnosis for a node for which gRPC reported a refused connection."""
    error = NoConnection(f"no connection to {address}: {NOBODY_LISTENS}", address, "Is it running?")
    found = Target(address, str(ca) if ca else None, False, None, None, "", 5.0, False)
    return str(diagnose(error, found))


@pytest.mark.usefixtures("_addresses")
def test_error_at_listening_address_is_reported(node: Daemon, tmp_path: Path) -> None:
    ca = node.directory / "authority/ca.crt"
    address = f"https://localhost:{node.port}"
    assert said(address, ca) == (
        f"no connection to {address}: its certificate is for kv1.example.com, 10.0.0.1. "
        "Connect using one of these names, for example "
        f"--address=https://kv1.example.com:{node.port}"
    )
    other = Certificate.make(tmp_path).certificate_path
    assert "its certificate is not trusted" in said(address, other)
    assert "Try https://" in said(f"http://localhost:{node.port}", None)
    assert "the port does not use TLS" in said(f"https://localhost:{node.rest_port}", ca)
    assert NOBODY_LISTENS in said(f"https://localhost:{free_port()}", ca)


@pytest.fixture
def other(node: Daemon) -> Iterator[int]:
    """A listener on the node's port at ::1 that speaks neither TLS nor gRPC."""
    try:
        listener = socket.create_server(("::1", node.port), family=socket.AF_INET6)
    except OSError:
        pytest.skip("::1 is not available, or the node listens there")

    def respond() -> None:
        with suppress(OSError):  # the listener was closed
            while True:
                connection, _ = listener.accept()
                with connection:
                    connection.recv(1000)
                    connection.sendall(b"HTTP/1.1 400 Bad Request\r\n\r\n")

    threading.Thread(target=respond, daemon=True).start()
    yield node.port
    listener.close()


def test_both_errors_are_reported_when_localhost_has_two_listeners(
    other: int, tmp_path: Path
) -> None:
    ca = Certificate.make(tmp_path).certificate_path
    assert said(f"https://localhost:{other}", ca) == (
        f"no connection to https://localhost:{other}: its certificate is not trusted (127.0.0.1) "
        "and the port does not use TLS (::1). Specify the IP address, for example "
        f"--address=https://127.0.0.1:{other}"
    )
