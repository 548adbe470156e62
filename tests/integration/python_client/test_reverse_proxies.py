"""Clients behind real proxies that use the configurations from the manual."""

import asyncio
import re
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any
from uuid import uuid4

import pytest

from regatta_client import (
    AsyncClient,
    Client,
    DeadlineExceeded,
    NoConnection,
    RegattaError,
    ResourceExhausted,
    Unavailable,
    dialer,
    settings,
)
from testing.daemon import Daemon
from testing.nodes import cluster
from testing.reverse_proxies import HAProxy, Nginx, ReverseProxy, Traefik
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.python_client.shared_node import options, stopped

pytestmark = pytest.mark.long
CALL_S = 3.0  # how long a hanging node can block a call
OUTCOME = re.compile("may still take effect|nothing was written|^no connection to")


def needs(kind: type[ReverseProxy]) -> pytest.MarkDecorator:
    return pytest.mark.skipif(kind.path() is None, reason=f"needs {kind.name}")


class Workload:
    """A blocking and an asyncio client. Each reads, writes, watches, mirrors and awaits a lock."""

    def __init__(self, proxy: ReverseProxy) -> None:
        self.options = proxy.client_options() | {"timeout_s": CALL_S, "linearizable": False}
        self.is_over = threading.Event()
        self.acknowledged: list[list[bytes]] = [[], []]  # the keys that each client has written
        self.watched: list[list[bytes]] = [[], []]
        self.mirrors: list[Any] = []
        self.read_errors: dict[RegattaError, float] = {}  # with the duration of each failed read
        self.write_errors: list[RegattaError] = []

    def run_blocking(self) -> None:
        def listen() -> None:
            for change in watch:
                self.watched[0].append(change.key)

        def wait_for_lock() -> None:
            with db.lock("job"):
                pass

        with ThreadPoolExecutor() as threads, Client(**self.options) as db:
            table = db.table("table")
            with table.watch(state=True) as watch, table.mirror() as mirror:
                self.mirrors.append(mirror)
                listening, waiting = threads.submit(listen), threads.submit(wait_for_lock)
                while not self.is_over.wait(0.01):
                    assert not listening.done(), listening.result()
                    try:
                        table.increment(key := uuid4().hex.encode())
                        self.acknowledged[0].append(key)
                    except RegattaError as error:
                        self.write_errors.append(error)
                    begun_s = time.monotonic()
                    try:
                        assert table.get("first")
                        assert list(table.scan(prefix="first"))
                    except RegattaError as error:
                        self.read_errors[error] = time.monotonic() - begun_s
                waiting.result(TIMEOUT_S)
            listening.result(TIMEOUT_S)

    async def run_asyncio(self) -> None:
        async def listen() -> None:
            async for change in watch:
                self.watched[1].append(change.key)

        async def wait_for_lock() -> None:
            async with db.lock("job"):
                pass

        async with AsyncClient(**self.options) as db:
            table = db.table("table")
            async with table.watch(state=True) as watch, await table.mirror() as mirror:
                self.mirrors.append(mirror)
                listening, waiting = map(asyncio.create_task, [listen(), wait_for_lock()])
                while not await asyncio.sleep(0.01, self.is_over.is_set()):
                    assert not listening.done(), listening.result()
                    try:
                        await table.increment(key := uuid4().hex.encode())
                        self.acknowledged[1].append(key)
                    except RegattaError as error:
                        self.write_errors.append(error)
                    begun_s = time.monotonic()
                    try:
                        assert await table.get("first")
                        assert [pair async for pair in table.scan(prefix="first")]
                    except RegattaError as error:
                        self.read_errors[error] = time.monotonic() - begun_s
                await asyncio.wait_for(waiting, TIMEOUT_S)
            await listening

    def has_seen(self, keys: list[bytes]) -> bool:
        return all(key in seen for key in keys for seen in [*self.watched, *self.mirrors])

    def wait_for_progress(self, check: Callable[[], None]) -> None:
        """Wait until both clients have written again, and all watches and mirrors show that."""
        counts = [len(keys) + 6 for keys in self.acknowledged]

        def has_progressed() -> bool:
            check()
            newest = [keys[at : at + 1] for keys, at in zip(self.acknowledged, counts, strict=True)]
            return all(keys and self.has_seen(keys) for keys in newest)

        def state() -> dict[str, object]:
            parts = {
                "written": self.acknowledged,
                "watched": self.watched,
                "mirrored": self.mirrors,
            }
            sizes = {name: list(map(len, part)) for name, part in parts.items()}
            return {"awaited": counts, **sizes, "errors": self.write_errors[-3:]}

        wait_until(has_progressed, state)


@pytest.fixture(scope="module")
def shared_nodes(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[Daemon]]:
    with cluster(tmp_path_factory.mktemp("cluster")) as nodes:
        yield nodes


@pytest.fixture
def direct(shared_nodes: list[Daemon]) -> Iterator[Client]:
    """A client without a proxy. Nodes that an earlier test stopped are restarted first."""
    for node in shared_nodes:
        if not node.is_running():
            node.start()
    addresses = [options(node)["address"] for node in shared_nodes]
    with Client(**options(shared_nodes[0]) | {"address": addresses}) as db:
        db.table("table").put("first", "1")
        db.table("table").delete_range(everything=True)
        db.table("table").put("first", "1")
        yield db


@pytest.mark.parametrize(
    ("kind", "has_tls"),
    [
        pytest.param(kind, has_tls, marks=needs(kind))
        for kind, has_tls in [(Nginx, True), (HAProxy, False), (Traefik, True)]
    ],
)
def test_clients_survive_node_and_proxy_failures(
    shared_nodes: list[Daemon], direct: Client, tmp_path: Path, kind: type, has_tls: bool
) -> None:
    def check() -> None:
        for client in clients:
            assert not client.done(), client.result()

    killed, restarted, hanging = shared_nodes
    with kind(tmp_path, shared_nodes, has_tls=has_tls) as proxy, ThreadPoolExecutor() as threads:
        load, held = Workload(proxy), direct.lock("job", ttl_s=3600)
        held.acquire()
        clients = [
            threads.submit(load.run_blocking),
            threads.submit(asyncio.run, load.run_asyncio()),
        ]
        try:
            load.wait_for_progress(check)
            killed.kill_9()
            load.wait_for_progress(check)
            killed.start()
            proxy.reload()
            load.wait_for_progress(check)
            restarted.restart()
            load.wait_for_progress(check)
            # So far a read may only have failed on a busy machine: it has timed out, or HAProxy's
            # health checks of all nodes have.
            quick = [one for one in list(load.read_errors.items()) if one[1] <= CALL_S / 2]
            assert not quick or "has no server available" in proxy.stderr
            with stopped(hanging):
                load.wait_for_progress(check)
            proxy.kill_9()
            proxy.start()
            load.wait_for_progress(check)
        finally:
            held.release()
            load.is_over.set()
        for client in clients:
            client.result()
    stored = dict(direct.table("table").items())
    assert set(stored.values()) == {b"1"}  # no key was incremented twice
    assert {key for keys in load.acknowledged for key in keys} <= stored.keys()
    assert all(len(keys) == len(set(keys)) for keys in load.watched)
    for error in load.write_errors:
        assert isinstance(error, Unavailable | DeadlineExceeded)
        assert OUTCOME.search(error.text)


@needs(HAProxy)
def test_write_refused_by_haproxy_after_forwarding_is_not_resent(
    shared_nodes: list[Daemon], direct: Client, tmp_path: Path
) -> None:
    proxy = HAProxy(tmp_path, shared_nodes[:2])
    for old, new in ("roundrobin", "first"), ("rise 1", "rise 1 on-marked-down shutdown-sessions"):
        proxy.configuration = proxy.configuration.replace(old, new)
    with proxy, Client(**proxy.client_options(), timeout_s=TIMEOUT_S) as db:
        db.table("table").increment("counter")
        with stopped(shared_nodes[0]), pytest.raises(Unavailable, match="may still take effect"):
            db.table("table").increment("counter")
    assert direct.table("table")["counter"] in (b"1", b"2")


@needs(Nginx)
def test_write_burst_survives_request_limit_per_connection(
    node: Daemon, db: Client, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def count() -> list[int]:
        async with AsyncClient(**proxy.client_options(), timeout_s=TIMEOUT_S) as db:
            return await asyncio.gather(*map(db.table("burst").increment, ["counter"] * 3000))

    proxy = Nginx(tmp_path, [node])
    # A busy machine needs longer for the handshakes of 128 concurrent calls.
    proxy.configuration = proxy.configuration.replace("grpc_connect_timeout 3s;", "")
    # The client's next connection waits in nginx behind these handshakes.
    for module in (dialer, settings):
        monkeypatch.setattr(module, "connect_timeout_s", TIMEOUT_S)
    # Far below the default of 1,000, so that calls meet several GOAWAYs in a row.
    proxy.configuration += "keepalive_requests 140;"
    with proxy:
        assert sorted(asyncio.run(count())) == list(range(1, 3001))


@pytest.mark.parametrize(
    "kind", [pytest.param(kind, marks=needs(kind)) for kind in (Nginx, HAProxy, Traefik)]
)
def test_large_requests_and_rest_pass_through_proxy(
    node: Daemon, tmp_path: Path, kind: type
) -> None:
    with (
        kind(tmp_path, [node]) as proxy,
        Client(**proxy.client_options(), timeout_s=TIMEOUT_S) as db,
    ):
        for key in "abcde":
            db.table(kind.name).put(key, uuid4().bytes * (1 << 17))
        db.backup(tmp_path, tables=[kind.name])
        assert db.restore(tmp_path)[0].key_count == 5
        connection = proxy.connection()
        body = f'{{"table_text": "{kind.name}", "key_text": "f"}}'
        connection.request("POST", "/v1/kv/put", body, {"Origin": proxy.address})
        assert connection.getresponse().status == 200
        connection.close()


@needs(Nginx)
@pytest.mark.parametrize(
    ("old", "new", "kind", "words"),
    [
        ("client_max_body_size 0;", "", ResourceExhausted, "too large .*client_max_body_size"),
        (" http2;", ";", NoConnection, "A proxy must enable HTTP/2"),
        (
            "grpc_pass grpcs",
            "proxy_set_header Host $host; proxy_pass https",
            RegattaError,
            "HTTP/2",
        ),
    ],
)
def test_error_identifies_wrong_nginx_setting(
    node: Daemon, tmp_path: Path, old: str, new: str, kind: type, words: str
) -> None:
    proxy = Nginx(tmp_path, [node])
    proxy.configuration = proxy.configuration.replace(old, new)
    client = Client(**proxy.client_options(), timeout_s=TIMEOUT_S)
    with proxy, client as db, pytest.raises(kind, match=words):
        db.table("wrong").put("key", bytes(1_500_000))
