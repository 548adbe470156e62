"""Certificate and key files in the forms that users produce: accepted, or rejected with a cause."""

import json
import ssl
from base64 import b64encode
from collections.abc import Callable
from pathlib import Path

import pytest
from cryptography.hazmat.primitives import serialization

from regatta.base.errors import StartError
from regatta.node.certificate_authority import FOR_SERVERS, Issued, issue, make_authority
from regatta.server.net.origin import Hosts
from regatta.server.net.served_certificate import shake_hands
from regatta.server.net.tls import tls_context

AUTHORITY = make_authority("authority", 30)
NODE = issue("kv", ["kv.example.com"], [FOR_SERVERS], 30, AUTHORITY)
OTHER = issue("other", ["other.example.com"], [FOR_SERVERS], 30, AUTHORITY)
CA, OWN, KEY = (
    one.decode() for one in (AUTHORITY.certificate_pem, NODE.certificate_pem, NODE.key_pem)
)
PASSPHRASE = serialization.BestAvailableEncryption(b"x")


def key_as(
    form: serialization.PrivateFormat, encryption: serialization.KeySerializationEncryption
) -> str:
    """Return the key in one of the formats that OpenSSL writes."""
    return NODE.key.private_bytes(serialization.Encoding.PEM, form, encryption).decode()


def indented(text: str) -> str:
    return "".join(f"    {line}\n" for line in text.splitlines())


WAYS: dict[str, Callable[[str, str], str]] = {
    "a chain": lambda own, ca: own + ca,
    "the node's alone": lambda own, _: own,
    "the CA's first": lambda own, ca: ca + own,
    "no line end between the two": lambda own, ca: own.rstrip() + ca,
    "neither that nor the order": lambda own, ca: ca.rstrip() + own.rstrip(),
    "indented, from a YAML file": lambda own, ca: indented(own + ca),
    "with its key in YAML": lambda own, ca: f"tls.crt: |\n{indented(own)}ca.crt: |\n{indented(ca)}",
    "only the second one indented": lambda own, ca: ca + indented(own),
    "one line, from a variable": lambda own, _: " ".join(own.split("\n")),
    "one long line of base64": lambda own, _: own.replace("\n", "").replace("-----M", "-----\nM"),
    "\\n, from JSON": lambda own, ca: json.dumps(own + ca),
    "\\r\\n, from JSON": lambda own, ca: json.dumps((own + ca).replace("\n", "\r\n")),
    "a secret of Kubernetes": lambda own, ca: b64encode((own + ca).encode()).decode(),
    "empty lines in it": lambda own, ca: (own + ca).replace("\n", "\n\n"),
    "the output of openssl": lambda own, ca: f"subject=CN = kv\n\n{own}\n---\nissuer=CN = ü\n{ca}",
    "with the key": lambda own, ca: KEY + own + ca,
}


def shown(path: Path, certificate: str, key: str = KEY) -> bytes | None:
    """Return the certificate that a server with these files presents to clients."""
    cert_file, key_file = path / "node.crt", path / "node.key"
    cert_file.write_text(certificate)
    key_file.write_text(key)
    client = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    client.check_hostname = False
    client.load_verify_locations(cadata=CA)
    asking, _ = shake_hands(client, tls_context(cert_file, key_file, cert_file))
    return asking.getpeercert(binary_form=True)


@pytest.mark.parametrize("way", WAYS)
@pytest.mark.quick_cases(3)
def test_clients_see_the_nodes_own_certificate(tmp_path: Path, way: str) -> None:
    assert shown(tmp_path, WAYS[way](OWN, CA)) == ssl.PEM_cert_to_DER_cert(OWN)
    hosts = Hosts([], tmp_path / "node.crt")
    assert "kv.example.com" in hosts
    assert "other.example.com" not in hosts


@pytest.mark.parametrize(
    "key",
    [
        indented(KEY),
        KEY.replace("\n", "\\n"),
        KEY.replace("\n", "\r\n"),
        f"-----BEGIN EC PARAMETERS-----\nBggqhkjOPQMBBw==\n-----END EC PARAMETERS-----\n{KEY}",
        OWN + KEY,
        key_as(serialization.PrivateFormat.TraditionalOpenSSL, serialization.NoEncryption()),
    ],
    ids=["indented", "JSON", "CR LF", "with parameters", "with the certificate", "traditional"],
)
def test_keys_are_accepted_in_all_forms(tmp_path: Path, key: str) -> None:
    assert shown(tmp_path, OWN, key) == ssl.PEM_cert_to_DER_cert(OWN)


def test_ca_files_are_accepted_in_same_forms(tmp_path: Path) -> None:
    (tmp_path / "ca.crt").write_text(indented(CA))
    (tmp_path / "ca.key").write_text(json.dumps(AUTHORITY.key_pem.decode()))
    found = Issued.read(tmp_path / "ca.crt", tmp_path / "ca.key")
    assert found.certificate == AUTHORITY.certificate


@pytest.mark.parametrize(
    ("certificate", "key", "problem"),
    [
        (OTHER.certificate_pem.decode(), KEY, "node.key does not match the certificate"),
        (CA, KEY, "node.key does not match the certificate"),
        (KEY, OWN, "node.crt is a private key, where the certificate should be"),
        (OWN, OWN, "node.key is a certificate, where the private key should be"),
        (OWN[:300] + CA, KEY, "node.crt is not a PEM certificate: a line with BEGIN or END"),
        (OWN[30:], KEY, "node.crt is not a PEM certificate"),
        (OWN.replace("-----", "\u2014"), KEY, "node.crt is not a PEM certificate"),
        (OWN.replace("M", "?", 1), KEY, "node.crt contains a damaged certificate"),
        (OWN, KEY.replace("\nM", "\n?"), "node.key contains an unusable private key"),
        (OWN.replace("CERTIFICATE", "PKCS7"), KEY, "is a pkcs7, where the certificate should be"),
        ("0\u0082", KEY, "node.crt is not a PEM certificate, but DER or PFX: convert it"),
        (OWN, key_as(serialization.PrivateFormat.PKCS8, PASSPHRASE), "node.key is encrypted"),
        (
            OWN + CA,
            key_as(serialization.PrivateFormat.TraditionalOpenSSL, PASSPHRASE),
            "node.key is encrypted",
        ),
    ],
)
def test_unusable_files_are_rejected_with_cause(
    tmp_path: Path, certificate: str, key: str, problem: str
) -> None:
    with pytest.raises(StartError) as caught:
        shown(tmp_path, certificate, key)
    assert problem in str(caught.value)
    assert "_ssl" not in str(caught.value)
