"""The client connects over every transport, and explains connection failures."""

import socket
from pathlib import Path

import pytest

from regatta_client import Client, DeadlineExceeded, NoConnection, PermissionDenied, Unauthenticated
from testing.authority import Authority, Identified
from testing.daemon import Certificate, Daemon, free_port
from testing.waiting import TIMEOUT_S
from tests.integration.auth import files
from tests.integration.python_client.connecting import reaches


@pytest.mark.long
@pytest.mark.parametrize("scheme", ["http", "unix", "unixs"])
def test_client_connects_with_each_scheme(
    tmp_path: Path, certificate: Certificate, scheme: str
) -> None:
    place = f"127.0.0.1:{free_port()}" if scheme == "http" else str(tmp_path / "api.sock")
    node = Daemon(tmp_path, certificate, f"--api.address={scheme}://{place}")
    ca = certificate.certificate_path if scheme == "unixs" else None
    node.launch()
    try:
        node.wait_for_line("gRPC and REST on")
        assert reaches(f"{scheme}://{place}", ca=ca)
    finally:
        node.kill_9()


@pytest.mark.long
def test_insecure_client_accepts_any_certificate(tmp_path: Path) -> None:
    authority = Authority(tmp_path / "authority")
    other = authority.node("kv.example.com")  # signed by a CA, and for another host
    flags = [f"--api.cert-filename={other}/server.crt", f"--api.key-filename={other}/server.key"]
    node = Daemon(tmp_path, Certificate.make(tmp_path), *flags)
    node.launch()
    try:
        node.wait_for_line("gRPC and REST on")
        with pytest.raises(NoConnection):
            reaches(f"localhost:{node.port}", ca=other / "ca.crt")
        assert reaches(f"localhost:{node.port}", insecure=True)
        assert reaches(f"127.0.0.1:{node.port}", insecure=True)
    finally:
        node.kill_9()
    with pytest.raises(NoConnection, match="connection refused"):
        reaches(f"localhost:{node.port}", insecure=True)


@pytest.mark.long
@pytest.mark.parametrize(
    ("days", "reason"), [((-9, -1), "has expired"), ((1, 9), "is not yet valid")]
)
def test_expired_or_not_yet_valid_certificate_is_reported(
    tmp_path: Path, days: tuple[int, int], reason: str
) -> None:
    certificate = Certificate.make(tmp_path, *days)
    node = Daemon(tmp_path, certificate)
    node.launch()
    try:
        node.wait_for_line("gRPC and REST on")
        for trusted in ({"insecure": True}, {"ca": certificate.certificate_path}):
            with pytest.raises(NoConnection, match=f"its certificate {reason}"):
                reaches(f"127.0.0.1:{node.port}", **trusted)  # type: ignore[arg-type]
    finally:
        node.kill_9()


@pytest.mark.long
def test_client_authenticates_with_token(tmp_path: Path, certificate: Certificate) -> None:
    permissions = files.write_all(tmp_path / "access.yaml")
    ca = certificate.certificate_path
    with Daemon(tmp_path, certificate, f"--api.access-filename={permissions}") as node:
        address = f"https://localhost:{node.port}"
        assert reaches(address, ca=ca, token="operator")
        with Client(address, ca=ca, token="operator") as db:  # streaming calls send it, too
            db.backup(tmp_path)
            ((name, key_count, revision),) = db.restore(tmp_path)
            assert (name, key_count) == ("orders", 1)
            assert revision >= db.table("orders").get("eu/1").mod_revision
        with pytest.raises(PermissionDenied):
            reaches(address, ca=ca, token="reader")
        with pytest.raises(Unauthenticated):
            reaches(address, ca=ca)
    with pytest.raises(ValueError, match=r"cannot send a token to .* unencrypted"):
        reaches("http://localhost:1", token="operator")
    with pytest.raises(ValueError, match=r"`token` must contain only .* with token\.strip\(\)"):
        reaches("https://localhost:1", token="operator\n")


@pytest.mark.long
def test_client_authenticates_with_certificate(tmp_path: Path) -> None:
    authority = Authority(tmp_path / "authority")
    own, client = authority.node("localhost", "127.0.0.1"), authority.client("orders")
    certificate = Identified(own / "server.crt", own / "server.key", client)
    with Daemon(tmp_path, certificate, f"--api.ca-filename={own / 'ca.crt'}") as node:
        address, ca = f"https://localhost:{node.port}", client / "ca.crt"
        assert reaches(address, ca=ca, cert=client / "client.crt", key=client / "client.key")
        with pytest.raises(Unauthenticated, match="or requires one"):
            reaches(address, ca=ca)


@pytest.mark.long
def test_connection_error_names_cause(daemon: Daemon, tmp_path: Path) -> None:
    other = Certificate.make(tmp_path).certificate_path
    ca = daemon.certificate.certificate_path
    for address, trusted, reason in (
        (f"https://localhost:{free_port()}", ca, "connection refused. Is the node running"),
        (f"unix://{tmp_path}/none.sock", None, "the socket does not exist"),
        ("https://none.invalid:1", ca, "cannot resolve the host name"),
        (f"https://localhost:{daemon.port}", other, "its certificate is not trusted. Set `ca`"),
        (f"https://localhost:{daemon.rest_port}", ca, "the port does not use TLS"),
        (f"http://localhost:{daemon.port}", None, "Try https://"),
    ):
        with pytest.raises(NoConnection) as caught:
            reaches(address, ca=trusted)
        assert str(caught.value).startswith(f"no connection to {address}: ")
        assert reason in str(caught.value)


@pytest.mark.long
def test_wrong_or_mismatched_tls_files_are_reported(node: Daemon, tmp_path: Path) -> None:
    own, other = node.certificate, Certificate.make(tmp_path)
    address, ca = f"127.0.0.1:{node.port}", own.certificate_path
    with pytest.raises(ValueError, match="is not a PEM certificate"):
        reaches(address, ca="/dev/null")
    with pytest.raises(NoConnection, match="`cert` and `key` belong together"):
        reaches(address, ca=ca, cert=ca, key=other.key_path)


@pytest.mark.long
def test_client_skips_unreachable_node(node: Daemon, tmp_path: Path) -> None:
    addresses = [f"https://localhost:{free_port()}", f"https://localhost:{node.port}"]
    for number in range(2):  # each address is tried first once
        with Client(addresses, ca=node.certificate.certificate_path) as db:
            for _ in range(number):
                db.status()
            db.table("table").put("key", str(number))
            assert db.table("table")["key"] == b"%d" % number
            db.backup(tmp_path, tables=["table"])
            db.restore(tmp_path)


@pytest.mark.parametrize("scheme", ["http", "https"])
def test_write_fails_quickly_if_handshake_hangs(scheme: str) -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        address = f"{scheme}://127.0.0.1:{silent.getsockname()[1]}"
        with pytest.raises(NoConnection, match="connection timed out"):
            reaches(address, timeout_s=TIMEOUT_S)


def test_zero_timeout_expires_immediately() -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        db = Client(f"http://127.0.0.1:{silent.getsockname()[1]}")
        with db, pytest.raises(DeadlineExceeded):
            db.table("table").delete_range(everything=True, timeout_s=0)


@pytest.mark.parametrize(
    "address",
    [
        "",
        ",",
        [],
        "a:1,b",
        "localhost",
        "https://localhost",
        "ftp://localhost:1",
        "http://a:1/path",
    ],
)
def test_invalid_address_is_rejected_by_constructor(address: str | list[str]) -> None:
    with pytest.raises(ValueError, match="address"):
        Client(address)


@pytest.mark.parametrize(
    ("address", "expected"),
    [
        ("a:1,http://b:2", ["https://a:1", "http://b:2"]),
        (" a:1 , [::1]:2,, https://a:1,", ["https://a:1", "https://[::1]:2"]),
        ("unix:///run/a,b.sock", ["unix:///run/a,b.sock"]),
        ("unix:/a,b,unixs:///c,unix-1:2", ["unix:///a,b", "unixs:///c", "https://unix-1:2"]),
        (["unix:///a,b:1"], ["unix:///a,b:1"]),
    ],
)
def test_addresses_are_split_as_in_commands(address: str | list[str], expected: list[str]) -> None:
    assert [found.url for found in Client(address)._settings.addresses] == expected


def test_path_of_existing_socket_is_not_split(tmp_path: Path) -> None:
    address = f"unix://{tmp_path}/a,b:1"
    assert len(Client(address)._settings.addresses) == 2
    (tmp_path / "a,b:1").touch()
    assert [found.url for found in Client(address)._settings.addresses] == [address]


def test_client_fails_over_between_addresses_in_one_string(node: Daemon) -> None:
    address = f"localhost:{free_port()},localhost:{node.port}"
    assert reaches(address, ca=node.certificate.certificate_path)
