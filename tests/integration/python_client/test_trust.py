"""Without `ca`, a client trusts the system's CA certificates, as Python finds them."""

import os
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from regatta_client import NoConnection, trust
from testing.authority import Authority
from testing.daemon import Certificate, Daemon
from tests.integration.python_client.connecting import reaches


@pytest.fixture(scope="module")
def company(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Daemon]:
    """A node with a certificate signed by a private CA."""
    files = Authority(tmp_path_factory.mktemp("company")).node("localhost", "127.0.0.1")
    certificate = Certificate(files / "server.crt", files / "server.key")
    node = Daemon(files, certificate)
    node.launch()
    node.wait_for_line("gRPC and REST on")
    yield node
    node.kill_9()


@pytest.fixture(autouse=True)
def _environment(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("SSL_CERT_FILE", "SSL_CERT_DIR", trust.GRPC_VARIABLE):
        monkeypatch.delenv(name, raising=False)


@pytest.mark.long
def test_system_ca_file_is_trusted(company: Daemon, monkeypatch: pytest.MonkeyPatch) -> None:
    address = f"https://localhost:{company.port}"
    with pytest.raises(NoConnection, match="its certificate is not trusted"):
        reaches(address)
    ca = str(company.directory / "ca.crt")
    monkeypatch.setenv("SSL_CERT_FILE", ca)
    assert reaches(address)
    monkeypatch.delenv("SSL_CERT_FILE")
    # The CA bundle of a system that this Python was not built for.
    monkeypatch.setattr(trust, "FILES", ("/none", ca))
    assert reaches(address)


@pytest.mark.long
def test_system_ca_directory_is_trusted(
    company: Daemon, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    ca = company.directory / "ca.crt"
    name = subprocess.check_output(["openssl", "x509", "-hash", "-noout", "-in", ca], text=True)
    monkeypatch.setenv("SSL_CERT_DIR", os.pathsep.join(["/none", str(tmp_path)]))
    shutil.copy(ca, tmp_path / "ca.crt")  # OpenSSL ignores this file name
    with pytest.raises(NoConnection, match="its certificate is not trusted"):
        reaches(f"https://localhost:{company.port}")
    shutil.copy(ca, tmp_path / f"{name.strip()}.0")
    assert reaches(f"https://localhost:{company.port}")


def test_grpc_roots_variable_takes_precedence(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(trust.GRPC_VARIABLE, "roots.pem")
    assert trust.system_roots() is None
