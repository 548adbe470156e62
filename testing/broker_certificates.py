"""Certificates of a broker and of its client, as PEM files."""

from dataclasses import dataclass
from pathlib import Path
from typing import Self

from regatta.server.node.certificate_authority import (
    FOR_CLIENTS,
    FOR_SERVERS,
    issue,
    make_authority,
)

BROKER_NAME = "broker.test"  # nobody reaches the broker under that name
days = 1


@dataclass(frozen=True)
class BrokerCertificates:
    """PEM files of a broker that asks its clients for certificates."""

    authority_path: Path
    broker_path: Path  # the certificate and its key in one file
    client_path: Path
    client_key_path: Path
    stranger_authority_path: Path  # has issued none of them

    @classmethod
    def make(cls, directory: Path) -> Self:
        """Write all of them into *directory*."""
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
