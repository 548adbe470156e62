"""Parses node addresses."""

import os
import re
from typing import NamedTuple

URL = re.compile(r"(https?)://([^/]+)/?|(unixs?):(?://)?(/.+)", re.IGNORECASE)
HOST_AND_PORT = re.compile(r"([^:\[\]/\s]+|\[[0-9a-f:.]+(?:%[\w.-]+)?\]):[0-9]{1,5}", re.IGNORECASE)


class Address(NamedTuple):
    """The address of a node."""

    url: str
    target: str  # in gRPC's syntax
    encrypted: bool
    is_socket: bool

    @property
    def host(self) -> str:
        """The name or IP address that the node's certificate must match."""
        return "localhost" if self.is_socket else self.target.rpartition(":")[0].strip("[]")

    @property
    def port(self) -> str:
        """The port, as text. Meaningless for a Unix socket."""
        return self.target.rpartition(":")[2]


def parse_address(text: str) -> Address:
    """Parse a URL, or host:port, which implies https.

    Raises ValueError with an example of a valid address.
    """
    text = text.strip()
    url = URL.fullmatch(text if ":/" in text else f"https://{text}")
    if url is not None and url[3]:
        scheme, path = url[3].lower(), url[4]
        return Address(f"{scheme}://{path}", f"unix:{path}", scheme == "unixs", is_socket=True)
    if url is None or not HOST_AND_PORT.fullmatch(url[2]):
        raise ValueError(
            f"invalid address {text!r}: use the form https://localhost:8443 or unix:///run/api.sock"
        )
    scheme, place = url[1].lower(), url[2]
    return Address(f"{scheme}://{place}", place, scheme == "https", is_socket=False)


def split(text: str) -> list[str]:
    """Split a comma-separated list of addresses without normalising them.

    The path of a Unix socket may contain commas. It ends at a comma only if an address follows,
    and the whole text is not the path of an existing socket.
    """
    if "," not in text or os.path.exists(socket_path(text)):
        return [text.strip()]
    items: list[str] = []
    for part in text.split(","):
        if items and socket_path(items[-1]) and not is_address(part):
            items[-1] += f",{part}"
        else:
            items.append(part.lstrip())
    addresses = [item.rstrip(", \t\r\n") for item in items]
    return [address for address in addresses if address] or [text]


def is_address(text: str) -> bool:
    """Return whether *text* is one valid address."""
    try:
        parse_address(text)
    except ValueError:
        return False
    return True


def socket_path(text: str) -> str:
    """Return the path in the address of a Unix socket, or "" for any other text."""
    url = URL.fullmatch(text.strip())
    return url[4] if url is not None and url[3] else ""
