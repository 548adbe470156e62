"""Test certificates, created with the `regatta cert` command or with intermediate CAs."""

import ssl
from contextlib import redirect_stdout
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from io import BytesIO, TextIOWrapper
from ipaddress import ip_address
from pathlib import Path

import grpc
from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.hashes import SHA256

from regatta.cli.subcommands import cert
from testing.daemon import Certificate


@dataclass(frozen=True)
class Identified(Certificate):
    """A node certificate, together with the directory of a client certificate."""

    client: Path

    def client_credentials(self) -> grpc.ChannelCredentials:
        """Return the client's credentials."""
        return credentials(self.client)


class Authority:
    """A CA in its own directory."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self._make("ca")

    def node(self, *hosts: str) -> Path:
        """Create a node certificate and return the directory with its files."""
        self._make("node", *hosts)
        return self.directory / hosts[0]

    def client(self, name: str, *hosts: str) -> Path:
        """Create a client certificate and return the directory with its files."""
        self._make("client", name, *hosts)
        return self.directory / name

    def _make(self, *arguments: str) -> None:
        with redirect_stdout(TextIOWrapper(BytesIO())):
            assert cert.run([*arguments, f"--directory={self.directory}"]) == 0


def credentials(client: Path) -> grpc.ChannelCredentials:
    """Return the gRPC credentials for the certificate in the directory *client*."""
    files = (client / name for name in ("ca.crt", "client.key", "client.crt"))
    return grpc.ssl_channel_credentials(*(file.read_bytes() for file in files))


def client_context(ca: Path, client: Path | None = None) -> ssl.SSLContext:
    """Return a TLS context for an HTTP/1.1 client, with the certificate in *client* if given."""
    context = ssl.create_default_context(cafile=ca)
    context.verify_flags |= ssl.VERIFY_X509_STRICT
    if client is not None:
        context.load_cert_chain(client / "client.crt", client / "client.key")
    return context


def node_flags(node: Path) -> list[str]:
    """Return the flags that enable mutual TLS between nodes."""
    files = {"cert": "node.crt", "key": "node.key", "ca": "nodes-ca.crt"}
    return [f"--raft.tls.{kind}-filename={node / name}" for kind, name in files.items()]


@dataclass(frozen=True)
class Issued(Certificate):
    """A CA's certificate, or one for localhost, in a hierarchy of any depth.

    Like many from private CAs, it lacks the key identifiers that a strict verification requires.
    """

    @classmethod
    def root(cls, directory: Path) -> "Issued":
        """Create a self-signed CA."""
        return cls._create(directory / "root", None, is_ca=True)

    def issue(self, name: str, *, is_ca: bool = False) -> "Issued":
        """Create a certificate that this CA has signed."""
        return self._create(self.key_path.with_name(name), self, is_ca=is_ca)

    def with_chain(self, *issuers: "Issued") -> "Issued":
        """Return the same certificate in a file that also has those of *issuers*."""
        path = self.key_path.with_suffix(".chain")
        path.write_bytes(
            b"".join(authority.certificate_path.read_bytes() for authority in (self, *issuers))
        )
        return Issued(path, self.key_path)

    def flags(self, prefix: str = "--", suffix: str = "") -> list[str]:
        """Return the flags that name the certificate and its key."""
        return [
            f"{prefix}cert{suffix}={self.certificate_path}",
            f"{prefix}key{suffix}={self.key_path}",
        ]

    @classmethod
    def _create(cls, path: Path, issuer: "Issued | None", *, is_ca: bool) -> "Issued":
        signing_key = key = ec.generate_private_key(ec.SECP256R1())
        signer = name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, path.name)])
        if issuer is not None:
            signer = x509.load_pem_x509_certificate(issuer.certificate_path.read_bytes()).subject
            signing_key = serialization.load_pem_private_key(issuer.key_path.read_bytes(), None)
        now, year = datetime.now(UTC), timedelta(days=365)
        hosts = [x509.DNSName("localhost"), x509.IPAddress(ip_address("127.0.0.1"))]
        builder = x509.CertificateBuilder(
            signer, name, key.public_key(), x509.random_serial_number(), now - year, now + year
        ).add_extension(x509.BasicConstraints(is_ca, None), critical=True)
        if not is_ca:
            builder = builder.add_extension(x509.SubjectAlternativeName(hosts), critical=False)
        made, pem = (
            cls(path.with_suffix(".crt"), path.with_suffix(".key")),
            serialization.Encoding.PEM,
        )
        made.certificate_path.write_bytes(builder.sign(signing_key, SHA256()).public_bytes(pem))
        made.key_path.touch(mode=0o600)
        made.key_path.write_bytes(
            key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
        )
        return made
