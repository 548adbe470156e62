"""Server-sent events from a running daemon, as received by curl and Chromium."""

import asyncio
import json
import queue
import re
import signal
import subprocess
import threading
from collections.abc import AsyncGenerator, Iterator
from pathlib import Path
from typing import Any, ClassVar, NamedTuple

import pytest

from regatta.pb import regatta_pb2
from regatta.pb.regatta_pb2 import (
    DeleteRangeRequest,
    DeleteTableRequest,
    DeleteTableResponse,
    PutRequest,
)
from regatta.server.api.service import Policy
from regatta.server.net import listen
from testing import fixtures
from testing.browser import browser_path, running_browser
from testing.daemon import KV, Certificate, Daemon, unary
from testing.prerequisites import needs_curl
from testing.waiting import TIMEOUT_S
from tests.integration.auth.files import write_all
from tests.integration.daemon.overrides import override_limits
from tests.integration.daemon.tables import Table, op_put
from tests.integration.workers.processes import Node
from tests.unit.server.api.peer import router_of

pytestmark = [needs_curl, pytest.mark.long]
certificate = fixtures.certificate
CURL = "env", "--unset=LD_PRELOAD", "curl"  # curl hangs with the libraries of `make sanitize`
VERSIONS = ["--http1.1", "--http2"]


class Event(NamedTuple):
    """An event. An event without an id inherits the previous one."""

    name: str
    data: dict[str, Any]
    id: str


class Follower:
    """A curl process that watches a table."""

    def __init__(self, node: Daemon, query: str, *options: str) -> None:
        self._process = subprocess.Popen(
            [
                *(*CURL, "--silent", "--show-error", "--no-buffer"),
                *("--cacert", str(node.certificate.certificate_path), *options),
                f"https://localhost:{node.port}/v1/watch?{query}",
            ],
            stdout=subprocess.PIPE,
            text=True,
        )
        self._lines: queue.Queue[str] = queue.Queue()
        self._id = ""
        threading.Thread(target=self._read, daemon=True).start()

    def _read(self) -> None:
        assert self._process.stdout is not None
        for line in self._process.stdout:
            self._lines.put(line.rstrip("\n"))
        self._lines.put("the end")

    def status(self) -> int:
        """Return the HTTP status. curl must have been started with -i."""
        found = int(self._lines.get(timeout=TIMEOUT_S).split()[1])
        while self._lines.get(timeout=TIMEOUT_S):
            pass
        return found

    def body(self) -> str:
        """Return the body of an error."""
        return self._lines.get(timeout=TIMEOUT_S)

    def next(self) -> Event:
        """Return the next event."""
        fields: dict[str, str] = {}
        while line := self._lines.get(timeout=TIMEOUT_S):
            name, colon, value = line.partition(": ")
            assert colon, line
            fields[name] = value
        self._id = fields.get("id", self._id)
        return Event(fields["event"], json.loads(fields["data"]), self._id)

    def until(self, name: str) -> Event:
        """Skip to the next event with the given name, and return it."""
        while (event := self.next()).name != name:
            pass
        return event

    def end(self) -> int:
        """Return curl's exit code once the node has ended the response."""
        assert self._lines.get(timeout=TIMEOUT_S) == "the end"
        return self._process.wait()

    def pause(self) -> None:
        """Suspend curl, so that it stops reading."""
        self._process.send_signal(signal.SIGSTOP)

    def leave(self) -> None:
        """Kill curl."""
        self._process.kill()
        self._process.wait()


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory, certificate: Certificate) -> Iterator[Daemon]:
    with Daemon(tmp_path_factory.mktemp("node"), certificate) as made:
        yield made


@pytest.fixture
def kv(node: Daemon) -> Iterator[KV]:
    with node.channel() as channel:
        yield KV(channel)


def put(kv: KV, table: str, key: str, value: str = "") -> int:
    """Store a key; return its revision."""
    request = PutRequest(table=table.encode(), key=key.encode(), value=value.encode())
    return int(kv.put(request).header.revision)


def keys_in(event: Event) -> list[str]:
    """Return the keys that were put or deleted in an event."""
    changes = event.data["changes"]
    return [change.get("deleted_text") or change["put"]["key_text"] for change in changes]


@pytest.mark.smoke
@pytest.mark.parametrize("version", VERSIONS)
def test_watch_sends_state_then_changes(node: Daemon, kv: KV, version: str) -> None:
    table = "state" + version[6]
    for key in ("eu/1", "eu/2", "us/1"):
        put(kv, table, key, 'a "value"')
    query = f"table_text={table}&prefix_text=eu/&state=true&text=1"
    follower = Follower(node, query, version)
    begin, pairs, complete = follower.next(), follower.next(), follower.next()
    assert (begin.name, begin.id) == ("state", "0")
    assert [pair["key_text"] for pair in pairs.data["pairs"]] == ["eu/1", "eu/2"]
    assert pairs.data["pairs"][0]["value_text"] == 'a "value"'
    assert (pairs.name, pairs.id, complete.name) == ("pairs", "0", "complete")
    put(kv, table, "us/2")
    revision = put(kv, table, "eu/3", "new")
    changes = follower.until("changes")
    assert changes.data["revision"] == str(revision)
    assert changes.data["changes"][0]["put"] == {
        **{"key_text": "eu/3", "value_text": "new"},
        **{"create_revision": str(revision), "mod_revision": str(revision)},
    }
    kv.delete_range(DeleteRangeRequest(table=table.encode(), key=b"eu/1"))
    assert keys_in(follower.until("changes")) == ["eu/1"]
    follower.leave()


@pytest.mark.parametrize("version", VERSIONS)
def test_large_events_arrive_intact(node: Daemon, kv: KV, version: str) -> None:
    table, value = "long" + version[6], '"é"\n' * 200_000
    put(kv, table, "k", value)
    follower = Follower(node, f"table_text={table}&state=true&text=1", version)
    assert follower.until("pairs").data["pairs"][0]["value_text"] == value
    follower.until("complete")
    put(kv, table, "k", value + "new")
    assert follower.until("changes").data["changes"][0]["put"]["value_text"] == value + "new"
    follower.leave()


@pytest.mark.parametrize("version", VERSIONS)
def test_client_resumes_after_last_event_id(node: Daemon, kv: KV, version: str) -> None:
    table = "again" + version[6]
    put(kv, table, "k0")
    query, last_id, seen = f"table_text={table}&text=1", "", []
    for number in range(1, 7):
        header = ["--header", f"Last-Event-ID: {last_id}"] if last_id else []
        follower = Follower(node, query, version, *header)
        follower.next()
        put(kv, table, f"k{number}")
        while f"k{number}" not in seen:
            event = follower.until("changes")
            seen += keys_in(event)
            last_id = event.id
        follower.leave()
        put(kv, table, f"between{number}")
    expected = [key for number in range(1, 7) for key in (f"k{number}", f"between{number}")]
    assert seen == expected[:-1]


def test_incomplete_state_restarts(node: Daemon, kv: KV) -> None:
    revision = put(kv, "anew", "k")
    put(kv, "anew", "k2")
    query = f"table_text=anew&state=1&since_revision={revision}"
    assert Follower(node, query).next().name == "progress"
    # A client that has discarded its state needs a full state, not just the later changes.
    header = ("--header", "Last-Event-ID: 0")
    assert Follower(node, query, *header).next().name == "state"


def test_client_resumes_with_token_in_url(node: Daemon, kv: KV) -> None:
    put(kv, "token", "k0")
    query = "table_text=token&text=1&state=1"
    follower = Follower(node, query)
    events = [follower.next() for _ in range(3)]
    assert [other.data["resume_token"] for other in events] == [event.id for event in events]
    follower.leave()
    put(kv, "token", "k1")
    query += f"&resume_token={events[-1].id}"
    follower = Follower(node, query)
    event = follower.next()
    assert keys_in(event) == ["k1"]
    follower.leave()
    put(kv, "token", "k2")
    # The browser reconnects with the same URL, and a newer id.
    follower = Follower(node, query, "--header", f"Last-Event-ID: {event.id}")
    assert keys_in(follower.until("changes")) == ["k2"]
    follower.leave()


def test_client_resumes_within_transaction(node: Daemon, kv: KV) -> None:
    keys = ["k1", "k2", "k3"]
    query = f"table_text=within&text=1&since_revision={put(kv, 'within', 'k0')}"
    puts = [op_put(key.encode(), b"v" * 600_000) for key in keys]
    Table(kv, b"within").txn(success=puts)
    header: list[str] = []
    for key in keys:
        follower = Follower(node, query, *header)
        event = follower.until("changes")
        assert keys_in(event) == [key]
        header = ["--header", f"Last-Event-ID: {event.id}"]
        follower.leave()


def test_idle_stream_sends_progress(node: Daemon, kv: KV) -> None:
    revision = put(kv, "quiet", "k")
    follower = Follower(node, "table_text=quiet&key_text=other&progress_interval_ms=50")
    follower.next()
    revision = put(kv, "quiet", "k")
    while (event := follower.next()).data["revision"] != str(revision):
        assert event.name == "progress"
    assert event.id.startswith(f"{revision}-")
    follower.leave()


@pytest.mark.parametrize("version", VERSIONS)
def test_errors_before_first_event_use_http_status(node: Daemon, kv: KV, version: str) -> None:
    put(kv, "errors", "k")
    for query, status, text in (
        ("table_text=missing", 404, "table not found"),
        ("table=test", 404, r"table not found: .*table_text"),
        ("", 400, "table must be set"),
        ("table_text=errors&state=perhaps", 400, "state: not true or false"),
        ("table_text=errors&key_text=%FF", 400, "key_text: contains an unpaired surrogate"),
        ("table_text=errors&key_text=a&key_text=b", 400, '"key_text" is given twice'),
        (
            "table_text=errors&prefix_text=a&range_end=AA==",
            400,
            "cannot be combined with range_end",
        ),
        ("table_text=errors&resume_token=5", 400, "resume_token must be the resume_token of"),
        ("table_text=errors&since_revison=1", 400, "did you mean since_revision"),
    ):
        response = subprocess.run(
            [
                *(*CURL, "--silent", version, "--write-out", "\n%{http_code}"),
                *("--cacert", str(node.certificate.certificate_path)),
                f"https://localhost:{node.port}/v1/watch?{query}",
            ],
            capture_output=True,
            check=True,
            text=True,
            timeout=TIMEOUT_S,
        ).stdout
        body, _, found = response.rpartition("\n")
        assert (found, bool(re.search(text, json.loads(body)["message"]))) == (str(status), True)


@pytest.mark.parametrize("version", VERSIONS)
def test_table_deletion_is_last_event(node: Daemon, kv: KV, version: str) -> None:
    table = "deleted" + version[6]
    put(kv, table, "k")
    follower = Follower(node, f"table_text={table}", version)
    follower.next()
    with node.channel() as channel:
        delete = unary(channel, "regatta.v1.Tables", "Delete", DeleteTableResponse)
        delete(DeleteTableRequest(name=table))
    event = follower.until("failed")
    assert (event.data["code"], event.data["message"]) == (5, "the table was deleted")
    assert event.data["reason"] == "TABLE_GONE"
    assert follower.end() == 0


@pytest.mark.parametrize("version", VERSIONS)
def test_stalled_clients_use_bounded_memory(node: Daemon, kv: KV, version: str) -> None:
    table = "slow" + version[6]
    put(kv, table, "k")
    followers = [Follower(node, f"table_text={table}", version) for _ in range(10)]
    for follower in followers:
        follower.next()
        follower.pause()
    value, used = "v" * 1_000_000, []
    for _ in range(3):
        for number in range(20):
            put(kv, table, f"k{number}", value)
        used.append(own_bytes(node))
    # Unbounded buffering would take 200 MB per round for all clients together.
    assert used[-1] - used[0] < 50_000_000, used
    for other in followers:
        other.leave()


def own_bytes(node: Daemon) -> int:
    """Return a node's anonymous resident memory."""
    status = Path(f"/proc/{node.process_id}/status").read_text()
    found = re.search(r"RssAnon:\s*(\d+) kB", status)
    assert found is not None
    return int(found[1]) * 1024


@pytest.mark.parametrize("worker_count", [0, 1])
def test_shutdown_sends_reconnect_event(
    tmp_path: Path, certificate: Certificate, worker_count: int
) -> None:
    node = Node(tmp_path, certificate, f"--api.workers={worker_count}")
    override_limits(node, stop_grace_s=3600)  # a stop that waits for the streams times out
    with node:
        node.wait_for_workers(worker_count)
        with node.channel() as channel:
            put(KV(channel), "t", "k")
            # The kernel picks the process, so open enough streams to reach each one.
            followers = [
                Follower(node, "table_text=t&text=1", version)
                for version in VERSIONS
                for _ in range(1 + 5 * worker_count)
            ]
            for follower in followers:
                follower.next()
            put(KV(channel), "t", "k1")
            for other in followers:
                assert keys_in(other.until("changes")) == ["k1"]
        assert node.stop() == 0
        for one in followers:
            assert one.until("reconnect").data["code"] == 14
            assert one.end() == 0


def test_watch_needs_read_permission(tmp_path: Path, certificate: Certificate) -> None:
    permissions = write_all(tmp_path / "access.yaml")
    with Daemon(tmp_path, certificate, f"--api.access-filename={permissions}") as node:
        with node.channel() as channel:
            request = PutRequest(table=b"orders", key=b"eu/1")
            KV(channel).put(request, metadata=[("authorization", "Bearer operator")])
        for token, prefix, found in (
            ("nobody", "eu/", (401, "Invalid token")),
            ("reader", "us/", (403, "reader may not read these keys")),
            ("reader", "eu/", (200, "progress")),
        ):
            query = f"table_text=orders&prefix_text={prefix}"
            follower = Follower(node, query, "--header", f"Authorization: Bearer {token}", "-i")
            assert follower.status() == found[0]
            if found[0] == 200:
                assert follower.next().name == found[1]
            else:
                assert found[1] in follower.body()
            follower.leave()


class Endless:
    """A service whose watches last until their clients leave."""

    descriptor = regatta_pb2.DESCRIPTOR.services_by_name["Watch"]
    policies: ClassVar = {"Watch": Policy(None)}

    def __init__(self) -> None:
        self.ended = asyncio.Event()

    async def watch(self, request: Any, context: Any) -> AsyncGenerator[bytes]:
        yield regatta_pb2.WatchResponse(revision=7).SerializeToString()
        try:
            await asyncio.Event().wait()
        finally:
            self.ended.set()


@pytest.mark.parametrize("option", ["--http1.0", "--http1.1", "--http2-prior-knowledge"])
async def test_client_disconnect_ends_watch(option: str) -> None:
    service = Endless()
    router = router_of(service)
    listener = await listen("127.0.0.1", 0, None, None, router.connection)
    url = f"http://127.0.0.1:{listener.addresses[0][1]}/v1/watch"
    # uvloop would fork this process, which has run other tests (testing.program.output_of).
    curl = subprocess.Popen([*CURL, "--silent", "--no-buffer", option, url], stdout=subprocess.PIPE)
    assert curl.stdout is not None
    with curl.stdout as events:
        while (line := await asyncio.to_thread(events.readline)) != b"event: progress\n":
            assert line
        assert not service.ended.is_set()
        curl.kill()
        await service.ended.wait()
    curl.wait()
    await listener.stop(1)
    await router.close()
    assert not router.exchanges


@pytest.mark.skipif(browser_path() is None, reason="needs Chromium")
def test_browser_resumes_watch_across_restart(tmp_path: Path, certificate: Certificate) -> None:
    with Daemon(tmp_path, certificate) as node, running_browser() as browser:
        with node.channel() as channel:
            put(KV(channel), "t", "k0")
        page = browser.new_context(ignore_https_errors=True).new_page()
        page.goto(f"https://localhost:{node.port}/")  # any page of this host
        page.evaluate(
            """() => {
                window.seen = [];
                const source = new EventSource("/v1/watch?table_text=t&text=1");
                source.addEventListener("changes", ({ data }) => {
                    for (const { put } of JSON.parse(data).changes) seen.push(put.key_text);
                });
                return new Promise((resolve) => source.addEventListener("progress", resolve));
            }"""
        )
        for number in range(1, 3):
            with node.channel() as channel:
                put(KV(channel), "t", f"k{number}")
                page.wait_for_function("(count) => seen.length >= count", arg=number)
            node.restart()
        assert page.evaluate("seen") == ["k1", "k2"]
