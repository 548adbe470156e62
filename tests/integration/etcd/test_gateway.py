"""The JSON gateway and the health checks, over both versions of HTTP."""

import json
from collections.abc import Iterator
from contextlib import closing

import pytest

from testing.daemon import Daemon
from testing.etcd import Client
from testing.waiting import wait_until
from tests.integration.daemon.scrape import scrape
from tests.integration.etcd.calls import LEASE_NOT_FOUND, LONG_TTL_S, get, grant, under
from tests.integration.etcd.gateway import Protocol, connect, connected, encoded, streaming
from tests.integration.etcd.nodes import EtcdSite
from tests.integration.rest.connections import PROTOCOLS, Connection, Http1


@pytest.fixture(params=PROTOCOLS)
def kind(request: pytest.FixtureRequest) -> Protocol:
    return request.param


@pytest.fixture
def http(shared_daemon: Daemon, kind: Protocol) -> Iterator[Connection]:
    with connected(shared_daemon, kind) as connection:
        yield connection


def test_version_has_three_numbers(http: Connection) -> None:
    versions = http.get("/version").json
    for name in "etcdserver", "etcdcluster":
        assert (3, 5, 13) <= tuple(map(int, versions[name].split("."))) < (4, 0, 0)


def test_health_checks_pass(http: Connection) -> None:
    for path in "/health", "/health?serializable=true":
        response = http.get(path)
        assert (response.status, response.json) == (200, {"health": "true", "reason": ""})
    for path in "/readyz", "/livez":
        response = http.get(path)
        assert (response.status, response.body) == (200, b"ok\n")


@pytest.mark.long
def test_health_checks_fail_without_quorum(site: EtcdSite) -> None:
    nodes = site.cluster()
    site.start(*nodes)
    with connected(nodes[0]) as http:
        wait_until(lambda: http.get("/health").status == 200, "a healthy node")
        for node in nodes[1:]:
            node.kill_9()
        wait_until(lambda: http.get("/readyz").status == 503, "the loss of the quorum")
        response = http.get("/health")
        assert (response.status, response.json["health"]) == (503, "false")
        assert http.get("/livez").status == http.get("/health?serializable=true").status == 200


@pytest.mark.parametrize("version", ["v3", "v3beta"])
def test_responses_have_etcds_form(http: Connection, prefix: bytes, version: str) -> None:
    key, value = encoded(prefix), encoded(b"\xfb\xff")
    put = http.post(f"/{version}/kv/put", key=key, value=value)
    header = put.json["header"]
    assert put.headers["content-type"] == "application/json"
    assert put.json == {"header": header}
    assert sorted(header) == ["cluster_id", "member_id", "raft_term", "revision"]
    assert all(number.isdigit() for number in header.values())
    revisions = dict.fromkeys(("create_revision", "mod_revision"), header["revision"])
    pair = {"key": key, "value": value, "version": "1", **revisions}
    found = http.post(f"/{version}/kv/range", key=key).json
    assert found == {"header": header, "kvs": [pair], "count": "1"}
    deleted = http.post(f"/{version}/kv/deleterange", key=key, prev_kv=True).json
    assert (deleted["deleted"], deleted["prev_kvs"]) == ("1", [pair])
    assert list(http.post(f"/{version}/kv/range", key=key).json) == ["header"]


@pytest.mark.parametrize(
    "fields",
    [
        {"limit": 1, "sort_order": "DESCEND", "keys_only": True},
        {"limit": "1", "sortOrder": 2, "keysOnly": True},
        {"limit": 1, "sort_order": 2, "keys_only": True, "unknown": [1], "revision": None},
    ],
)
def test_requests_have_several_forms(
    etcd: Client, http: Connection, prefix: bytes, fields: dict[str, object]
) -> None:
    grant(etcd, prefix + b"a", prefix + b"b")
    selected = {name: encoded(key) for name, key in under(prefix).items()}
    found = http.post("/v3/kv/range", **selected, **fields).json
    [pair] = found["kvs"]
    assert (pair["key"], found["more"], found["count"]) == (encoded(prefix + b"b"), True, "2")
    assert "value" not in pair


def test_nested_txn(http: Connection, prefix: bytes) -> None:
    key = encoded(prefix)
    txn = {
        "compare": [{"key": key, "target": "CREATE", "create_revision": 0}],
        "success": [{"request_txn": {"success": [{"request_put": {"key": key}}]}}],
        "failure": [{"requestRange": {"key": key}}],
    }
    first, second = (http.post("/v3/kv/txn", **txn).json for _ in range(2))
    assert first["succeeded"] is True
    assert list(first["responses"][0]["response_txn"]["responses"][0]) == ["response_put"]
    assert "succeeded" not in second
    assert second["responses"][0]["response_range"]["count"] == "1"


@pytest.mark.parametrize("path", ["/v3/lease", "/v3/kv/lease"])
def test_leases(etcd: Client, http: Connection, prefix: bytes, path: str) -> None:
    granted = http.post("/v3/lease/grant", TTL=LONG_TTL_S).json
    lease = granted["ID"]
    assert granted["TTL"] == str(LONG_TTL_S)
    http.post("/v3/kv/put", key=encoded(prefix), lease=int(lease))
    found = http.post(f"{path}/timetolive", ID=lease, keys=True).json
    assert (found["grantedTTL"], found["keys"]) == (str(LONG_TTL_S), [encoded(prefix)])
    assert {"ID": lease} in http.post(f"{path}/leases").json["leases"]
    assert http.post(f"{path}/revoke", ID=lease).status == 200
    assert get(etcd, prefix) is None


def test_renewals_end_after_their_responses(
    shared_daemon: Daemon, etcd: Client, kind: Protocol
) -> None:
    lease = str(grant(etcd))
    requests = {"ID": lease}, {"ID": 404}
    with streaming(shared_daemon, kind, "/v3/lease/keepalive", *requests) as lines:
        results = [(line["result"]["ID"], line["result"].get("TTL")) for line in lines]
    assert results == [(lease, str(LONG_TTL_S)), ("404", None)]


def test_watch_continues_after_its_body(
    shared_daemon: Daemon, etcd: Client, kind: Protocol, prefix: bytes
) -> None:
    a, b = prefix + b"a", prefix + b"b"
    requests = [{"create_request": {"key": encoded(key), "prev_kv": True}} for key in (a, b)]
    with streaming(shared_daemon, kind, "/v3/watch", *requests) as lines:
        results = (line["result"] for line in lines)
        created = [next(results), next(results)]
        assert [(one["created"], one.get("watch_id")) for one in created] == [(1, None), (1, "1")]
        etcd.put(key=b, value=b"1")
        [put] = next(results)["events"]
        assert (list(put), put["kv"]["value"]) == (["kv"], encoded(b"1"))
        revision = str(etcd.delete_range(key=b).header.revision)
        deleted = {"key": encoded(b), "mod_revision": revision}
        assert next(results)["events"] == [{"type": "DELETE", "kv": deleted, "prev_kv": put["kv"]}]


@pytest.mark.long
def test_watch_ends_with_its_connection(shared_daemon: Daemon, kind: Protocol) -> None:
    request = {"create_request": {"key": encoded(b"key")}}
    with streaming(shared_daemon, kind, "/v3/watch", request) as lines:
        assert next(lines)["result"]["created"]
        assert scrape(shared_daemon)("regatta_watchers") > 0
    wait_until(lambda: scrape(shared_daemon)("regatta_watchers") == 0, "the end of the watch")


def test_each_message_of_a_stream_is_one_chunk(
    shared_daemon: Daemon, etcd: Client, prefix: bytes
) -> None:
    """etcd3gw parses each chunk as a message."""
    revision = etcd.put(key=prefix, value=bytes(100_000)).header.revision
    request = {"create_request": {"key": encoded(prefix), "start_revision": revision}}
    with closing(connect(shared_daemon, Http1)) as opened, opened.makefile("rb") as received:
        Http1(opened).send("POST", "/v3/watch", json.dumps(request).encode(), {})
        assert b"chunked" in b"".join(iter(received.readline, b"\r\n"))
        for field in "created", "events":
            chunk = received.read(int(received.readline(), 16) + 2)
            assert field in json.loads(chunk)["result"]


def test_members_and_status_need_no_body(http: Connection) -> None:
    [member] = http.ask("POST", "/v3/cluster/member/list").json["members"]
    assert http.post("/v3/maintenance/status").json["leader"] == member["ID"]
    assert member["clientURLs"]


def test_lock_and_election(etcd: Client, http: Connection, prefix: bytes) -> None:
    name, lease = encoded(prefix), grant(etcd)
    key = http.post("/v3/lock/lock", name=name, lease=lease).json["key"]
    assert http.post("/v3/lock/unlock", key=key).status == 200
    won = http.post("/v3/election/campaign", name=name, lease=lease, value=encoded(b"1")).json
    assert http.post("/v3/election/leader", name=name).json["kv"]["value"] == encoded(b"1")
    assert http.post("/v3/election/resign", leader=won["leader"]).status == 200
    assert etcd.range(**under(prefix)).count == 0


def test_waiter_leaves_lock_queue_with_its_connection(
    shared_daemon: Daemon, etcd: Client, kind: Protocol, prefix: bytes
) -> None:
    grant(etcd, prefix + b"/holder")
    body = json.dumps({"name": encoded(prefix), "lease": grant(etcd)}).encode()
    with connected(shared_daemon, kind) as http:
        http.send("POST", "/v3/lock/lock", body, {})
        wait_until(lambda: etcd.range(**under(prefix)).count == 2, "the waiter")
    wait_until(lambda: etcd.range(**under(prefix)).count == 1, "the waiter to leave")


@pytest.mark.parametrize(
    ("path", "fields", "status", "code", "message"),
    [
        ("kv/put", {}, 400, 3, "etcdserver: key is not provided"),
        ("kv/put", {"key": "YQ==", "lease": 404}, 404, 5, LEASE_NOT_FOUND[1]),
        ("kv/range", {"key": "YQ==", "revision": 2**62}, 400, 11, "is a future revision"),
        ("auth/authenticate", {"name": "root"}, 400, 9, "authentication is not enabled"),
        ("auth/user/add", {}, 501, 12, "ACL file"),
        ("maintenance/hash", {}, 501, 12, "regatta hash"),
        ("kv/nothing", {}, 404, 5, "Not Found"),
    ],
)
def test_errors_have_status_code_and_message(
    http: Connection, path: str, fields: dict[str, object], status: int, code: int, message: str
) -> None:
    response = http.post(f"/v3/{path}", **fields)
    assert (response.status, response.json["code"]) == (status, code)
    assert message in response.json["message"]


@pytest.mark.parametrize("path", ["kv/range", "watch"])
def test_malformed_bodies_are_rejected(http: Connection, path: str) -> None:
    fields = b'{"key": "!"}', b'{"key": 1}', b'{"key": "YQ==", "watch_id": "x", "limit": "x"}'
    wrapped = b'{"create_request": %b}' if path == "watch" else b"%b"
    for body in b"{", b"[]", b"1", b"\xff", b"[" * 5000, *(wrapped % field for field in fields):
        response = http.ask("POST", f"/v3/{path}", body)
        assert (response.status, response.json["code"]) == (400, 3), body[:50]


def test_other_methods_and_paths_are_rejected(http: Connection) -> None:
    assert http.get("/v3/kv/range").status == 405
    assert http.get("/v2/keys").status == http.get("/").status == 404


@pytest.mark.long
def test_long_response_is_complete(etcd: Client, http: Connection, prefix: bytes) -> None:
    pairs = {b"%b%02d" % (prefix, number): bytes([number]) * 300_000 for number in range(20)}
    for key, value in pairs.items():
        etcd.put(key=key, value=value)
    selected = {name: encoded(key) for name, key in under(prefix).items()}
    expected = [(encoded(key), encoded(value)) for key, value in pairs.items()]
    for limit in 0, 19:
        found = http.post("/v3/kv/range", **selected, limit=limit).json
        assert [(one["key"], one["value"]) for one in found["kvs"]] == expected[: limit or None]
        assert (found["count"], found.get("more", False)) == ("20", limit > 0)
        assert found["header"]["revision"]
