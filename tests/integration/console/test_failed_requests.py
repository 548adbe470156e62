"""A stream or a wait that its client closes is not counted as a failed request."""

import http.client
import json
import ssl
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from pathlib import Path

import grpc
import pytest

from regatta.base.errors import Code
from regatta.etcd.pb.lock_pb2 import LockRequest
from regatta.pb.regatta_pb2 import PutRequest
from testing.daemon import KV, Certificate, Daemon
from testing.etcd import add_etcd_port, etcd_address, etcd_client
from testing.h2peer import frame, request_headers
from testing.half_close import Ending, HalfClosed, Http2Requests
from testing.waiting import TIMEOUT_S, wait_until
from tests.integration.cli.watching import client_of
from tests.integration.console.requests import ask, b64
from tests.integration.daemon.scrape import scrape_one
from tests.integration.replication.clusters import sites, wait_until_followed

pytestmark = pytest.mark.long
LOCK = "v3lockpb.Lock/Lock"
GET_KEY = "GET /v1/tables/{table}/keys/{key}"


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory, certificate: Certificate) -> Iterator[Daemon]:
    """A node with an etcd port, and the key `k` in the table `t`."""
    with add_etcd_port(Daemon(tmp_path_factory.mktemp("node"), certificate)) as node:
        with client_of(node) as client:
            client.table("t").put("k", "v")
        yield node


def counts_of(node: Daemon, name: str) -> tuple[int, int]:
    """Return the numbers of all and of failed requests that Overview shows for a method or path."""
    calls = ask(node, "overview").fields["calls"]["start"]["calls"]
    found = ((call["count"], call["failed_count"]) for call in calls if call["name"] == name)
    return next(found, (0, 0))


@contextmanager
def counted(node: Daemon, name: str, *, failed_count: int) -> Iterator[None]:
    """Check that one request ends after the block has begun, and whether it has failed."""
    all_before, failed_before = counts_of(node, name)
    yield
    wait_until(lambda: counts_of(node, name)[0] > all_before, f"the end of {name}")
    assert counts_of(node, name) == (all_before + 1, failed_before + failed_count)


def connect(node: Daemon) -> http.client.HTTPSConnection:
    """Return an HTTP/1.1 connection to the API port."""
    context = ssl.create_default_context(cafile=node.certificate.certificate_path)
    return http.client.HTTPSConnection("localhost", node.port, timeout=TIMEOUT_S, context=context)


def close_mirror(node: Daemon) -> None:
    with client_of(node) as client, client.table("t").mirror() as mirror:
        assert mirror["k"] == b"v"


def close_health_watch(node: Daemon) -> None:
    with node.channel() as channel:
        responses = channel.unary_stream("/grpc.health.v1.Health/Watch")(b"")
        next(responses)


def close_events(node: Daemon) -> None:
    with closing(connect(node)) as connection:
        connection.request("GET", "/v1/watch?table_text=t")
        assert connection.getresponse().status == 200


def close_etcd_watch(node: Daemon) -> None:
    with etcd_client(node) as client, client.watch() as stream:
        stream.create(key=b"k")
        assert stream.receive().created


def close_keep_alive(node: Daemon) -> None:
    with etcd_client(node) as client, client.lease_keep_alive() as stream:
        assert stream.renew(client.lease_grant(TTL=3600).ID).TTL


def close_gateway_watch(node: Daemon) -> None:
    with closing(http.client.HTTPConnection(etcd_address(node), timeout=TIMEOUT_S)) as connection:
        connection.request("POST", "/v3/watch", json.dumps({"create_request": {"key": b64(b"k")}}))
        assert connection.getresponse().status == 200


@pytest.mark.parametrize(
    ("name", "close"),
    [
        ("regatta.v1.Watch/Watch", close_mirror),
        ("grpc.health.v1.Health/Watch", close_health_watch),
        ("/v1/watch", close_events),
        ("etcdserverpb.Watch/Watch", close_etcd_watch),
        ("etcdserverpb.Watch/Watch", close_gateway_watch),
        ("etcdserverpb.Lease/LeaseKeepAlive", close_keep_alive),
    ],
)
def test_closed_stream_has_not_failed(
    node: Daemon, name: str, close: Callable[[Daemon], None]
) -> None:
    with counted(node, name, failed_count=0):
        close(node)


def test_closed_long_poll_has_not_failed(node: Daemon) -> None:
    def wait_for_watchers(count: int) -> None:
        wait_until(lambda: scrape_one(node, "regatta_watchers") == count, f"{count} watchers")

    _, failed_before = counts_of(node, GET_KEY)
    wait_for_watchers(0)
    with closing(connect(node)) as connection:
        connection.request("GET", "/v1/tables/t/keys/missing?wait=10m")
        wait_for_watchers(1)
    wait_for_watchers(0)
    assert counts_of(node, GET_KEY)[1] == failed_before


def test_waiter_that_leaves_a_lock_has_not_failed(node: Daemon) -> None:
    with etcd_client(node) as client:
        first, second, third = (
            LockRequest(name=b"lock", lease=client.lease_grant(TTL=3600).ID).SerializeToString()
            for _ in range(3)
        )

        def wait_for_queue(count: int) -> None:
            keys = {"key": b"lock/", "range_end": b"lock0"}
            wait_until(lambda: client.range(**keys).count == count, f"{count} keys of the lock")

        lock = client.channel.unary_unary(f"/{LOCK}")
        lock(first)
        with counted(node, LOCK, failed_count=0):
            waiting = lock.future(second)
            wait_for_queue(2)
            waiting.cancel()
        wait_for_queue(1)
        # The node cannot tell a client that has exited from one that has only closed its side.
        sent = Http2Requests((request_headers(f"/{LOCK}".encode()), frame(third)))
        port = int(etcd_address(node).rpartition(":")[2])
        with counted(node, LOCK, failed_count=0):
            waiter = HalfClosed(port, Ending.PLAIN, sent.data, lambda: wait_for_queue(2))
            (response,) = sent.responses(waiter.read_all())
        assert response.status == Code.FAILED_PRECONDITION


def test_follower_that_stops_has_not_failed(tmp_path: Path, certificate: Certificate) -> None:
    name = "regatta.following.v1.Leader/Follow"
    for site in sites(tmp_path, certificate):
        site.start(leader := site.node("leader"))
        site.client(leader).table("t").put("k", "v")
        site.start(follower := site.node("follower", leaders=(leader,)))
        wait_until_followed(site.client(follower), "t")
        with counted(leader, name, failed_count=0):
            follower.stop()
        assert counts_of(leader, name)[1] == 0


def test_rejected_requests_have_failed(node: Daemon) -> None:
    with node.channel() as channel:
        with counted(node, "regatta.v1.KV/Put", failed_count=1), pytest.raises(grpc.RpcError):
            KV(channel).put(PutRequest(table=b"t"))
        with counted(node, "regatta.v1.Watch/Watch", failed_count=1), pytest.raises(grpc.RpcError):
            next(channel.unary_stream("/regatta.v1.Watch/Watch")(b""))
    with counted(node, GET_KEY, failed_count=1), closing(connect(node)) as connection:
        connection.request("GET", "/v1/tables/t/keys/k?wait=never")
        assert connection.getresponse().status == 400
