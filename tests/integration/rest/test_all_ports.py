"""Half-close, Date and Vary on every port, in the node and in reader processes."""

import json
import time
from base64 import b64encode
from collections.abc import Iterator
from email.utils import parsedate_to_datetime
from typing import NamedTuple

import pytest

from regatta.base.errors import Code
from regatta.base.limits import MIB
from regatta_client import Client
from testing.daemon import Certificate, Daemon, free_port
from testing.h1peer import parse_responses, request
from testing.h2peer import Response, frame, http_headers, request_headers
from testing.half_close import Ending, HalfClosed, Http2Requests
from testing.hostile_http2 import Endpoint
from testing.waiting import wait_until
from tests.integration.rest.connections import PROTOCOLS, Http1

pytestmark = pytest.mark.long

KEYS = "/v1/tables/t/keys"
VALUE = b"v" * MIB
TABLE = b"\x0a\x01t"  # the first field of a request
HALF_CLOSED = b"the client has closed its side of the connection"
TLS_ENDINGS = [ending for ending in Ending if ending is not Ending.PLAIN]


class Ports(NamedTuple):
    api: int
    etcd: int
    replication: int
    admin: int


@pytest.fixture(scope="module", params=[0, 1], ids=["node", "reader"])
def ports(
    request: pytest.FixtureRequest,
    tmp_path_factory: pytest.TempPathFactory,
    certificate: Certificate,
) -> Iterator[Ports]:
    node = Daemon(tmp_path_factory.mktemp("node"), certificate)
    found = Ports(node.port, free_port(), free_port(), node.rest_port)
    node.flags = (
        f"--api.workers={request.param}",
        f"--etcd.address=127.0.0.1:{found.etcd}",
        f"--rest.address=https://127.0.0.1:{found.admin}",
        f"--replication.address=https://127.0.0.1:{found.replication}",
        f"--replication.cert-filename={certificate.certificate_path}",
        f"--replication.key-filename={certificate.key_path}",
    )
    with node, Client(f"localhost:{node.port}", ca=certificate.certificate_path) as client:
        for number in range(6):
            client.table("t").put(f"large/{number}", VALUE)
        client.table("t").put("small", "1")
        yield found


def over_http1(port: int, ending: Ending, *requests: tuple[str, str, bytes]) -> list[bytes]:
    data = b"".join(request(verb.encode(), url.encode(), body=body) for verb, url, body in requests)
    responses = parse_responses(HalfClosed(port, ending, data).read_all())
    assert [response.status for response in responses] == [200] * len(requests)
    return [result.body for result in responses]


def over_http2(port: int, ending: Ending, *requests: tuple[str, str, bytes]) -> list[bytes]:
    sent = Http2Requests(
        *((http_headers(verb.encode(), url.encode()), body) for verb, url, body in requests)
    )
    responses = sent.responses(HalfClosed(port, ending, sent.data).read_all())
    assert {(response.headers[b":status"], response.closed) for response in responses} == {
        (b"200", True)
    }
    return [bytes(result.body) for result in responses]


@pytest.mark.parametrize("ending", TLS_ENDINGS)
@pytest.mark.parametrize("ask", [over_http1, over_http2])
def test_rest_responds_after_half_close(ports: Ports, ending: Ending, ask) -> None:
    put, value, lines = ask(
        ports.api,
        ending,
        ("PUT", f"{KEYS}/written", b"new"),
        ("GET", f"{KEYS}/large/0", b""),
        ("GET", f"{KEYS}?prefix=large/&format=jsonl", b""),
    )
    assert (b"revision" in put, value == VALUE, lines.count(VALUE)) == (True, True, 6)
    (put,) = ask(ports.etcd, ending, ("POST", "/v3/kv/put", b'{"key":"YQ=="}'))
    assert "revision" in json.loads(put)["header"]


@pytest.mark.parametrize("ending", TLS_ENDINGS)
@pytest.mark.parametrize("port", ["api", "etcd", "replication"])
def test_grpc_responds_after_half_close(ports: Ports, ending: Ending, port: str) -> None:
    sent = Http2Requests((request_headers(b"/grpc.health.v1.Health/Check"), frame(b"")))
    (response,) = sent.responses(HalfClosed(getattr(ports, port), ending, sent.data).read_all())
    assert (response.status, response.messages) == (0, [b"\x08\x01"])


def call(port: int, path: str, message: bytes = b"") -> Response:
    sent = Http2Requests((request_headers(path.encode()), frame(message)))
    (response,) = sent.responses(HalfClosed(port, Ending.FIN, sent.data).read_all())
    return response


@pytest.mark.parametrize(
    ("port", "path", "message"),
    [
        ("api", "/maintenance.v1.Maintenance/Backup", TABLE),
        ("replication", "/replication.v1.Snapshot/Stream", TABLE),
        ("etcd", "/etcdserverpb.Maintenance/Snapshot", b""),
        ("etcd", "/etcdserverpb.Lease/LeaseKeepAlive", b"\x08\x05"),
    ],
)
def test_finite_stream_is_complete_after_half_close(
    ports: Ports, port: str, path: str, message: bytes
) -> None:
    response = call(getattr(ports, port), path, message)
    assert (response.status, bool(response.messages)) == (0, True)


@pytest.mark.parametrize(
    ("port", "path", "message"),
    [
        ("api", "/grpc.health.v1.Health/Watch", b""),
        ("api", "/regatta.v1.Watch/Watch", TABLE + b"\x12\x01a"),
        ("etcd", "/etcdserverpb.Watch/Watch", b"\x0a\x03\x0a\x01w"),
        ("etcd", "/v3electionpb.Election/Observe", b"\x0a\x01w"),
    ],
)
def test_watch_ends_after_half_close(ports: Ports, port: str, path: str, message: bytes) -> None:
    response = call(getattr(ports, port), path, message)
    assert not response.closed or response.status == Code.FAILED_PRECONDITION


@pytest.mark.parametrize("url", [f"{KEYS}/missing?wait=10m", "/v1/watch?table_text=t&key_text=a"])
def test_rest_wait_ends_after_half_close(ports: Ports, url: str) -> None:
    sent = Http2Requests((http_headers(b"GET", url.encode()), b""))
    (response,) = sent.responses(HalfClosed(ports.api, Ending.FIN, sent.data).read_all())
    assert HALF_CLOSED in response.body


@pytest.mark.parametrize("route", ["lock/lock", "election/campaign"])
@pytest.mark.parametrize("protocol", ["http/1.1", "h2"])
@pytest.mark.parametrize("is_queued", [False, True], ids=["at-once", "queued"])
def test_half_close_gets_a_free_lock_but_leaves_a_queue(
    ports: Ports, route: str, protocol: str, is_queued: bool
) -> None:
    name = f"{route}-{protocol}-{is_queued}".encode()
    url, body = f"/v3/{route}", json.dumps({"name": b64encode(name).decode()}).encode()
    queue = {"key": b64encode(name + b"/").decode(), "range_end": b64encode(name + b"0").decode()}

    def queue_length() -> int:
        asked = "POST", "/v3/kv/range", json.dumps(queue).encode()
        return int(json.loads(over_http1(ports.etcd, Ending.FIN, asked)[0]).get("count", 0))

    (over_http2 if protocol == "h2" else over_http1)(ports.etcd, Ending.FIN, ("POST", url, body))
    data = request(b"POST", url.encode(), body=body)
    if protocol == "h2":
        data = Http2Requests((http_headers(b"POST", url.encode()), body)).data
    waiter = HalfClosed(
        ports.etcd,
        Ending.FIN,
        data,
        before_closing=lambda: wait_until(lambda: not is_queued or queue_length() == 2),
    )
    assert HALF_CLOSED in waiter.read_all()
    wait_until(lambda: queue_length() == 1, "the waiter to leave the queue")


def lock_request(name: bytes) -> bytes:
    body = json.dumps({"name": b64encode(name).decode()}).encode()
    return request(b"POST", b"/v3/lock/lock", body=body)


def test_waiter_leaves_although_pipelined_requests_have_paused_reading(ports: Ports) -> None:
    def has_waiter() -> bool:
        queue = {"key": b64encode(b"paused/").decode(), "range_end": b64encode(b"paused0").decode()}
        asked = "POST", "/v3/kv/range", json.dumps(queue).encode()
        return int(json.loads(over_http1(ports.etcd, Ending.FIN, asked)[0])["count"]) == 2

    HalfClosed(ports.etcd, Ending.FIN, lock_request(b"paused")).read_all()
    large = request(b"POST", b"/v3/kv/range", body=b'{"key": "YQ=="}'.ljust(70_000))
    data = lock_request(b"paused") + large
    waiter = HalfClosed(ports.etcd, Ending.FIN, data, lambda: wait_until(has_waiter))
    refused, served = parse_responses(waiter.read_all())
    assert (HALF_CLOSED in refused.body, served.status) == (True, 200)
    wait_until(lambda: not has_waiter(), "the waiter to leave the queue")


def test_free_lock_is_granted_long_after_half_close(ports: Ports) -> None:
    poll = request(b"POST", b"/v3/election/observe", body=b'{"name": "bm9ib2R5"}')
    received = HalfClosed(ports.etcd, Ending.FIN, poll + lock_request(b"late")).read_all()
    ended, granted = parse_responses(received)
    assert (HALF_CLOSED in ended.body, granted.status) == (True, 200)


@pytest.mark.parametrize("ending", TLS_ENDINGS)
def test_admin_port_responds_after_half_close(ports: Ports, ending: Ending) -> None:
    assert b"regatta_watchers" in over_http1(ports.admin, ending, ("GET", "/metrics", b""))[0]
    assert HalfClosed(ports.admin, ending, b"GET /metrics HTTP/1.1\r\n").read_all() == b""


@pytest.mark.parametrize("kind", PROTOCOLS)
@pytest.mark.parametrize(
    ("port", "method", "url", "headers", "vary"),
    [
        ("api", "GET", f"{KEYS}/small", {}, ["Origin"]),
        ("api", "GET", f"{KEYS}/large/0", {}, ["Origin"]),
        ("api", "GET", f"{KEYS}/missing", {}, ["Origin"]),
        ("api", "PUT", f"{KEYS}/written", {"If-Match": "*"}, ["Origin"]),
        ("api", "GET", f"{KEYS}?prefix=small", {}, ["Origin, Accept"]),
        (
            "api",
            "GET",
            f"{KEYS}?prefix=small",
            {"Accept": "application/x-ndjson"},
            ["Origin, Accept"],
        ),
        ("api", "GET", f"{KEYS}?limit=wrong", {}, ["Origin, Accept"]),
        ("api", "POST", "/v1/kv/range", {}, []),
        ("api", "POST", "/v1/kv/range", {"Expect": "200-ok"}, []),
        ("api", "GET", "/unknown", {}, []),
        ("etcd", "GET", "/version", {}, []),
        ("etcd", "GET", "/metrics", {}, ["Accept"]),
        ("replication", "GET", "/", {}, []),
        ("admin", "GET", "/metrics", {}, ["Accept, Accept-Encoding"]),
    ],
)
def test_response_has_one_date_and_names_what_it_varies_by(
    ports: Ports, certificate: Certificate, kind: type, port, method, url, headers, vary
) -> None:
    kind = Http1 if port == "admin" else kind
    endpoint, begun_s = Endpoint(getattr(ports, port), certificate.certificate_path), time.time()
    with endpoint.connect(kind.protocol) as opened:
        pairs = kind(opened).ask(method, url, b"", headers).pairs
    (date,) = (value for name, value in pairs if name == "date")
    assert begun_s - 2 <= parsedate_to_datetime(date).timestamp() <= time.time()
    assert [value for name, value in pairs if name == "vary"] == vary


def test_hint_for_plain_http_has_a_date(ports: Ports) -> None:
    response = HalfClosed(ports.api, Ending.PLAIN, request()).read_all()
    assert response.startswith(b"HTTP/1.1 400 ")
    assert response.count(b" GMT\r\n") == 1
