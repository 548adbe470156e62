"""`regatta cert`, run as a subprocess."""

import logging
import shutil
import ssl
import subprocess
import sys
import time
from pathlib import Path

import pytest
from cryptography import x509

from regatta.base.errors import StartError
from regatta.node.certificate_authority import FOR_CLIENTS, FOR_SERVERS, Issued, issue
from regatta.server.net.certificate_expiry import Expiry
from regatta.server.net.served_certificate import shake_hands
from regatta.server.net.tls import mutual_tls
from testing.waiting import TIMEOUT_S

LOG = logging.getLogger("regatta.test")


def cert(directory: Path, *arguments: str) -> subprocess.CompletedProcess[str]:
    """Run the command in a directory."""
    command = [sys.executable, "-m", "regatta", "cert", *arguments]
    return subprocess.run(
        command, cwd=directory, capture_output=True, text=True, timeout=TIMEOUT_S, check=False
    )


@pytest.fixture(scope="module")
def made(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A directory with a CA, a node certificate and a client certificate."""
    directory = tmp_path_factory.mktemp("made")
    for arguments in (["ca"], ["node", "kv1.example.com", "10.0.0.1"], ["client", "orders"]):
        done = cert(directory, *arguments)
        assert (done.returncode, done.stderr) == (0, "")
        assert done.stdout.startswith(f"Created in {directory}")
    return directory


@pytest.mark.long
def test_keys_are_private_and_certificates_world_readable(made: Path) -> None:
    files = [path for path in made.rglob("*") if path.is_file()]
    assert len(files) == 4 + 6 + 3
    for path in files:
        assert path.stat().st_mode & 0o777 == (0o600 if path.suffix == ".key" else 0o644), path


@pytest.mark.long
def test_each_certificate_is_valid_only_for_its_purpose(made: Path) -> None:
    node, client = made / "kv1.example.com", made / "orders"
    purposes = {
        (node / "server.crt", "ca.crt"): {"sslserver"},
        (node / "node.crt", "nodes-ca.crt"): {"sslserver", "sslclient"},
        (client / "client.crt", "ca.crt"): {"sslclient"},
        (client / "client.crt", "nodes-ca.crt"): set(),  # a client cannot impersonate a node
    }
    for (certificate, ca), expected in purposes.items():
        command = ["openssl", "verify", "-x509_strict", "-CAfile", str(made / ca), "-purpose"]
        found = {
            purpose
            for purpose in ("sslserver", "sslclient")
            if not subprocess.run(
                [*command, purpose, str(certificate)], capture_output=True, check=False
            ).returncode
        }
        assert found == expected, certificate


@pytest.mark.long
def test_certificate_does_not_outlive_its_ca(tmp_path: Path) -> None:
    def end(path: str) -> str:
        certificate = x509.load_pem_x509_certificate((tmp_path / path).read_bytes())
        return str(certificate.not_valid_after_utc)

    assert cert(tmp_path, "ca", "--days=30").returncode == 0
    assert cert(tmp_path, "client", "orders").returncode == 0
    assert end("orders/client.crt") == end("ca.crt")


@pytest.mark.long
def test_existing_files_are_never_overwritten(made: Path) -> None:
    before = {path: path.read_bytes() for path in made.rglob("*") if path.is_file()}
    for arguments, name in (
        (["ca"], "ca.crt"),
        (["node", "kv1.example.com"], "kv1.example.com/server.crt"),
        (["client", "orders"], "orders/client.crt"),
    ):
        done = cert(made, *arguments)
        assert done.returncode == 1
        assert done.stderr.splitlines() == [
            f"regatta: {name} already exists and will not be overwritten",
            "Move it away, or choose another directory with --dir.",
        ]
    assert before == {path: path.read_bytes() for path in made.rglob("*") if path.is_file()}


@pytest.mark.long
@pytest.mark.parametrize(
    ("arguments", "code", "problem"),
    [
        (["client", "a/b"], 2, "is not a valid directory name"),
        (["client", ".."], 2, "is not a valid directory name"),
        (["client", "a" * 65], 2, "invalid name for a certificate"),
        (["node", "k\u00f6ln.example.com"], 2, "invalid name for a certificate"),
        (["client", "a", "--days=0"], 2, "--days"),
        (["client", "a", "--directory=nowhere"], 1, "cannot read nowhere/ca.crt: No such file"),
        ([], 2, "missing action"),
    ],
)
def test_invalid_arguments_are_reported_and_create_nothing(
    made: Path, arguments: list[str], code: int, problem: str
) -> None:
    before = sorted(made.rglob("*"))
    done = cert(made, *arguments)
    assert done.returncode == code
    assert problem in done.stderr
    assert "Traceback" not in done.stderr
    assert sorted(made.rglob("*")) == before


@pytest.mark.long
def test_node_does_not_start_with_certificate_that_peers_would_reject(
    made: Path, tmp_path: Path
) -> None:
    node = made / "kv1.example.com"
    mutual_tls(node / "node.crt", node / "node.key", node / "nodes-ca.crt")
    wrong = {
        "unsuitable certificate purpose": ("server", "ca"),
        "unable to get local issuer certificate": ("node", "ca"),
    }
    for reason, (own, ca) in wrong.items():
        with pytest.raises(StartError, match=f"cannot verify .* with .*{ca}.crt: {reason}"):
            mutual_tls(node / f"{own}.crt", node / f"{own}.key", node / f"{ca}.crt")
    shutil.copy(node / "node.key", tmp_path / "nodes-ca.crt")
    with pytest.raises(StartError, match="is a private key, where the certificate should be"):
        mutual_tls(node / "node.crt", node / "node.key", tmp_path / "nodes-ca.crt")


@pytest.mark.long
def test_node_starts_with_expired_certificate_but_peers_reject_it(
    made: Path, tmp_path: Path
) -> None:
    ca = Issued.read(made / "nodes-ca.crt", made / "nodes-ca.key")
    late = issue("kv1", ["kv1"], [FOR_SERVERS, FOR_CLIENTS], 0, ca)
    (tmp_path / "node.crt").write_bytes(late.certificate_pem)
    (tmp_path / "node.key").write_bytes(late.key_pem)
    call, called = mutual_tls(tmp_path / "node.crt", tmp_path / "node.key", made / "nodes-ca.crt")
    problem = Expiry(called, tmp_path / "node.crt", LOG, "other nodes").problem(time.time())
    assert problem.startswith("expired on ")
    assert "and other nodes reject it" in problem
    with pytest.raises(ssl.SSLError, match="certificate has expired"):
        shake_hands(call(), called)
