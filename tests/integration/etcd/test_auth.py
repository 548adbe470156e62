"""Tokens, client certificates and permissions on the etcd port, and its TLS."""

from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import grpc
import pytest

from regatta.etcd.pb import lock_pb2
from regatta.etcd.pb.rpc_pb2 import Compare, DeleteRangeRequest, RangeRequest, RequestOp, TxnRequest
from testing.authority import Authority, Identified, credentials
from testing.daemon import Daemon, unary
from testing.etcd import Client, add_etcd_port, etcd_address, etcd_client, etcd_daemon
from testing.waiting import TIMEOUT_S
from tests.integration.auth import files
from tests.integration.auth.files import subject
from tests.integration.etcd.calls import (
    EVERYTHING,
    LONG_TTL_S,
    changes,
    get,
    grant,
    next_events,
    once_available,
    op_put,
    refusal,
    under,
    watching,
)
from tests.integration.etcd.gateway import Protocol, connected, encoded, streaming
from tests.integration.etcd.nodes import TABLE, EtcdSite
from tests.integration.rest.connections import PROTOCOLS

DENIED = "PERMISSION_DENIED", "etcdserver: permission denied"
NO_USER = "INVALID_ARGUMENT", "etcdserver: user name is empty"
INVALID_TOKEN = "UNAUTHENTICATED", "etcdserver: invalid auth token"
WATCH_DENIED = "rpc error: code = PermissionDenied desc = etcdserver: permission denied"

ALL = [{"rights": ["read", "write", "admin"]}]


def on(key_prefix: str, *permissions: str) -> dict[str, object]:
    return {"rights": list(permissions), "table": TABLE, "key-prefix": key_prefix}


GRANTS: dict[str, list[Any]] = {
    "root": ALL,
    "app": [on("app/", "read", "write"), on("shared/", "read"), on("inbox/", "write")],
    "reader": [on("app/", "read")],
    "stranger": [{"rights": ["read", "write"], "table": "other"}],
}
SUBJECTS = {name: subject(grants, f"{name}-token") for name, grants in GRANTS.items()}

Login = Callable[[str], Client]


def token_of(name: str) -> list[tuple[str, str]]:
    return [("token", f"{name}-token")]


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Daemon]:
    """A node with an ACL file, whose etcd port has TLS."""
    directory = tmp_path_factory.mktemp("auth")
    access = files.write(directory / "access.yaml", SUBJECTS)
    with etcd_daemon(directory, f"--api.access-filename={access}", tls=True) as made:
        yield made


@pytest.fixture
def login(site: EtcdSite, node: Daemon) -> Login:
    return lambda name: site.etcd(node, token_of(name))


def test_authenticate_returns_token_that_works(site: EtcdSite, node: Daemon) -> None:
    token = site.etcd(node).authenticate(name="app", password="app-token").token
    for metadata in (
        ("token", token),
        ("authorization", token),
        ("authorization", f"Bearer {token}"),
    ):
        client = site.etcd(node, [metadata])
        client.put(key=b"app/key", value=b"1")
        assert get(client, b"app/key").value == b"1"
        assert client.auth_status().enabled


@pytest.mark.parametrize(
    ("name", "password"), [("app", "wrong"), ("app", ""), ("root", "app-token"), ("", "app-token")]
)
def test_authenticate_rejects_wrong_password(
    site: EtcdSite, node: Daemon, name: str, password: str
) -> None:
    assert refusal(site.etcd(node).authenticate, name=name, password=password) == (
        "INVALID_ARGUMENT",
        "etcdserver: authentication failed, invalid user ID or password",
    )


def test_authenticate_fails_without_acl_file(etcd: Client) -> None:
    expected = "FAILED_PRECONDITION", "etcdserver: authentication is not enabled"
    assert refusal(etcd.authenticate, name="root", password="any") == expected
    assert not etcd.auth_status().enabled


@pytest.mark.parametrize(
    ("name", "expected"), [("", NO_USER), ("unknown", INVALID_TOKEN), ("stranger", DENIED)]
)
def test_clients_without_permissions_are_rejected(
    site: EtcdSite, node: Daemon, login: Login, name: str, expected: tuple[str, str]
) -> None:
    lease = grant(login("root"))
    client = site.etcd(node, token_of(name) if name else ())
    for call in client.range, client.put, client.delete_range:
        assert refusal(call, key=b"app/key") == expected
    for call in client.lease_grant, client.lease_revoke, client.lease_time_to_live:
        assert refusal(call, ID=lease) == expected
    for call in client.txn, client.compact, client.lease_leases, client.member_list, client.status:
        assert refusal(call) == expected
    assert refusal(list, client.range_stream(key=b"app/key")) == expected
    with client.lease_keep_alive() as renewals:
        assert refusal(renewals.renew, lease) == expected
    with client.watch() as stream:
        stream.create(key=b"app/key")
        response = stream.receive()
    assert (response.created, response.canceled, response.watch_id) == (True, True, -1)
    assert response.cancel_reason.endswith(f" desc = {expected[1]}")


def test_token_applies_to_one_call_not_to_the_connection(login: Login) -> None:
    client = login("root")
    client.put(key=b"secret")
    client.range(key=b"secret")
    for metadata, expected in ((), NO_USER), (token_of("app"), DENIED):
        client.metadata = metadata
        assert refusal(client.range, key=b"secret") == expected
        assert refusal(client.put, key=b"secret") == expected


def test_permissions_apply_by_prefix(login: Login) -> None:
    app = login("app")
    app.put(key=b"app/key", prev_kv=True)
    app.put(key=b"inbox/key")
    app.delete_range(key=b"inbox/key")
    app.range(**under(b"shared/"))
    app.delete_range(**under(b"app/"), prev_kv=True)
    for call, fields in [
        (app.range, {"key": b"inbox/key"}),
        (app.range, {"key": b"app/", "range_end": b"app1"}),
        (app.range, {"key": b"shared/", "range_end": b"\0", "count_only": True}),
        (app.range, EVERYTHING),
        (app.put, {"key": b"shared/key"}),
        (app.put, {"key": b"inbox/key", "prev_kv": True}),
        (app.delete_range, {"key": b"shared/key"}),
        (app.delete_range, {"key": b"inbox/key", "prev_kv": True}),
        (app.delete_range, EVERYTHING),
        (app.compact, {"revision": 1}),
    ]:
        assert refusal(call, **fields) == DENIED, fields


@pytest.mark.parametrize(
    "fields",
    [
        {"compare": [Compare(key=b"secret")]},
        {"compare": [Compare(key=b"app/", range_end=b"\0")]},
        {"failure": [op_put(b"shared/key")]},
        {"failure": [RequestOp(request_range=RangeRequest(key=b"inbox/key"))]},
        {"failure": [RequestOp(request_delete_range=DeleteRangeRequest(key=b"secret"))]},
        {"failure": [RequestOp(request_txn=TxnRequest(failure=[op_put(b"secret")]))]},
        {"failure": [RequestOp(request_txn=TxnRequest(compare=[Compare(key=b"secret")]))]},
    ],
)
def test_txn_needs_permissions_for_all_its_parts(login: Login, fields: dict[str, Any]) -> None:
    app = login("app")
    assert refusal(app.txn, success=[op_put(b"app/denied")], **fields) == DENIED
    assert get(app, b"app/denied") is None


def test_leases_need_permissions_on_their_keys(login: Login) -> None:
    app, reader = login("app"), login("reader")
    own, foreign = grant(app, b"app/leased"), grant(login("root"), b"app/other", b"secret")
    assert reader.lease_time_to_live(ID=own, keys=True).keys == [b"app/leased"]
    assert refusal(reader.lease_grant, TTL=LONG_TTL_S) == DENIED
    assert refusal(reader.lease_revoke, ID=own) == DENIED
    assert refusal(app.lease_revoke, ID=foreign) == DENIED
    assert refusal(app.lease_time_to_live, ID=foreign, keys=True) == DENIED
    assert refusal(app.lease_leases) == DENIED
    with app.lease_keep_alive() as renewals:
        assert renewals.renew(own).TTL == LONG_TTL_S
    app.lease_revoke(ID=own)


def test_lease_cannot_be_used_without_permission_on_its_keys(login: Login) -> None:
    app, foreign = login("app"), grant(login("root"), b"secret")
    assert refusal(app.put, key=b"app/attached", lease=foreign) == DENIED
    put = op_put(b"app/attached", lease=foreign)
    assert refusal(app.txn, success=[put]) == DENIED
    assert refusal(app.txn, success=[RequestOp(request_txn=TxnRequest(success=[put]))]) == DENIED
    with app.lease_keep_alive() as renewals:
        assert refusal(renewals.renew, foreign) == DENIED
    assert get(app, b"app/attached") is None
    app.put(key=b"app/attached", lease=grant(app, b"app/first"))


def test_lock_needs_permissions_on_its_name(login: Login) -> None:
    app = login("app")
    call = unary(app.channel, "v3lockpb.Lock", "Lock", lock_pb2.LockResponse)

    def lock(name: bytes) -> bytes:
        request = lock_pb2.LockRequest(name=name, lease=grant(app))
        return call(request, metadata=app.metadata, timeout=TIMEOUT_S).key

    assert lock(b"app/lock").startswith(b"app/lock/")
    assert refusal(lock, b"shared/lock") == refusal(lock, b"inbox/lock") == DENIED
    assert login("root").range(**under(b"inbox/lock")).count == 0


def test_denied_watch_leaves_the_stream_open(login: Login) -> None:
    with watching(login("reader"), **under(b"app/")) as stream:
        stream.create(**EVERYTHING)
        assert stream.receive().cancel_reason == WATCH_DENIED
        login("root").txn(success=[op_put(b"secret"), op_put(b"app/watched")])
        assert changes(next_events(stream)) == [(b"app/watched", b"")]


@pytest.mark.parametrize("kind", PROTOCOLS)
def test_gateway_checks_tokens(node: Daemon, kind: Protocol) -> None:
    with connected(node, kind) as http:
        assert http.get("/version").status == http.get("/health").status == 200
        token = http.post("/v3/auth/authenticate", name="app", password="app-token").json["token"]
        for key, headers, expected in [
            (b"app/key", {}, (400, NO_USER[1])),
            (b"app/key", {"Authorization": "wrong"}, (401, INVALID_TOKEN[1])),
            (b"secret", {"Authorization": token}, (403, DENIED[1])),
            (b"app/key", {"Authorization": token}, (200, None)),
        ]:
            body = b'{"key": "%b"}' % encoded(key).encode()
            response = http.ask("POST", "/v3/kv/put", body, headers)
            assert (response.status, response.json.get("message")) == expected
    requests = [{"create_request": {"key": encoded(key)}} for key in (b"app/key", b"secret")]
    with streaming(node, kind, "/v3/watch", *requests, authorization=token) as lines:
        assert [next(lines)["result"].get("cancel_reason") for _ in requests] == [
            None,
            WATCH_DENIED,
        ]


def test_port_with_tls_rejects_plaintext(node: Daemon) -> None:
    with Client(etcd_address(node), metadata=token_of("root")) as client:
        assert refusal(client.status)[0] == "UNAVAILABLE"


@pytest.mark.long
def test_revoked_permission_ends_watches_and_renewals(site: EtcdSite) -> None:
    access = files.write(site.directory / "access.yaml", SUBJECTS)
    node = site.started("node", f"--api.access-filename={access}")
    root, app = (site.etcd(node, token_of(name)) for name in ("root", "app"))
    with watching(app, **under(b"shared/")) as stream, app.lease_keep_alive() as renewals:
        stream.create(**under(b"app/"))
        revoked = stream.receive().watch_id
        lease = grant(app)
        renewals.renew(lease)
        files.write(access, SUBJECTS | {"app": subject([on("shared/", "read")], "app-token")})
        response = stream.receive()
        assert (response.watch_id, response.canceled) == (revoked, True)
        assert response.cancel_reason == WATCH_DENIED
        root.put(key=b"app/key")
        root.put(key=b"shared/key")
        assert changes(next_events(stream)) == [(b"shared/key", b"")]
        assert refusal(renewals.renew, lease) == refusal(app.range, key=b"app/key") == DENIED
        files.write(access, {"root": SUBJECTS["root"]})
        assert stream.receive().cancel_reason.endswith(INVALID_TOKEN[1])
        assert refusal(app.range, key=b"shared/key") == INVALID_TOKEN


@pytest.mark.long
def test_client_certificate_identifies_subject(tmp_path: Path) -> None:
    authority = Authority(tmp_path)
    own = authority.node("localhost", "127.0.0.1")
    alice, bob = authority.client("alice"), authority.client("bob")
    subjects = SUBJECTS | {"alice": subject(GRANTS["app"], cn="alice")}
    node = Daemon(
        tmp_path,
        Identified(own / "server.crt", own / "server.key", alice),
        f"--api.ca-filename={own / 'ca.crt'}",
        f"--api.access-filename={files.write(tmp_path / 'access.yaml', subjects)}",
    )
    with add_etcd_port(node, tls=True):
        with etcd_client(node) as client, watching(client, key=b"app/key") as stream:
            client.put(key=b"app/key")
            assert next_events(stream)[0].kv == get(client, b"app/key")
            assert refusal(client.put, key=b"secret") == DENIED
            client.metadata = token_of("root")
            client.put(key=b"secret")
        with Client(etcd_address(node), credentials(bob)) as client:
            assert refusal(client.range, key=b"app/key") == DENIED
        anonymous = grpc.ssl_channel_credentials((own / "ca.crt").read_bytes())
        with Client(etcd_address(node), anonymous, token_of("root")) as client:
            assert refusal(client.range, key=b"app/key")[0] == "UNAVAILABLE"


@pytest.mark.long
def test_follower_needs_write_permission_to_forward(site: EtcdSite) -> None:
    follower = subject([{"rights": "read"}], "follower-token")
    access = files.write(site.directory / "access.yaml", SUBJECTS | {"follower": follower})
    core = site.started("core", f"--api.access-filename={access}")
    there = site.etcd(core, token_of("root"))
    lease = grant(there, b"key")
    (token := site.directory / "token").write_text("follower-token")
    here = site.etcd(
        site.started("region", f"--replication.token-filename={token}", leaders=(core,))
    )
    assert once_available(get, here, b"key").lease == lease
    with here.lease_keep_alive() as renewals:
        refusals = [
            refusal(here.put, key=b"key"),
            refusal(here.lease_grant, TTL=LONG_TTL_S),
            refusal(here.lease_revoke, ID=lease),
            refusal(here.compact, revision=1),
            refusal(renewals.renew, lease),
        ]
    for code, text in refusals:
        assert code == "PERMISSION_DENIED"
        assert "the leader cluster denies" in text


@pytest.mark.long
def test_any_password_gives_a_token_that_can_be_sent(site: EtcdSite) -> None:
    passwords = (
        "grüner-tee",
        "🔑" * 18,
        " two words ",
        "Bearer x",
        "a\tb\n",
        "base64:YQ==",
        "base64:",
    )
    subjects = {f"u{at}": subject(ALL, password) for at, password in enumerate(passwords)}
    access = files.write(site.directory / "access.yaml", subjects)
    node = site.started("node", f"--api.access-filename={access}")
    client = site.etcd(node)
    assert client.auth_status().enabled
    for name, password in zip(subjects, passwords, strict=True):
        token = client.authenticate(name=name, password=password).token
        assert refusal(client.authenticate, name=name, password=token)[0] == "INVALID_ARGUMENT"
        logged_in = site.etcd(node, [("token", token)])
        logged_in.put(key=b"a", value=name.encode())
        assert get(logged_in, b"a").value == name.encode()
        with connected(node) as http:
            assert (
                http.ask("POST", "/v3/lease/leases", b"{}", {"Authorization": token}).status == 200
            )
