"""Validates the settings of the separate port for follower clusters.

Earlier versions ignored --replication.address, and their command lines must still start a node. So
a problem with the port is a warning, and keeps the port closed.
"""

from pathlib import Path

from regatta.config.endpoint import parse_endpoint
from regatta.config.flags import Values, quoted
from regatta.config.settings import ReplicationPortSettings

CLOSED = "the replication port stays closed, so followers must use the API port"


def replication_port_settings(values: Values) -> ReplicationPortSettings | None:
    """Return the settings of the replication port, or None if it stays closed."""
    if not (values["replication.address"] and values["replication.enabled"]):
        return None
    try:
        return checked_port(values)
    except ValueError as error:
        values.warnings.append(f"{CLOSED}: {error}")
        return None


def checked_port(values: Values) -> ReplicationPortSettings:
    """Return the settings of the port. Raises ValueError with the reason not to open it."""
    text, place = values["replication.address"], values.place("replication.address")
    if values["replication.leader-address"]:
        # Its CA is the leader cluster's, whose clients need not be trusted here.
        raise ValueError(f"{place} cannot be combined with --replication.leader-address")
    try:
        address = parse_endpoint(text)
    except ValueError:
        example = "https://0.0.0.0:8444"
        raise ValueError(f"{place}: {quoted(text)} is not an address such as {example}") from None
    cert, key, ca = (values[f"replication.{kind}-filename"] for kind in ("cert", "key", "ca"))
    if address.encrypted and not (cert and key):
        raise ValueError(
            f"{place} uses TLS, which requires --replication.cert-filename and "
            "--replication.key-filename"
        )
    verifies_clients = address.encrypted and ca
    needed = "https:// in --replication.address, and --replication.ca-filename"
    if values["replication.client-cert-auth"] and not verifies_clients:
        raise ValueError(f"{values.place('replication.client-cert-auth')} requires {needed}")
    if values["api.ca-filename"] and not verifies_clients:
        raise ValueError(
            f"the API port requires client certificates, so this port must too: use {needed}"
        )
    return ReplicationPortSettings(
        address=address,
        cert_and_key=(Path(cert), Path(key)) if address.encrypted else None,
        ca_filename=Path(ca) if verifies_clients else None,
    )
