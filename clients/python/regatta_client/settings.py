"""The validated settings of a client."""

from collections.abc import Sequence
from typing import Any, NamedTuple

from regatta_client.address import Address, parse_address, split
from regatta_client.arguments import wrong_type
from regatta_client.proxies import proxy_variable

Metadata = Sequence[tuple[str, str]]

MIB = 1 << 20
no_timeout_s = 30 * 24 * 3600.0  # the timeout of calls whose duration is unknown
response_bytes_max = 32 * MIB  # a transaction may return 16 MiB
connect_timeout_s = 3.0  # short, since trying another node is better than waiting
silent_s_max = 1.0  # a connection counts as lost if a call times out after this much silence
# Detects a node that is gone without closing the connection. Nodes reject more frequent pings.
keepalive_s, keepalive_timeout_s = 40.0, 10.0


class Settings(NamedTuple):
    """The node addresses and the connection options of a client."""

    addresses: tuple[Address, ...]
    ca: bytes | None  # PEM, as are the next two
    cert: bytes | None
    key: bytes | None
    token: str | None = None
    timeout_s: float = 5.0
    linearizable: bool = True
    read_your_writes: bool = False
    compression: str | None = None
    insecure: bool = False  # accept any certificate

    def options(self, address: Address) -> list[tuple[str, Any]]:
        """Return gRPC's options for a connection."""
        options: list[tuple[str, Any]] = [
            ("grpc.max_receive_message_length", response_bytes_max),
            ("grpc.min_reconnect_backoff_ms", int(connect_timeout_s * 1000)),  # limits connecting
            # Reconnect quickly to a restarted node.
            ("grpc.initial_reconnect_backoff_ms", 100),
            ("grpc.max_reconnect_backoff_ms", 1_000),
            # Likewise if its name resolves to a new address. The default is 30 s.
            ("grpc.dns_min_time_between_resolutions_ms", 1_000),
            ("grpc.keepalive_time_ms", int(keepalive_s * 1000)),
            ("grpc.keepalive_timeout_ms", int(keepalive_timeout_s * 1000)),
            ("grpc.http2.ping_timeout_ms", int(keepalive_timeout_s * 1000)),  # default: a minute
            # Also ping between calls: a proxy may drop an idle connection.
            ("grpc.keepalive_permit_without_calls", 1),
            ("grpc.http2.max_pings_without_data", 0),
            # Decryption in the background would continue in a forked child, and could crash it.
            ("grpc.secure_endpoint.decryption_offload_threshold", 2**31 - 1),
            ("grpc.enable_http_proxy", bool(proxy_variable(address))),
        ]
        if address.is_socket:  # it has no host name to match against the certificate
            options.append(("grpc.default_authority", "localhost"))
        return options


def parse_addresses(
    address: str | Sequence[str], *, has_token: bool, has_certificate: bool
) -> tuple[Address, ...]:
    """Return the addresses of one or several nodes. Raises ValueError."""
    texts = split(address) if isinstance(address, str) else address
    if not texts:
        raise ValueError("missing address")
    for text in texts if isinstance(texts, Sequence) else [texts]:
        if not isinstance(text, str):
            raise wrong_type("address", "a URL or a list of URLs", text)
    found = tuple(map(parse_address, texts))
    if isinstance(address, str):  # as in commands, a repeated address counts once
        found = tuple(dict.fromkeys(found))
    for entry in found:
        if has_token and not (entry.encrypted or entry.is_socket):
            raise ValueError(f"cannot send a token to {entry.url} unencrypted: use TLS")
        if has_certificate and not entry.encrypted:
            raise ValueError(f"{entry.url} is not encrypted: `ca`, `cert` and `key` need TLS")
    return found
