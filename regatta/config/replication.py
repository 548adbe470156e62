"""Validates the settings of a follower cluster."""

from pathlib import Path

from regatta.config.endpoint import Endpoint, parse_endpoint
from regatta.config.flags import Values, quoted
from regatta.config.settings import ReplicationSettings
from regatta.config.token import token_of
from regatta.config.usage import usage_error


def replication_settings(values: Values) -> ReplicationSettings | None:
    """Return the validated replication.* flags, or None if no leader address is set."""
    leaders = tuple(leader(values, text) for text in values["replication.leader-address"])
    if not leaders:
        return None
    ca, cert, key = (values[f"replication.{name}-filename"] for name in ("ca", "cert", "key"))
    if bool(cert) != bool(key):
        problem = "--replication.cert-filename and --replication.key-filename must be set together"
        raise usage_error(problem, "`regatta cert client` creates both files.")
    token = token_of(values, "replication")
    for one in leaders:
        if token and not one.encrypted and not isinstance(one.where, Path):
            problem = f"cannot send the token to {one}: the connection is not encrypted"
            raise usage_error(problem, "Use an https:// address for the leader cluster.")
    # Tables that this node creates because of other settings are local too.
    local = (*values["replication.local-tables"], *values["kafka.topics"], *values["tables.names"])
    return ReplicationSettings(
        leaders=leaders,
        ca_filename=Path(ca) if ca else None,
        cert_filename=Path(cert) if cert else None,
        key_filename=Path(key) if key else None,
        server_name=values["replication.server-name"],
        skips_verification=values["replication.insecure-skip-verify"],
        local_tables=frozenset(name.encode() for name in local),
        copies_max=max(values["replication.max-recovery-in-flight"], 1),
        copy_bytes_per_s=values["replication.max-snapshot-recv-bytes-per-second"],
        token=token,
    )


def leader(values: Values, text: str) -> Endpoint:
    """Return the endpoint of a node of the leader cluster. Raises StartError if it is invalid."""
    try:
        return parse_endpoint(text)
    except ValueError:
        problem = f"{values.place('replication.leader-address')}: invalid address {quoted(text)}"
        raise usage_error(
            problem, "Use an address such as https://core.example.com:8443."
        ) from None
