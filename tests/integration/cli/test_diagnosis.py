"""A command says why it can't reach a node, also where gRPC doesn't know."""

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
NOBODY_LISTENS = "nobody listens there"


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
    """localhost has a second address, at which no node listens, or only gRPC knows of one."""
    find = socket.getaddrinfo

    def find_more(host: str, port: Any, *arguments: Any, **options: Any) -> list[Any]:
        addresses = request.param if host == "localhost" else [host]
        return [one for each in addresses for one in find(each, port, *arguments, **options)]

    monkeypatch.setattr(socket, "getaddrinfo", find_more)


def said(address: str, ca: Path | None) -> str:
    """Return what is said of a node of which gRPC says that nobody listens there."""
    error = NoConnection(f"no connection to {address}: {NOBODY_LISTENS}", address, "Is it running?")
    found = Target(address, str(ca) if ca else None, False, None, None, "", 5.0, False)
    return str(diagnose(error, found))


@pytest.mark.usefixtures("_addresses")
def test_the_fault_at_the_address_of_the_node_is_told(node: Daemon, tmp_path: Path) -> None:
    ca = node.directory / "authority/ca.crt"
    address = f"https://localhost:{node.port}"
    assert said(address, ca) == (
        f"no connection to {address}: its certificate is for kv1.example.com, 10.0.0.1. "
        f"Call it by one of them, as with --address=https://kv1.example.com:{node.port}"
    )
    other = Certificate.make(tmp_path).certificate_path
    assert "its certificate is not trusted" in said(address, other)
    assert "begin with https://" in said(f"http://localhost:{node.port}", None)
    assert "it speaks no TLS there" in said(f"https://localhost:{node.rest_port}", ca)
    assert NOBODY_LISTENS in said(f"https://localhost:{free_port()}", ca)


@pytest.fixture
def other(node: Daemon) -> Iterator[int]:
    """A process at the node's port of ::1, which speaks neither TLS nor gRPC."""
    try:
        listener = socket.create_server(("::1", node.port), family=socket.AF_INET6)
    except OSError:
        pytest.skip("there is no ::1 here, or the node has it")

    def answer() -> None:
        with suppress(OSError):  # it is closed
            while True:
                connection, _ = listener.accept()
                with connection:
                    connection.recv(1000)
                    connection.sendall(b"HTTP/1.1 400 Bad Request\r\n\r\n")

    threading.Thread(target=answer, daemon=True).start()
    yield node.port
    listener.close()


def test_both_faults_are_told_where_localhost_has_two(other: int, tmp_path: Path) -> None:
    ca = Certificate.make(tmp_path).certificate_path
    assert said(f"https://localhost:{other}", ca) == (
        f"no connection to https://localhost:{other}: its certificate is not trusted (127.0.0.1) "
        "and it speaks no TLS there (::1). Name the one that is meant, as with "
        f"--address=https://127.0.0.1:{other}"
    )
