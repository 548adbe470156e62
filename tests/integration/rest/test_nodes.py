"""The resource routes with reader processes, in clusters, at followers, and across restarts."""

import signal
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from regatta.base.limits import MIB
from regatta.server.api.rest_routes import GET_KEY, LIST, PUT_KEY
from testing.daemon import Certificate, Daemon
from testing.nodes import cluster
from testing.waiting import wait_until
from tests.integration.auth import files
from tests.integration.daemon.scrape import scrape
from tests.integration.replication.clusters import Site, sites, standing_still
from tests.integration.rest.connections import (
    PROTOCOLS,
    Connection,
    IncompleteError,
    connected,
    wait_for_polls,
)

KEYS = "/v1/tables/t/keys"
URL = f"{KEYS}/a"
pytestmark = pytest.mark.long


@pytest.fixture
def site(tmp_path: Path, certificate: Certificate) -> Iterator[Site]:
    yield from sites(tmp_path, certificate)


def at_reader_process(node: Daemon, kind: type, stack: ExitStack) -> Connection:
    """Return a connection that a reader process has accepted."""

    def connect() -> Connection | None:
        before = scrape(node)("regatta_api_connections")
        connection = stack.enter_context(connected(node, kind))
        connection.get("/")
        return connection if scrape(node)("regatta_api_connections") == before else None

    return wait_until(connect, "a connection to a reader process")


@pytest.mark.parametrize("kind", PROTOCOLS)
def test_reader_process_reads_alone_and_forwards_the_rest(site: Site, kind: type) -> None:
    node = site.node("node", "--api.workers=1", "--api.allowed-origins=https://app.example")
    site.start(node)
    http = at_reader_process(node, kind, site.stack)
    before = scrape(node)
    tag = http.put(URL, b"1").tag
    with standing_still(node):
        assert (http.get(URL).body, http.get(URL).tag) == (b"1", tag)
        assert http.post("/v1/kv/range", table_text="t", key_text="b").status == 404
    assert scrape(node).changes_since(before, "regatta_rest_requests") == {
        ("regatta_rest_requests_total", "200", PUT_KEY): 1,
        ("regatta_rest_requests_total", "200", GET_KEY): 2,
        ("regatta_rest_requests_total", "404", "/v1/kv/range"): 1,
    }
    assert not scrape(node).changes_since(before, "grpc_server")
    page = {"Origin": "https://app.example"}
    written = http.put(URL, bytes(2 * MIB), page | {"If-Match": tag})
    assert written.headers["access-control-allow-origin"] == page["Origin"]
    assert http.get(URL, page).body == bytes(2 * MIB)
    assert http.ask("HEAD", URL, b"", page).headers["content-length"] == str(2 * MIB)
    assert http.get(f"{URL}?wait=1ms", {"If-None-Match": written.tag}).status == 304
    assert http.get(f"{KEYS}?format=jsonl&keys_only").json["key_text"] == "a"
    http.send("GET", f"{KEYS}/b?wait=10m", b"", {})
    wait_for_polls(node, 1)
    http.socket.close()
    wait_for_polls(node, 0)


@pytest.mark.parametrize("kind", PROTOCOLS)
def test_shutdown_ends_long_poll_and_tag_survives_restart(site: Site, kind: type) -> None:
    site.start(node := site.node("node"))
    with connected(node, kind) as http:
        known = {"If-None-Match": http.put(URL, b"1").tag}
        http.send("GET", f"{URL}?wait=10m", b"", known)
        wait_for_polls(node, 1)
        node.process.send_signal(signal.SIGTERM)
        assert http.receive().error == (503, "the server is stopping")
    node.restart()
    with connected(node, kind) as http:
        assert http.get(URL, known).status == 304


@pytest.mark.parametrize("kind", PROTOCOLS)
def test_failed_stream_ends_with_error_and_is_visibly_incomplete(site: Site, kind: type) -> None:
    site.start(node := site.node("node"))
    with connected(node, kind) as http, connected(node) as writer:
        for number in range(10):
            writer.put(f"{KEYS}/{number}", b"x" * 2 * MIB)
        http.send("GET", f"{KEYS}?format=jsonl", b"", {})
        wait_until(lambda: scrape(node)("regatta_rest_requests_total", path=LIST, code="200"))
        writer.delete(f"{KEYS}/9")
        assert writer.post("/v1/tables/compact", name="t").status == 200
        with pytest.raises(IncompleteError) as caught:
            http.receive()
    assert caught.value.args[0].splitlines()[-1].startswith(b'{"error":"snapshot expired')


def test_long_poll_ends_when_permission_is_revoked(site: Site) -> None:
    path = files.write_all(site.directory / "acl.yaml")
    site.start(node := site.node("node", f"--api.access-filename={path}"))
    url = "/v1/tables/orders/keys/eu/a"
    reader, writer = {"Authorization": "Bearer reader"}, {"Authorization": "Bearer writer"}
    with connected(node) as polling, connected(node) as http:
        tag = http.put(url, b"1", writer).tag
        # A condition would reveal a key's revision, and whether it exists.
        for condition in ({"If-Match": tag}, {"If-Match": '"x"'}, {"If-None-Match": "*"}):
            status, text = http.put(url, b"2", writer | condition).error
            assert (status, text.endswith("both read and write permission")) == (403, True)
        polling.send("GET", f"{url}?wait=10m", b"", reader | {"If-None-Match": tag})
        wait_for_polls(node, 1)
        files.write(path, {"writer": files.subject(files.GRANTS["writer"], "writer")})
        wait_until(lambda: http.get(url, reader).status == 401)
        http.put(url, b"secret", writer)
        assert polling.receive().status == 401


def test_tags_and_linearizable_reads_work_on_every_node(tmp_path: Path) -> None:
    with cluster(tmp_path) as nodes, ExitStack() as stack:
        all_http = [
            stack.enter_context(connected(node, kind)) for node in nodes for kind in PROTOCOLS
        ]
        tag = all_http[0].put(URL, b"").tag
        for number, writer in enumerate(all_http * 2):
            condition = {"If-Match": tag} if number < len(all_http) else {}
            tag = writer.put(URL, b"%d" % number, condition).tag
            for reader in all_http:
                found = reader.get(f"{URL}?linearizable=true")
                assert (found.body, found.tag) == (b"%d" % number, tag)
        assert all_http[3].get(f"{KEYS}/b?linearizable=1").error == (404, "key not found")


def test_follower_has_same_tags_and_forwards_conditional_writes(site: Site) -> None:
    hub = site.node("hub")
    site.start(hub, edge := site.node("edge", leaders=(hub,)))
    with connected(hub) as at_hub, connected(edge) as at_edge:
        first = at_edge.put(URL, b"1", {"If-None-Match": "*"}).tag
        assert at_hub.get(URL).tag == at_edge.get(URL).tag == first
        at_edge.send("GET", f"{URL}?wait=10m", b"", {"If-None-Match": first})
        wait_for_polls(edge, 1)
        second = at_hub.put(URL, b"2").tag
        assert at_edge.receive().tag == second
        assert at_edge.put(URL, b"3", {"If-Match": first}).status == 412
        assert at_edge.delete(URL, {"If-Match": second}).json["deleted"] == "1"
        assert at_hub.get(URL).status == 404


def test_follower_reads_the_past_and_forwards_rollbacks(site: Site) -> None:
    hub = site.node("hub")
    site.start(hub, edge := site.node("edge", leaders=(hub,)))
    with connected(hub) as at_hub, connected(edge) as at_edge:
        at_edge.put(f"{KEYS}/other", b"")  # the follower's history begins when it has the table
        at = at_edge.put(URL, b"old").headers["regatta-revision"]
        at_edge.put(URL, b"new")
        past = at_edge.get(f"{URL}?at={at}")
        assert (past.body, past.tag) == (b"old", at_hub.get(f"{URL}?at={at}").tag)
        assert at_edge.post("/v1/history/rollback", table_text="t", to_revision=at).status == 200
        assert at_hub.get(URL).body == b"old"


@pytest.mark.parametrize("is_reset", [False, True])
def test_long_poll_at_lagging_follower_never_goes_back(site: Site, is_reset: bool) -> None:
    hub = site.node("hub")
    site.start(hub, edge := site.node("edge", leaders=(hub,)))
    with connected(hub) as at_hub, connected(edge) as at_edge:
        at_edge.put(URL, b"old")
        site.client(edge).hold("t")
        if is_reset:
            at_hub.post("/v1/maintenance/reset", table_text="t")
        known = {"If-None-Match": at_hub.put(URL, b"new").tag}
        status, text = at_edge.get(f"{URL}?wait=1ms", known).error
        assert (status, "another node" in text) == (503, True)
        site.client(edge).release("t")
        wait_until(lambda: at_edge.get(URL).body == b"new")
        assert at_edge.get(f"{URL}?wait=1ms", known).status == 304
