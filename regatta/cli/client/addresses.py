"""Parses the node address lists of --address, REGATTA_CLIENT_ADDRESS and contexts."""

import os

from regatta_client.address import parse_address

SOCKETS = ("unix:", "unixs:")
PLAINTEXT = ("http://", "unix:")


def split(text: str) -> list[str]:
    """Split a comma-separated list of addresses without normalising them.

    The path of a Unix socket may contain commas. It ends at a comma only if an address follows,
    and the whole text is not the path of an existing socket.
    """
    if "," not in text or is_existing_socket(text.strip()):
        return [text.strip()]
    items: list[str] = []
    for part in text.split(","):
        if items and url_of(items[-1]).startswith(SOCKETS) and not is_address(part):
            items[-1] += f",{part}"
        else:
            items.append(part.lstrip())
    addresses = [item.rstrip(", \t\r\n") for item in items]
    return [address for address in addresses if address] or [text]


def urls_in(text: str) -> list[str]:
    """Return the distinct URLs in a list, without validating them."""
    return list(dict.fromkeys(map(url_of, split(text))))


def url_of(address: str) -> str:
    """Return an address as a URL with a lowercase scheme; host:port implies https."""
    scheme, colon, place = address.partition(":/")
    return f"{scheme.lower()}{colon}{place}" if colon else f"https://{address}"


def is_address(text: str) -> bool:
    """Return whether *text* is one valid address."""
    try:
        parse_address(url_of(text.strip()))
    except ValueError:
        return False
    return True


def is_existing_socket(text: str) -> bool:
    """Return whether *text* is the address of a Unix socket that exists."""
    url = url_of(text)
    if not url.startswith(SOCKETS) or not is_address(url):
        return False
    return os.path.exists(parse_address(url).target.removeprefix("unix:"))
