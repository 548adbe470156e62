"""The development certificate is created only in dev mode, works, and is never overwritten."""

import fcntl
import logging
import os
import socket
import ssl
import threading
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

import pytest

from regatta.base.errors import StartError
from regatta.config import ApiSettings, load
from regatta.node import certificate
from regatta.server.net import tls_context

LOG = logging.getLogger("regatta.test")


@pytest.fixture
def api(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> ApiSettings:
    """The default settings, in a temporary working directory."""
    monkeypatch.chdir(tmp_path)
    return load({}).api


def greet(context: ssl.SSLContext, cert_filename: Path, name: str) -> str:
    """Connect as a client that trusts only *cert_filename*; return what the server sends."""
    ours, theirs = socket.socketpair()

    def serve() -> None:
        with context.wrap_socket(theirs, server_side=True) as server:
            server.sendall(b"hello")

    thread = threading.Thread(target=serve)
    thread.start()
    try:
        client = ssl.create_default_context(cafile=str(cert_filename))
        with client.wrap_socket(ours, server_hostname=name) as connection:
            return connection.recv(5).decode()
    finally:
        ours.close()
        thread.join(5)


@pytest.mark.parametrize("name", ["localhost", "127.0.0.1", "::1", "0.0.0.0"])
def test_client_that_trusts_generated_certificate_can_connect(api: ApiSettings, name: str) -> None:
    certificate.prepare(api, LOG, dev_mode=True)
    context = tls_context(api.cert_filename, api.key_filename)
    assert greet(context, api.cert_filename, name) == "hello"


def test_certificate_is_created_and_logged_once(
    api: ApiSettings, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.INFO)
    certificate.prepare(api, LOG, dev_mode=True)
    first = api.cert_filename.read_bytes(), api.key_filename.read_bytes()
    certificate.prepare(api, LOG, dev_mode=True)
    certificate.prepare(api, LOG, dev_mode=False)
    assert (api.cert_filename.read_bytes(), api.key_filename.read_bytes()) == first
    assert [record.getMessage() for record in caplog.records] == [
        "created a self-signed development certificate: hack/server.crt"
    ]


def test_only_the_owner_may_read_the_key(api: ApiSettings) -> None:
    certificate.prepare(api, LOG, dev_mode=True)
    assert api.key_filename.stat().st_mode & 0o777 == 0o600
    assert sorted(path.name for path in Path("hack").iterdir()) == ["server.crt", "server.key"]


def test_nodes_that_start_together_share_one_pair(api: ApiSettings) -> None:
    def start(_: int) -> tuple[bytes, bytes]:
        certificate.prepare(api, LOG, dev_mode=True)
        return api.cert_filename.read_bytes(), api.key_filename.read_bytes()

    with ThreadPoolExecutor(8) as pool:
        for _ in range(5):
            for path in (api.cert_filename, api.key_filename):
                path.unlink(missing_ok=True)
            assert len(set(pool.map(start, range(8)))) == 1
            tls_context(api.cert_filename, api.key_filename)


def test_existing_pair_does_not_wait_for_lock(api: ApiSettings) -> None:
    certificate.prepare(api, LOG, dev_mode=True)
    directory = os.open("hack", os.O_RDONLY)
    try:
        fcntl.flock(directory, fcntl.LOCK_EX)
        certificate.prepare(api, LOG, dev_mode=True)
    finally:
        os.close(directory)


@pytest.mark.parametrize(("gone", "left"), [("crt", "key"), ("key", "crt")])
def test_incomplete_pair_is_left_alone(api: ApiSettings, gone: str, left: str) -> None:
    certificate.prepare(api, LOG, dev_mode=True)
    Path(f"hack/server.{gone}").unlink()
    with pytest.raises(StartError, match=f"hack/server.{gone} does not exist") as caught:
        certificate.prepare(api, LOG, dev_mode=True)
    assert f"Delete hack/server.{left} too" in caught.value.remedy
    assert not Path(f"hack/server.{gone}").exists()


def test_no_certificate_is_created_outside_dev_mode(api: ApiSettings) -> None:
    with pytest.raises(StartError, match=r"hack/server\.crt does not exist") as caught:
        certificate.prepare(api, LOG, dev_mode=False)
    assert "--dev-mode" in caught.value.remedy
    assert not Path("hack").exists()


def test_no_certificate_is_created_at_custom_path(api: ApiSettings) -> None:
    elsewhere = replace(api, cert_filename=Path("mine/server.crt"))
    with pytest.raises(StartError, match=r"mine/server\.crt does not exist"):
        certificate.prepare(elsewhere, LOG, dev_mode=True)
    assert not Path("mine").exists()


def test_failure_to_create_directory_is_start_error(api: ApiSettings) -> None:
    Path("hack").write_text("in the way")
    with pytest.raises(StartError, match="cannot create a development certificate") as caught:
        certificate.prepare(api, LOG, dev_mode=True)
    assert "Start in a writable directory" in caught.value.remedy


@pytest.mark.skipif(os.geteuid() != 0, reason="changing file owners needs root")
@pytest.mark.parametrize("is_link", [False, True])
def test_certificate_in_directory_created_by_another_user_is_rejected(
    api: ApiSettings, is_link: bool
) -> None:
    certificate.prepare(api, LOG, dev_mode=True)
    Path().chmod(0o1777)
    if is_link:
        Path("hack").rename("real")
        Path("hack").symlink_to("real")
    os.chown("hack", 54321, -1, follow_symlinks=False)
    with pytest.raises(StartError, match="hack belongs to user 54321"):
        certificate.prepare(api, LOG, dev_mode=True)
