"""A client detects a dead connection, and opens a new one."""

import asyncio
import socket
import threading
import time
from collections.abc import Iterator
from typing import Any

import pytest

from regatta_client import AsyncClient, Client, DeadlineExceeded, settings
from testing.daemon import Daemon

pytestmark = pytest.mark.long


class Proxy:
    """Forwards bytes, until forget() silently drops the existing connections."""

    def __init__(self, port: int) -> None:
        self._node_port = port
        self._server = socket.create_server(("127.0.0.1", 0))
        self.port: int = self._server.getsockname()[1]
        self._forgotten = 0
        self._sockets = [self._server]
        threading.Thread(target=self._accept, daemon=True).start()

    def forget(self) -> None:
        self._forgotten = len(self._sockets)

    def close(self) -> None:
        for sock in self._sockets:
            sock.close()

    def _accept(self) -> None:
        while True:
            try:
                near, _ = self._server.accept()
            except OSError:
                return
            far = socket.create_connection(("127.0.0.1", self._node_port))
            number = len(self._sockets)
            self._sockets += [near, far]
            for ends in ((near, far), (far, near)):
                threading.Thread(target=self._pass_on, args=(*ends, number), daemon=True).start()

    def _pass_on(self, source: socket.socket, target: socket.socket, number: int) -> None:
        try:
            while data := source.recv(1 << 16):
                if number >= self._forgotten:
                    target.sendall(data)
        except OSError:
            pass  # the socket is closed


@pytest.fixture
def proxy(node: Daemon) -> Iterator[Proxy]:
    made = Proxy(node.port)
    yield made
    made.close()


def options(node: Daemon, timeout_s: float = 1.2) -> dict[str, Any]:
    return {"ca": node.certificate.certificate_path, "timeout_s": timeout_s}


def test_silently_dropped_connection_fails_only_one_call(node: Daemon, proxy: Proxy) -> None:
    with Client(f"localhost:{proxy.port}", **options(node, 5.0)) as db:
        table = db.table("forgotten")
        table["key"] = "1"
        for _ in range(2):
            proxy.forget()
            with pytest.raises(DeadlineExceeded):
                table.get("key")
            table["key"] = "2"  # writes are not retried, so this needs a new connection


def test_connection_dropped_while_idle_fails_no_call(
    node: Daemon, proxy: Proxy, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(settings, "keepalive_s", 1.0)  # sooner than usual
    monkeypatch.setattr(settings, "keepalive_timeout_s", 0.5)
    with Client(f"localhost:{proxy.port}", **options(node)) as db:
        table = db.table("idle")
        table["key"] = "1"
        proxy.forget()
        time.sleep(3)
        assert table["key"] == b"1"


def test_cancelled_call_also_detects_dead_connection(node: Daemon, proxy: Proxy) -> None:
    timeout_s = settings.keepalive_s / 2  # before a keepalive can detect the dead connection

    async def use() -> None:
        async with AsyncClient(f"localhost:{proxy.port}", **options(node, timeout_s)) as db:
            table = db.table("given up")
            await table.put("key", "1")
            proxy.forget()
            with pytest.raises(TimeoutError):
                await asyncio.wait_for(table["key"], 1.1)
            assert await table["key"] == b"1"

    asyncio.run(use())


def test_asyncio_client_works_in_successive_event_loops(node: Daemon) -> None:
    db = AsyncClient(f"localhost:{node.port}", **options(node))

    async def use(*, closes: bool) -> None:
        table = db.table("loops")
        await table.put("key", "1")
        assert [key async for key in table] == [b"key"]
        if closes:
            await db.close()

    for closes in (False, False, True, False):
        asyncio.run(use(closes=closes))


def test_closed_client_reconnects(node: Daemon) -> None:
    db = Client(f"localhost:{node.port}", **options(node))
    with db:
        db.table("closed")["key"] = "1"
    with db:
        assert db.table("closed")["key"] == b"1"
