"""Certificates for tests, made by the command that users make theirs with."""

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
    """A node's certificate, and the directory of a client that has one, too."""

    client: Path

    def client_credentials(self) -> grpc.ChannelCredentials:
        """Return the credentials of that client."""
        return credentials(self.client)


class Authority:
    """A certificate authority in a directory of its own."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self._make("ca")

    def node(self, *hosts: str) -> Path:
        """Return a directory with all files of a new node."""
        self._make("node", *hosts)
        return self.directory / hosts[0]

    def client(self, name: str, *hosts: str) -> Path:
        """Return a directory with all files of a new client."""
        self._make("client", name, *hosts)
        return self.directory / name

    def _make(self, *arguments: str) -> None:
        with redirect_stdout(TextIOWrapper(BytesIO())):
            assert cert.run([*arguments, f"--directory={self.directory}"]) == 0


def credentials(client: Path) -> grpc.ChannelCredentials:
    """Return what gRPC shows for a client."""
    files = (client / name for name in ("ca.crt", "client.key", "client.crt"))
    return grpc.ssl_channel_credentials(*(file.read_bytes() for file in files))


def client_context(ca: Path, client: Path | None = None) -> ssl.SSLContext:
    """Return the settings of a client over HTTP/1.1, with the certificate in *client* if any."""
    context = ssl.create_default_context(cafile=ca)
    context.verify_flags |= ssl.VERIFY_X509_STRICT
    if client is not None:
        context.load_cert_chain(client / "client.crt", client / "client.key")
    return context


def node_flags(node: Path) -> list[str]:
    """Return the flags by which nodes know each other."""
    files = {"cert": "node.crt", "key": "node.key", "ca": "nodes-ca.crt"}
    return [f"--raft.tls.{kind}-filename={node / name}" for kind, name in files.items()]
