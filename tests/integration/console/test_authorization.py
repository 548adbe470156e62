"""The console does not bypass the access control of the API port."""

import ssl
from collections.abc import Iterator
from pathlib import Path

import pytest

from regatta.config import FLAGS, load
from regatta.pb.regatta_pb2 import PutRequest
from regatta.server.console.authorization import why_closed
from regatta.server.console.endpoints import Endpoints
from testing.authority import Authority, Identified, client_context
from testing.daemon import KV, Certificate, Daemon
from tests.integration.auth import files
from tests.integration.auth.files import subject
from tests.integration.console.requests import ask, names

CA, OTHER_CA = "--api.ca-filename=ca.crt", "--rest.ca-filename=other.crt"
SAME_CA = "--rest.ca-filename=./ca.crt"
PERMISSIONS, HTTPS = "--api.access-filename=access.yaml", "--rest.address=https://127.0.0.1:1"


@pytest.mark.parametrize(
    ("flags", "is_local", "reason"),
    [
        ([], True, ""),
        ([], False, "other machines can reach"),
        ([PERMISSIONS], False, ""),
        (["--api.address=unix:///run/regatta.sock"], True, "Unix socket"),
        (["--api.address=unix:///run/regatta.sock", PERMISSIONS], True, ""),
        ([CA], True, "requires client certificates"),
        ([CA, PERMISSIONS], True, "requires client certificates"),
        ([CA, HTTPS], True, "requires client certificates"),
        ([CA, HTTPS, OTHER_CA], True, "requires client certificates"),
        ([CA, HTTPS, SAME_CA], False, ""),
        ([HTTPS, OTHER_CA], False, "other machines can reach"),
    ],
)
def test_console_is_disabled_if_api_port_is_stricter(
    flags: list[str], is_local: bool, reason: str
) -> None:
    given, _ = FLAGS.read(flags)
    found = why_closed(load(given), is_local=is_local)
    assert reason in found if reason else found == ""


@pytest.mark.long
def test_remote_console_is_disabled_without_acl_file(stopped_daemon: Daemon) -> None:
    stopped_daemon.flags = (f"--rest.address=http://0.0.0.0:{stopped_daemon.rest_port}",)
    stopped_daemon.start()
    for route in Endpoints.routes:
        response = ask(stopped_daemon, route, table=b"t")
        assert response.status == 403
        assert "--api.access-filename" in response.problem


@pytest.fixture(scope="module")
def guarded(tmp_path_factory: pytest.TempPathFactory, certificate: Certificate) -> Iterator[Daemon]:
    """A node with the subjects of tests.integration.auth.files, and some tables."""
    directory = tmp_path_factory.mktemp("guarded")
    permissions = files.write_all(directory / "access.yaml")
    flags = f"--api.access-filename={permissions}", "--console.write"
    with Daemon(directory, certificate, *flags) as node, node.channel() as channel:
        for table in (b"orders", b"others", b"tmp"):
            for key in (b"eu/1", b"us/1"):
                request = PutRequest(table=table, key=key, value=b"v")
                KV(channel).put(request, metadata=[("authorization", "Bearer operator")])
        yield node


@pytest.mark.long
def test_unauthenticated_requests_need_token(guarded: Daemon) -> None:
    for route in (*Endpoints.routes, "no-such"):
        assert ask(guarded, route, table=b"orders", key=b"eu/1").status == 401
        assert ask(guarded, route, "wrong", table=b"orders", key=b"eu/1").status == 401


@pytest.mark.long
def test_sizes_need_read_or_admin_permission_on_the_whole_table(guarded: Daemon) -> None:
    for token, expected in {"reader": 0, "writer": 0, "keeper": 2, "operator": 2}.items():
        table = ask(guarded, "tables", token).fields["tables"][-1]
        assert (table["key_count"], table["has_sizes"]) == (expected, expected > 0)
        assert bool(table["data_bytes"]) == table["has_sizes"]


@pytest.mark.long
def test_callers_see_only_what_their_permissions_allow(guarded: Daemon) -> None:
    orders = {"table": b"orders"}
    assert names(ask(guarded, "tables", "operator")) == [b"orders", b"others", b"tmp"]
    assert names(ask(guarded, "tables", "reader")) == [b"orders"]
    assert names(ask(guarded, "keys", "reader", **orders, prefix=b"eu/"), "entries") == [b"eu/1"]
    for prefix in (b"", b"us/", b"e"):
        assert ask(guarded, "keys", "reader", **orders, prefix=prefix).status == 403
    # A page never starts before its prefix.
    page = ask(guarded, "keys", "reader", **orders, prefix=b"eu/", after=b"a")
    assert names(page, "entries") == [b"eu/1"]
    assert names(ask(guarded, "search", "reader", **orders, text="1", prefix=b"eu/"), "keys") == [
        b"eu/1"
    ]
    for prefix in (b"", b"us/", b"e"):
        assert ask(guarded, "search", "reader", **orders, text="1", prefix=prefix).status == 403
    assert ask(guarded, "revision", "reader", **orders).status == 200
    assert ask(guarded, "revision", "reader", table=b"others").status == 404
    assert ask(guarded, "pair", "reader", **orders, key=b"eu/1").status == 200
    assert ask(guarded, "pair", "reader", **orders, key=b"us/1").status == 403
    assert ask(guarded, "pair", "writer", **orders, key=b"eu/1").status == 403
    known = {"key": b"eu/1", "revision": 2}
    assert ask(guarded, "put", "reader", **orders, **known).status == 403
    # A put is compared with the stored value, so it needs both read and write permission.
    assert ask(guarded, "put", "writer", **orders, **known).status == 403
    known |= ask(guarded, "put", "operator", **orders, **known).fields
    assert ask(guarded, "delete", "reader", **orders, **known).status == 403
    assert ask(guarded, "settings", "reader").status == 403
    assert ask(guarded, "settings", "operator").status == 200
    assert "led_count" not in ask(guarded, "members", "reader").fields["members"][0]


@pytest.fixture(scope="module")
def clients(tmp_path_factory: pytest.TempPathFactory) -> dict[str, Path]:
    """The certificate directories of a node and of some clients."""
    authority = Authority(tmp_path_factory.mktemp("clients"))
    found = {name: authority.client(name) for name in ("alice", "bob")}
    return found | {"node": authority.node("localhost", "127.0.0.1")}


def start(directory: Path, own: Path, client: Path, *flags: str) -> Daemon:
    """Return an unstarted node that uses TLS on both ports."""
    node = Daemon(directory, Identified(own / "server.crt", own / "server.key", client), *flags)
    node.flags += (f"--rest.address=https://127.0.0.1:{node.rest_port}",)
    return node


@pytest.mark.long
def test_client_certificates_authenticate_as_on_api_port(
    tmp_path: Path, clients: dict[str, Path]
) -> None:
    own, alice, bob = clients["node"], clients["alice"], clients["bob"]
    permissions = {"reader": subject([{"rights": "read", "table": "orders"}], cn="alice")}
    access = files.write(tmp_path / "access.yaml", permissions)
    ca = own / "ca.crt"
    flags = f"--api.ca-filename={ca}", f"--rest.ca-filename={ca}", f"--api.access-filename={access}"
    with start(tmp_path, own, alice, *flags) as node:
        assert names(ask(node, "tables", tls=client_context(ca, alice))) == []
        response = ask(node, "tables", tls=client_context(ca, bob))
        assert (response.status, "bob" in response.problem) == (403, True)
        with pytest.raises(ssl.SSLError):
            ask(node, "tables", tls=client_context(ca))


@pytest.mark.long
def test_certificate_name_counts_only_if_signed_by_api_ca(
    tmp_path: Path, clients: dict[str, Path]
) -> None:
    (tmp_path / "operators").mkdir()
    operators = Authority(tmp_path / "operators")
    own, alice = clients["node"], operators.client("alice")
    permissions = {"reader": subject([{"rights": ["read", "admin"]}], "token", cn="alice")}
    access = files.write(tmp_path / "access.yaml", permissions)
    ca = operators.directory / "ca.crt"
    flags = f"--rest.ca-filename={ca}", f"--api.access-filename={access}"
    with start(tmp_path, own, clients["alice"], *flags) as node:
        tls = client_context(own / "ca.crt", alice)
        assert ask(node, "tables", tls=tls).status == 401
        assert ask(node, "tables", "token", tls=tls).status == 200


@pytest.mark.long
def test_certificate_with_disallowed_name_is_rejected(
    tmp_path: Path, clients: dict[str, Path]
) -> None:
    own, alice, bob = clients["node"], clients["alice"], clients["bob"]
    ca = own / "ca.crt"
    flags = f"--api.ca-filename={ca}", f"--rest.ca-filename={ca}", "--api.allowed-cn=alice"
    with start(tmp_path, own, alice, *flags) as node:
        assert ask(node, "settings", tls=client_context(ca, alice)).status == 200
        response = ask(node, "settings", tls=client_context(ca, bob))
        assert (response.status, "--api.allowed-cn" in response.problem) == (403, True)


@pytest.mark.long
def test_proxied_request_needs_token(stopped_daemon: Daemon, guarded: Daemon) -> None:
    stopped_daemon.start()
    by_proxy = {"X-Forwarded-For": "192.0.2.1"}
    assert ask(stopped_daemon, "tables").status == 200
    response = ask(stopped_daemon, "tables", headers=by_proxy)
    assert (response.status, "through a proxy" in response.problem) == (403, True)
    assert ask(guarded, "tables", "operator", headers=by_proxy).status == 200


@pytest.mark.long
def test_cross_site_requests_are_rejected(guarded: Daemon) -> None:
    for headers in (
        {"Origin": "https://evil.example"},
        {"Sec-Fetch-Site": "same-site"},
        {"Host": "evil.example"},
    ):
        response = ask(guarded, "put", "operator", headers=headers, table=b"orders", key=b"k")
        assert response.status == 403
