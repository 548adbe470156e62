"""Which nodes are reached past the proxy that the environment names.

gRPC asks it for this machine as well, and knows only a part of what people write in no_proxy.
"""

import os
import re
from contextlib import suppress
from typing import TYPE_CHECKING

from regatta_client.address import Address

if TYPE_CHECKING:
    from ipaddress import IPv4Address, IPv6Address

PROXIES = ("grpc_proxy", "https_proxy", "http_proxy")  # the first that is set counts, for gRPC
HOSTS = "/etc/hosts"
EXCEPTIONS = ("no_grpc_proxy", "no_proxy", "NO_PROXY")


def proxy_variable(address: Address) -> str:
    """Return which variable names the proxy on the way to a node, or "" if there is none."""
    named = next((name for name in PROXIES if name in os.environ), "")
    if address.is_socket or not os.environ.get(named):
        return ""
    host, port = address.host.lower().rstrip("."), address.port
    exceptions = next((os.environ[name] for name in EXCEPTIONS if name in os.environ), "")
    entries = re.split(r"[,\s]+", exceptions.lower())
    return "" if is_here(host) or any(covers(entry, host, port) for entry in entries) else named


def is_here(host: str) -> bool:
    """Tell whether a host is this machine."""
    address = address_of(host)
    if address is not None:
        return address.is_loopback or address.is_unspecified
    if host == "localhost" or host.endswith(".localhost") or host.startswith("127."):
        return True
    from platform import node

    return host == node().lower() or host in names_here()


def names_here() -> set[str]:
    """Return the names that the system's file of hosts has for this machine."""
    found: set[str] = set()
    with suppress(OSError), open(HOSTS, encoding="utf-8", errors="replace") as file:
        for line in file:
            first, *names = line.partition("#")[0].lower().split() or [""]
            address = address_of(first)
            if address is not None and address.is_loopback:
                found.update(names)
    return found


def covers(entry: str, host: str, port: str) -> bool:
    """Tell whether an entry of no_proxy is for a host: a name, domain, address or network."""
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
    """Return the IP address that a host is given by, if it is not a name."""
    from ipaddress import ip_address  # takes long to load, and few machines have proxies

    try:
        address = ip_address(host.partition("%")[0])
    except ValueError:
        return None
    return getattr(address, "ipv4_mapped", None) or address
