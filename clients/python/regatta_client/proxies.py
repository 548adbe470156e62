"""Decides which nodes are reached through the forward proxy configured in the environment.

On its own, gRPC would use the proxy even for this machine, and supports only some no_proxy forms.
"""

import os
import re
from contextlib import suppress
from typing import TYPE_CHECKING

from regatta_client.address import Address

if TYPE_CHECKING:
    from ipaddress import IPv4Address, IPv6Address

PROXIES = ("grpc_proxy", "https_proxy", "http_proxy")  # gRPC uses the first one that is set
HOSTS = "/etc/hosts"
EXCEPTIONS = ("no_grpc_proxy", "no_proxy", "NO_PROXY")


def proxy_variable(address: Address) -> str:
    """Return the environment variable that sets the proxy for a node, or "" if none applies."""
    named = next((name for name in PROXIES if name in os.environ), "")
    if address.is_socket or not os.environ.get(named):
        return ""
    host, port = address.host.lower().rstrip("."), address.port
    exceptions = next((os.environ[name] for name in EXCEPTIONS if name in os.environ), "")
    entries = re.split(r"[,\s]+", exceptions.lower())
    return "" if is_here(host) or any(covers(entry, host, port) for entry in entries) else named


def is_here(host: str) -> bool:
    """Return whether a host is this machine."""
    address = address_of(host)
    if address is not None:
        return address.is_loopback or address.is_unspecified
    if host == "localhost" or host.endswith(".localhost") or host.startswith("127."):
        return True
    from platform import node

    return host == node().lower() or host in names_here()


def names_here() -> set[str]:
    """Return the names of this machine in the hosts file."""
    found: set[str] = set()
    with suppress(OSError), open(HOSTS, encoding="utf-8", errors="replace") as file:
        for line in file:
            first, *names = line.partition("#")[0].lower().split() or [""]
            address = address_of(first)
            if address is not None and address.is_loopback:
                found.update(names)
    return found


def covers(entry: str, host: str, port: str) -> bool:
    """Return whether a no_proxy entry (a name, domain, address or network) matches a host."""
    name, _, entry_port = entry.rpartition(":")
    if entry_port == port and (":" not in name or name.endswith("]")):
        entry = name
    if entry in ("", "*"):
        return entry == "*"
    entry = entry.strip("[]").removeprefix("*").strip(".")
    address = address_of(host)
    if address is None:
        return host == entry or (entry != "" and host.endswith(f".{entry}"))
    from ipaddress import ip_network

    try:
        return address in ip_network(entry, strict=False)
    except ValueError:
        return False


def address_of(host: str) -> "IPv4Address | IPv6Address | None":
    """Parse *host* as an IP address, or return None if it is a name."""
    from ipaddress import ip_address  # slow to load, and few machines have proxies

    try:
        address = ip_address(host.partition("%")[0])
    except ValueError:
        return None
    return getattr(address, "ipv4_mapped", None) or address
