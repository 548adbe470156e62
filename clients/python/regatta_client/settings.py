"""The arguments of a client, checked."""

from collections.abc import Sequence
from typing import Any, NamedTuple

from regatta_client.address import Address, parse_address
from regatta_client.arguments import wrong_type
from regatta_client.proxies import proxy_variable

Metadata = Sequence[tuple[str, str]]

MIB = 1 << 20
endless_s = 30 * 24 * 3600.0  # for calls of which nobody knows how long they take
answer_bytes_max = 32 * MIB  # a transaction may answer 16 MiB
connect_timeout_s = 3.0  # another node is asked rather than waited for
silent_s_max = 1.0  # without any answer, when a call has run out of time
# Detects a node that is gone without closing the connection. Less is too little for nodes.
keepalive_s, keepalive_timeout_s = 40.0, 10.0


class Settings(NamedTuple):
    """Where the nodes are, and how a client talks to them."""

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
            ("grpc.max_receive_message_length", answer_bytes_max),
            ("grpc.min_reconnect_backoff_ms", int(connect_timeout_s * 1000)),  # limits connecting
            # A node that was restarted is soon found again.
            ("grpc.initial_reconnect_backoff_ms", 100),
            ("grpc.max_reconnect_backoff_ms", 1_000),
            # Likewise at a new address of its name. The default is 30 s.
            ("grpc.dns_min_time_between_resolutions_ms", 1_000),
            ("grpc.keepalive_time_ms", int(keepalive_s * 1000)),
            ("grpc.keepalive_timeout_ms", int(keepalive_timeout_s * 1000)),
            ("grpc.http2.ping_timeout_ms", int(keepalive_timeout_s * 1000)),  # else a minute
            # Also between calls: a proxy may forget a connection that is idle.
            ("grpc.keepalive_permit_without_calls", 1),
            ("grpc.http2.max_pings_without_data", 0),
            ("grpc.enable_http_proxy", bool(proxy_variable(address))),
        ]
        if address.is_socket:  # it has no host name that the certificate could be for
            options.append(("grpc.default_authority", "localhost"))
        return options


def parse_addresses(
    address: str | Sequence[str], *, has_token: bool, has_certificate: bool
) -> tuple[Address, ...]:
    """Return the addresses of one or several nodes. Raises ValueError."""
    texts = [address] if isinstance(address, str) else address
    if not texts:
        raise ValueError("no address is given")
    for text in texts if isinstance(texts, Sequence) else [texts]:
        if not isinstance(text, str):
            raise wrong_type("address", "a URL, or a list of them", text)
    found = tuple(map(parse_address, texts))
    for one in found:
        if has_token and not (one.encrypted or one.is_socket):
            raise ValueError(f"a token is not sent to {one.url}, as others could read it: use TLS")
        if has_certificate and not one.encrypted:
            raise ValueError(f"{one.url} is not encrypted: `ca`, `cert` and `key` need TLS")
    return found
