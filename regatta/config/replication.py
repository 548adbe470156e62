"""Validates the settings of a follower cluster."""

from pathlib import Path

from regatta.base import limits
from regatta.base.errors import StartError
from regatta.config.endpoint import Endpoint, parse_endpoint
from regatta.config.flags import HOST_NAME, Values, quoted
from regatta.config.settings import ReplicationSettings
from regatta.config.token import token_of
from regatta.config.usage import usage_error


def replication_settings(values: Values) -> ReplicationSettings:
    """Return the validated replication.* flags."""
    leaders = tuple(leader(values, text) for text in values["replication.leader-address"])
    ca = values["replication.ca-filename"]
    try:
        cert, key, token = credentials(values)
    except StartError as error:
        if leaders:
            raise
        values.warnings.append(f"{error}: this node has no credentials to follow a successor")
        cert = key = token = ""
    for address in leaders:
        if token and not address.encrypted and not isinstance(address.where, Path):
            problem = f"cannot send the token to {address}: the connection is not encrypted"
            raise usage_error(problem, "Use an https:// address for the leader cluster.")
    if not 0 <= values["replication.delay"] <= limits.follower_delay_s_max:
        problem = f"{values.place('replication.delay')} must be between 0 and 168h"
        raise usage_error(problem, "Use a duration such as 10m.")
    return ReplicationSettings(
        leaders=leaders,
        ca_filename=Path(ca) if ca else None,
        cert_filename=Path(cert) if cert else None,
        key_filename=Path(key) if key else None,
        server_name=values["replication.server-name"],
        skips_verification=values["replication.insecure-skip-verify"],
        local_tables=frozenset(name.encode() for name in values["replication.local-tables"]),
        selected_tables=patterns(values, "replication.tables"),
        delay_s=values["replication.delay"],
        undelayed_tables=patterns(values, "replication.undelayed-tables"),
        copies_max=max(values["replication.max-recovery-in-flight"], 1),
        copy_bytes_per_s=values["replication.max-snapshot-recv-bytes-per-second"],
        token=token,
    )


def credentials(values: Values) -> tuple[str, str, str]:
    """Return the certificate's file name, the key's file name and the token. Raises StartError."""
    cert, key = values["replication.cert-filename"], values["replication.key-filename"]
    if bool(cert) != bool(key):
        problem = "--replication.cert-filename and --replication.key-filename must be set together"
        raise usage_error(problem, "`regatta cert client NAME` creates both files.")
    return cert, key, token_of(values, "replication")


def patterns(values: Values, flag: str) -> tuple[bytes, ...]:
    """Return the table patterns of a flag. Raises StartError if they exceed the limits."""
    found = tuple(dict.fromkeys(name.encode() for name in values[flag]))
    if len(found) > limits.follower_patterns_max:
        problem = f"{values.place(flag)} has more than {limits.follower_patterns_max} entries"
        raise usage_error(problem, "Use a pattern such as prices-* for several tables.")
    if any(len(name) > limits.table_name_bytes_max for name in found):
        problem = (
            f"{values.place(flag)} has an entry of more than {limits.table_name_bytes_max} bytes"
        )
        raise usage_error(problem, "Separate the names with commas.")
    return found


def leader(values: Values, text: str) -> Endpoint:
    """Return the endpoint of a node of the leader cluster. Raises StartError if it is invalid."""
    # Go Regatta's Helm chart passes such a URL.
    has_no_port = text.startswith("https://") and HOST_NAME.fullmatch(text.removeprefix("https://"))
    try:
        return parse_endpoint(f"{text}:443" if has_no_port else text)
    except ValueError:
        problem = f"{values.place('replication.leader-address')}: invalid address {quoted(text)}"
        raise usage_error(
            problem, "Use an address such as https://core.example.com:8443."
        ) from None
