"""Test certificates, created with the `regatta cert` command."""

import ssl
from contextlib import redirect_stdout
from dataclasses import dataclass
from io import BytesIO, TextIOWrapper
from pathlib import Path

import grpc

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
