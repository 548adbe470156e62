"""Reader processes serve the reads of the etcd port, and forward all other calls."""

import os
import signal
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import grpc
import pytest

from testing.daemon import Certificate
from testing.etcd import Client, add_etcd_port, etcd_client
from testing.nodes import running
from testing.waiting import wait_until
from tests.integration.auth import files
from tests.integration.daemon.scrape import scrape
from tests.integration.etcd.calls import (
    changes,
    get,
    next_events,
    once_available,
    refusal,
    under,
    watching,
)
from tests.integration.etcd.gateway import Protocol, check_open_body, connect
from tests.integration.etcd.nodes import EtcdSite, command
from tests.integration.etcd.situations import (
    empty_store,
    reader_client,
    reader_sockets,
    wait_for_readers,
)
from tests.integration.replication.clusters import standing_still
from tests.integration.rest.connections import PROTOCOLS, Http1
from tests.integration.workers.processes import Node

pytestmark = pytest.mark.long


@pytest.fixture
def node(tmp_path: Path) -> Iterator[Node]:
    with empty_store(tmp_path, "readers") as made:
        yield made


@pytest.fixture
def reader(node: Node) -> Iterator[Client]:
    with reader_client(node)[0] as client:
        yield client


def reader_socket(node: Node, kind: Protocol):
    """Return a connection that a reader process has."""
    while True:
        opened = connect(node, kind)
        address = f"0100007F:{opened.getsockname()[1]:04X}"
        with etcd_client(node) as client:
            client.status()  # gives a process the time to accept it
        if address in reader_sockets(node):
            return opened
        opened.close()


@pytest.mark.smoke
def test_reads_need_no_node_and_are_counted(node: Node, reader: Client) -> None:
    written = reader.put(key=b"a", value=b"1").header
    with standing_still(node):
        response = reader.range(key=b"a")
    assert (response.header, response.kvs[0].value) == (written, b"1")
    labels = {"grpc_type": "unary", "grpc_service": "etcdserverpb.KV", "grpc_method": "Range"}
    assert scrape(node)("grpc_server_started_total", **labels) == 1


def test_table_that_is_created_again_or_restored_is_served(node: Node, reader: Client) -> None:
    first = reader.put(key=b"a", value=b"1").header
    command(node, "backup", node.directory / "backup")
    command(node, "tables", "delete", "etcd", "--yes")
    assert refusal(reader.range, key=b"a")[0] == "UNAVAILABLE"
    command(node, "restore", node.directory / "backup")
    header = once_available(reader.put, key=b"b").header
    assert header.cluster_id != first.cluster_id
    with standing_still(node):
        assert (reader.range(key=b"a").header, get(reader, b"a").value) == (header, b"1")


def test_errors_are_those_of_the_node(node: Node, reader: Client) -> None:
    assert refusal(reader.range) == ("INVALID_ARGUMENT", "etcdserver: key is not provided")
    with pytest.raises(grpc.RpcError, match="regatta hash"):
        reader.channel.unary_unary("/etcdserverpb.Maintenance/Hash")(b"")
    with closing(reader_socket(node, Http1)) as opened:
        http = Http1(opened)
        assert "WebSockets" in http.get("/v3/watch", {"Upgrade": "websocket"}).json["message"]
        assert http.ask("POST", "/v3/watch", b"[]").status == 400
        assert b"etcd_server_has_leader 1" in http.get("/metrics").body


@pytest.mark.parametrize("kind", PROTOCOLS)
def test_open_body_is_forwarded(node: Node, reader: Client, kind: Protocol) -> None:
    with closing(reader_socket(node, kind)) as opened:
        check_open_body(opened, kind, reader, b"key")


def test_watch_ends_as_unavailable_when_its_process_dies(node: Node) -> None:
    client, pid = reader_client(node)
    with client, watching(client, **under(b"k")) as stream:
        revision = client.put(key=b"k1", value=b"1").header.revision
        assert changes(next_events(stream)) == [(b"k1", b"1")]
        os.kill(pid, signal.SIGKILL)
        assert refusal(stream.receive)[0] == "UNAVAILABLE"
        assert once_available(client.range, key=b"k1").header.revision == revision
    wait_until(lambda: not scrape(node)("regatta_watchers"), "the end of the watch")


def test_watch_ends_as_unavailable_when_the_node_stops(node: Node, reader: Client) -> None:
    with watching(reader, key=b"k") as stream:
        assert node.stop() == 0
        assert refusal(stream.receive) == ("UNAVAILABLE", "etcdserver: server stopped")


def test_permissions_apply(tmp_path: Path, certificate: Certificate) -> None:
    grants = [{"rights": ["read", "write"], "table": "etcd", "key-prefix": "app/"}]
    access = files.write(tmp_path / "access.yaml", {"app": files.subject(grants, "pässword")})
    flags = "--api.workers=2", f"--api.access-filename={access}"
    with running([node := add_etcd_port(Node(tmp_path, certificate, *flags), tls=True)]):
        wait_for_readers(node)
        with reader_client(node)[0] as client:
            assert refusal(client.range, key=b"app/a")[1] == "etcdserver: user name is empty"
            client.metadata = [
                ("token", client.authenticate(name="app", password="pässword").token)
            ]
            client.put(key=b"app/a", value=b"1")
            assert refusal(client.range, key=b"other")[0] == "PERMISSION_DENIED"
            with standing_still(node):
                assert get(client, b"app/a").value == b"1"


def test_reads_in_a_cluster_are_linearizable(site: EtcdSite) -> None:
    nodes = site.cluster("--api.workers=1")
    for other in nodes:
        other.__class__ = Node
    site.start(*nodes)
    for one in nodes:
        wait_for_readers(one)
    readers = [site.stack.enter_context(reader_client(other)[0]) for other in nodes]
    for number in range(300):
        value = b"%d" % number
        once_available(readers[number % 3].put, key=b"a", value=value)
        assert [get(other, b"a").value for other in readers] == [value] * 3
    nodes[1].kill_9(), nodes[2].kill_9()
    assert refusal(readers[0].range, key=b"a")[0] == "UNAVAILABLE"
    assert get(readers[0], b"a", serializable=True).value == b"299"
