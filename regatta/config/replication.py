"""Which cluster this one follows."""

from pathlib import Path

from regatta.config.endpoint import Endpoint, parse_endpoint
from regatta.config.flags import Values, quoted
from regatta.config.settings import ReplicationSettings
from regatta.config.token import token_of
from regatta.config.usage import usage_error


def replication_settings(values: Values) -> ReplicationSettings | None:
    """Return the checked replication.* flags, None unless they name a leader."""
    leaders = tuple(leader(values, text) for text in values["replication.leader-address"])
    if not leaders:
        return None
    ca, cert, key = (values[f"replication.{name}-filename"] for name in ("ca", "cert", "key"))
    if bool(cert) != bool(key):
        problem = "--replication.cert-filename and --replication.key-filename go together"
        raise usage_error(problem, "`regatta cert client` makes both.")
    token = token_of(values, "replication")
    for one in leaders:
        if token and not one.encrypted and not isinstance(one.where, Path):
            problem = f"the token is not sent to {one}, as others could read it"
            raise usage_error(problem, "Call the leader with https://.")
    # Tables that other settings have this node create are its own.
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
    """Return the endpoint of one of the leader's nodes; StartError for what is none."""
    try:
        return parse_endpoint(text)
    except ValueError:
        problem = f"{values.place('replication.leader-address')}: {quoted(text)} is no address"
        raise usage_error(problem, "Write it like https://core.example.com:8443.") from None
