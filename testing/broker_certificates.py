"""Certificates of a broker and of its client, as PEM files."""

from dataclasses import dataclass
from pathlib import Path
from typing import Self

from regatta.node.certificate_authority import FOR_CLIENTS, FOR_SERVERS, issue, make_authority

BROKER_NAME = "broker.test"  # clients never connect to this host name
days = 1


@dataclass(frozen=True)
class BrokerCertificates:
    """PEM files for a broker that requires client certificates."""

    authority_path: Path
    broker_path: Path  # the certificate and its key in one file
    client_path: Path
    client_key_path: Path
    stranger_authority_path: Path  # an unrelated CA that signed none of these certificates

    @classmethod
    def make(cls, directory: Path) -> Self:
        """Create all certificates and keys in *directory*."""
        authority = make_authority("authority", days)
        broker = issue(BROKER_NAME, [BROKER_NAME], [FOR_SERVERS], days, authority)
        client = issue("client", [], [FOR_CLIENTS], days, authority)
        made = cls(
            directory / "authority.pem",
            directory / "broker.pem",
            directory / "client.pem",
            directory / "client-key.pem",
            directory / "stranger.pem",
        )
        made.authority_path.write_bytes(authority.certificate_pem)
        made.broker_path.write_bytes(broker.key_pem + broker.certificate_pem)
        made.client_path.write_bytes(client.certificate_pem)
        made.client_key_path.write_bytes(client.key_pem)
        made.stranger_authority_path.write_bytes(make_authority("stranger", days).certificate_pem)
        return made
