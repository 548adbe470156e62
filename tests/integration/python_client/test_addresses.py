"""Names that have several addresses, and names whose address changes."""

import asyncio
import socket
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, suppress
from pathlib import Path

import pytest

from regatta_client import AsyncClient, Client, DeadlineExceeded, NoConnection, dialer, settings
from regatta_client.proxies import PROXIES
from testing.daemon import Daemon, free_port
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.python_client.scripted_server import ScriptedServer
from tests.integration.python_client.shared_node import options

ONE_WAY = True
NAME = "http://nodes.test:1"
Resolve = Callable[..., None]


@pytest.fixture
def resolve(monkeypatch: pytest.MonkeyPatch) -> Resolve:
    """Make every name resolve to the given ports of 127.0.0.1."""
    for name in PROXIES:
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setattr("regatta_client.blocking.nodes.Nodes._grpc", None)  # no fallback to gRPC
    monkeypatch.setattr("regatta_client.aio.nodes.AsyncNodes._grpc", None)

    def set_ports(*ports: int) -> None:
        places = [(socket.AF_INET, ("127.0.0.1", port)) for port in ports]
        monkeypatch.setattr(dialer, "places_of", lambda _: places)

    return set_ports


@pytest.fixture(params=["refuses", "drops packets", "hangs", "speaks another protocol"])
def bad_port(request: pytest.FixtureRequest) -> Iterator[int]:
    with ExitStack() as stack:
        if request.param == "refuses":
            yield free_port()
        elif request.param == "speaks another protocol":
            server = stack.enter_context(ScriptedServer())
            server.greeting = b"HTTP/1.1 400 Bad Request\r\n\r\n"
            yield server.port
        else:
            listener = stack.enter_context(socket.create_server(("127.0.0.1", 0), backlog=0))
            if request.param == "drops packets":  # since its backlog is full
                stack.enter_context(socket.create_connection(listener.getsockname()))
            yield listener.getsockname()[1]


@pytest.mark.long
@pytest.mark.parametrize("tls", ["verified", "insecure", "none"])
def test_write_reaches_working_address(
    node: Daemon, resolve: Resolve, bad_port: int, tls: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(dialer, "connect_timeout_s", 2 * TIMEOUT_S)  # waiting for it would fail
    if tls == "none":
        with ScriptedServer() as server, Client(NAME, timeout_s=TIMEOUT_S) as db:
            resolve(bad_port, server.port)
            db.table("table").put("key", "value")
            assert server.request_count == 1
        return
    resolve(bad_port, node.port)
    with Client(
        **options(node) | ({"ca": None, "insecure": True} if tls == "insecure" else {})
    ) as db:
        assert db.table("table").put("key", "value").revision


def test_address_that_lost_connection_race_is_tried_last(
    resolve: Resolve, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(dialer, "next_place_s", 0.01)
    with ScriptedServer() as hanging, ScriptedServer() as working:
        hanging.greeting = b""
        resolve(hanging.port, working.port)
        with Client(NAME, timeout_s=TIMEOUT_S) as db:
            db.table("table").put("key", "value")
            db.close()
            monkeypatch.setattr(dialer, "next_place_s", 2 * TIMEOUT_S)
            monkeypatch.setattr(dialer, "connect_timeout_s", 2 * TIMEOUT_S)
            db.table("table").put("key", "value")
        assert working.request_count == 2


@pytest.mark.long
def test_address_that_hangs_after_handshake_is_abandoned(
    resolve: Resolve, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(settings, "silent_s_max", 0.0)
    monkeypatch.setattr(dialer, "next_place_s", TIMEOUT_S)

    async def use() -> None:
        async with AsyncClient(NAME, timeout_s=TIMEOUT_S) as db:
            while True:
                with suppress(DeadlineExceeded):
                    return await db.table("table").delete_range(prefix="a", timeout_s=0.2)

    def use_blocking() -> None:
        with Client(NAME, timeout_s=TIMEOUT_S) as db:
            while True:
                with suppress(DeadlineExceeded):
                    return db.table("table").delete_range(prefix="a", timeout_s=0.2)

    for run in (use_blocking, lambda: asyncio.run(use())):
        with ScriptedServer(then=lambda _: b"") as hanging, ScriptedServer() as working:
            resolve(hanging.port, working.port)
            run()
            # The end of a late handshake can make the server look alive during the first call.
            assert wait_until(lambda: hanging.request_count, "the first call") <= 2


def test_error_is_reported_when_all_addresses_fail(resolve: Resolve) -> None:
    resolve(free_port(), free_port())
    with Client(NAME) as db, pytest.raises(NoConnection, match="connection refused"):
        db.table("table").put("key", "value")


@pytest.mark.long
def test_node_is_found_at_its_new_address(tmp_path: Path) -> None:
    isolated = ["unshare", "--map-root-user", "--mount", "--net"]
    if subprocess.call([*isolated, "true"]):
        pytest.skip("needs unshare, and permission to use it")
    command = [
        *isolated,
        sys.executable,
        "-m",
        "tests.integration.python_client.changing_dns",
        tmp_path,
    ]
    root = Path(__file__).parents[3]
    done = subprocess.run(command, cwd=root, capture_output=True, text=True, timeout=2 * TIMEOUT_S)
    assert (done.returncode, done.stderr) == (0, "")
